"""Defines the options and helpers that the commands `user`, `token` and `console` share."""

import asyncio
import json
import socket
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import click
from pydantic import ValidationError

from clusterctl.access.accounts import Accounts, invalid
from clusterctl.access.audit import Auditor
from clusterctl.access.roles import Caller, Method, Role
from clusterctl.access.vault import Vault
from clusterctl.actions.operations import who
from clusterctl.cli.grammar import GROUP
from clusterctl.client.connection import CliContext, connected
from clusterctl.text.table import clean, table

_T = TypeVar("_T")

group_option = click.option(
    "--group",
    "groups",
    type=GROUP,
    multiple=True,
    metavar="GROUP",
    help="Limit the role to these groups.",
)


def role_option(default: Role | None) -> Callable[[Any], Any]:
    return click.option(
        "--role",
        type=click.Choice([role.value for role in Role]),
        default=default and default.value,
        show_default=True,
        help="Role to grant; each role includes the permissions of those listed before it.",
    )


def with_accounts(cli: CliContext, work: Callable[[Accounts], Awaitable[_T]]) -> _T:
    """Call `work` with the cluster's accounts, on behalf of the user who runs the command."""

    async def connect_and_work() -> _T:
        me = Caller(who(), Role.ADMIN, (), Method.COMMAND)
        async with connected(cli) as connection:
            auditor = Auditor(Vault(connection), me, "local", socket.gethostname())
            return await work(Accounts(auditor))

    try:
        return asyncio.run(connect_and_work())
    except ValidationError as error:
        raise invalid(error) from None


def print_accounts(cli: CliContext, area: str, output: str) -> None:
    found = with_accounts(cli, lambda accounts: accounts.all(area))
    if output == "json":
        click.echo(json.dumps([one.to_json() for one in found], indent=2))
        return
    headers = ("NAME", "ROLE", "GROUPS", "LOGIN" if area == "users" else "EXPIRES", "CREATED BY")
    rows = (
        (a.name, a.role, ",".join(a.groups) or "*", a.expires or a.login, clean(a.created_by))
        for a in found
    )
    click.echo("\n".join(table(headers, rows)))
