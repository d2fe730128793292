"""`token`: creates, lists and revokes the tokens with which programs use the API."""

from typing import Any

import click

from clusterctl.access.accounts import NewToken
from clusterctl.access.roles import Role
from clusterctl.cli.access_options import group_option, print_accounts, role_option, with_accounts
from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode


@click.group()
def command() -> None:
    """Manage API tokens.

    For a token that lets a server join, see `clusterctl cluster token`.
    """


@command.command(cls=ClusterCommand)
@click.argument("name")
@role_option(Role.VIEWER)
@group_option
@click.option(
    "--for",
    "seconds",
    type=SECONDS,
    default="90d",
    show_default=True,
    metavar="DURATION",
    help="Lifetime of the token.",
)
@click.pass_obj
def create(cli: CliContext, /, **given: Any) -> ExitCode:
    """Create an API token called NAME, and print it.

    The token is a secret, and is not shown again.
    """
    click.echo(with_accounts(cli, lambda accounts: accounts.create_token(NewToken(**given))))
    return ExitCode.DONE


@command.command("list", cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def list_(cli: CliContext, output: str) -> ExitCode:
    """List the valid tokens."""
    print_accounts(cli, "tokens", output)
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("name")
@click.pass_obj
def revoke(cli: CliContext, name: str) -> ExitCode:
    """Revoke the token NAME on all servers."""
    with_accounts(cli, lambda accounts: accounts.remove("token", name))
    click.echo(f"token/{name} deleted")
    return ExitCode.DONE
