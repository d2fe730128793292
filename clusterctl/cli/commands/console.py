"""`console`: prints a link that opens the console and logs in."""

import asyncio
import socket
from contextlib import suppress
from pathlib import Path

import click

from clusterctl.access.consoles import consoles_of
from clusterctl.access.roles import Role
from clusterctl.access.sessions import LINK_S, Sessions
from clusterctl.access.vault import Vault
from clusterctl.actions.operations import who
from clusterctl.cli import local_console
from clusterctl.cli.access_options import role_option
from clusterctl.cli.global_options import ClusterCommand
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.quorum import QuorumLost
from clusterctl.views.cluster_state import read_cluster_state
from reconciler.ports.store import Indeterminate, NoLeader, Unavailable


@click.command(cls=ClusterCommand)
@click.option("--print-url", is_flag=True, help="Print only the link.")
@role_option(Role.ADMIN)
@click.option(
    "--local",
    is_flag=True,
    help="Serve the console from this machine, even if a Listener serves it.",
)
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    help="Serve the console from this machine, on this port.",
)
@click.option("--stop", is_flag=True, help="Stop the console that this machine serves.")
@click.option(
    "--folder",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    metavar="DIRECTORY",
    help="Edit the specs in this folder, without a cluster.",
)
@click.pass_obj
def command(
    cli: CliContext,
    print_url: bool,
    role: str,
    local: bool,
    port: int | None,
    stop: bool,
    folder: Path | None,
) -> ExitCode:
    """Print a one-time login link for the web console.

    If no Listener serves the console, or the store has no quorum, this machine serves it on
    127.0.0.1 in the background, until it has been idle for 30 minutes.
    """
    if folder is not None:
        if stop or Role(role) is not Role.ADMIN:
            raise click.UsageError("--folder cannot be combined with --stop or --role")
        return _edit_folder(cli, folder, port or 0, print_url=print_url)
    if stop:
        ran = local_console.ask(cli.settings(), {"stop": True}, start=False) is not None
        click.echo("the console is stopped" if ran else "this machine is not serving a console")
        return ExitCode.DONE
    urls, code = ([], "") if local or port else asyncio.run(_of_listeners(cli, Role(role)))
    remarks = [f"the console is also served at {url}" for url in urls[1:]]
    if not urls:
        question = {"who": who(), "role": role, "port": port}
        if (answer := local_console.ask(cli.settings(), question, start=True)) is None:
            raise Failure("the console process has just exited", ExitCode.FAILED, "try again")
        port, code = answer["port"], answer["code"]
        urls = [f"http://127.0.0.1:{port}"]
        remarks = [
            f"from another machine, first run: ssh -L {port}:127.0.0.1:{port} {who()}",
            "the console runs in the background; to stop it: clusterctl console --stop",
        ]
    click.echo(f"{urls[0]}/login/link?code={code}")
    if not print_url:
        click.echo(
            f"this link logs you in once, as {role}, and expires in {LINK_S / 60:.0f} minutes"
        )
        for remark in remarks:
            click.echo(remark)
    return ExitCode.DONE


def _edit_folder(cli: CliContext, folder: Path, port: int, *, print_url: bool) -> ExitCode:
    from clusterctl.web.console.configure.folder import FolderEditor

    def announce(url: str) -> None:
        click.echo(url)
        if not print_url:
            click.echo(
                "anyone on this machine with this link can edit the files; Ctrl-C stops the console"
            )

    try:
        with suppress(KeyboardInterrupt):
            asyncio.run(FolderEditor(folder.resolve(), cli.types()).run(port, announce))
    except OSError as error:
        text = f"port {port} cannot be used: {error.strerror}"
        raise Failure(text, ExitCode.FAILED, "choose another port with --port") from None
    return ExitCode.DONE


async def _of_listeners(cli: CliContext, role: Role) -> tuple[list[str], str]:
    """Return the console URLs that Listeners serve, and the secret for a one-time login link.

    The URL of the local server comes first.
    """
    with suppress(QuorumLost, NoLeader):
        async with connected(cli) as connection:
            cluster = await read_cluster_state(connection, ("Listener", "Server"), cli.types())
            found = sorted(
                (server != socket.gethostname(), url)
                for name, one in (cluster.specs.listeners if cluster.specs else {}).items()
                if "console" in one.spec.serve
                for server, url in consoles_of(cluster, name, one.spec).items()
                if server in cluster.records.sessions
            )
            if found:
                with suppress(Unavailable, Indeterminate):  # a store that is full can be looked at
                    code = await Sessions(Vault(connection)).new_link(who(), role)
                    return [url for _, url in found], code
    return [], ""
