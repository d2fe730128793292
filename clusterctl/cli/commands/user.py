"""`user`: adds, lists, changes and removes the people who may use the console and the API."""

import sys
from typing import Any, get_args

import click

from clusterctl.access.accounts import MAX_PASSWORD_LENGTH, Login, NewUser, UserChange
from clusterctl.access.roles import Role
from clusterctl.cli.access_options import group_option, print_accounts, role_option, with_accounts
from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode


@click.group()
def command() -> None:
    """Manage the users of the console and the API."""


def _password() -> str:
    if sys.stdin.isatty():
        return str(click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True))
    try:
        return sys.stdin.buffer.readline(8 * MAX_PASSWORD_LENGTH).decode().rstrip("\r\n")
    except UnicodeDecodeError:
        raise click.UsageError("the password is not valid UTF-8") from None


@command.command(cls=ClusterCommand)
@click.argument("name")
@role_option(Role.VIEWER)
@group_option
@click.option(
    "--login",
    type=click.Choice(get_args(Login)),
    default="password",
    show_default=True,
    help=(
        "Login method; any method except password must also be configured under `login` in a "
        "Listener."
    ),
)
@click.pass_obj
def add(cli: CliContext, /, **given: Any) -> ExitCode:
    """Add the user NAME.

    The password is prompted for, or read from standard input.
    """
    password = _password() if given["login"] == "password" else None
    user = with_accounts(cli, lambda to: to.add_user(NewUser(**given, password=password)))
    click.echo(f"user/{user.name} created")
    return ExitCode.DONE


@command.command("list", cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def list_(cli: CliContext, output: str) -> ExitCode:
    """List the users."""
    print_accounts(cli, "users", output)
    return ExitCode.DONE


@command.command("set", cls=ClusterCommand)
@click.argument("name")
@role_option(None)
@group_option
@click.option("--all-groups", is_flag=True, help="Apply the role to the whole cluster.")
@click.pass_obj
def set_(
    cli: CliContext, name: str, role: Role | None, groups: tuple[str, ...], all_groups: bool
) -> ExitCode:
    """Change the role or the groups of NAME, including in open sessions."""
    if (groups and all_groups) or not (role or groups or all_groups):
        raise click.UsageError("specify what to change: --role, --group or --all-groups")
    scope = () if all_groups else groups or None
    with_accounts(cli, lambda to: to.change_user(name, UserChange(role=role, groups=scope)))
    click.echo(f"user/{name} configured")
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("name")
@click.pass_obj
def password(cli: CliContext, name: str) -> ExitCode:
    """Set a new password for NAME, and end their sessions."""
    new = _password()
    with_accounts(cli, lambda to: to.change_user(name, UserChange(password=new)))
    click.echo(f"user/{name} has a new password")
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("name")
@click.pass_obj
def logout(cli: CliContext, name: str) -> ExitCode:
    """End all sessions of the user NAME. Write NAME as `clusterctl audit` shows it."""
    count = with_accounts(cli, lambda accounts: accounts.end_sessions(name))
    click.echo(f"sessions ended: {count}")
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("name")
@click.pass_obj
def remove(cli: CliContext, name: str) -> ExitCode:
    """Remove the user NAME, and end their sessions. Tokens that they created stay valid."""
    with_accounts(cli, lambda accounts: accounts.remove("user", name))
    click.echo(f"user/{name} deleted")
    return ExitCode.DONE
