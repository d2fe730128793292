"""`cert`: shows how long the cluster's certificates are valid, and renews them."""

import asyncio
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from clusterctl.cli.global_options import SECONDS, ClusterCommand, output_option
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.text.table import table

RENEW = "clusterctl cert renew"


@click.group()
def command() -> None:
    """Show when certificates expire, or renew this server's certificates."""


@command.command(cls=ClusterCommand)
@output_option("text", "json")
@click.pass_obj
def status(cli: CliContext, output: str) -> ExitCode:
    """Show this server's certificates and those that the other servers report.

    WARN means that a certificate expires in less than 30 days. Exit 1 if one has expired. If the
    store is unreachable, only this server is shown.
    """
    from clusterctl.host.layout import BootstrapError, Layout

    now = datetime.now(UTC)
    try:
        rows = _own(Layout().of_cluster(cli.choice.cluster), now)
    except BootstrapError as error:
        raise Failure(str(error), ExitCode.FAILED) from error
    others, problem = asyncio.run(_others(cli, rows[0]["server"], now))
    rows += others
    if output == "json":
        click.echo(json.dumps({"certificates": rows, "others": problem or "read"}))
    else:
        heads = ["SERVER", "CERTIFICATE", "SUBJECT", "UNTIL", "DAYS", "STATE"]
        cells = [
            [r["server"], r["name"], r["subject"], r["until"], f"{r['daysLeft']:.0f}", r["state"]]
            for r in rows
        ]
        click.echo("\n".join(table(heads, cells)))
        if problem:
            click.echo(f"other servers' certificates are not shown: {problem}", err=True)
    bad = [r for r in rows if r["state"] == "expired"]
    if bad:
        where = ", ".join(sorted({r["server"] for r in bad}))
        raise Failure(f"expired on {where}", ExitCode.DIFFERENT, f"there: {RENEW}")
    return ExitCode.DONE


def _row(server: str, name: str, subject: str, until: datetime, state: str, left: float) -> Any:
    return {
        "server": server,
        "name": name,
        "subject": subject,
        "until": until.isoformat(timespec="seconds"),
        "daysLeft": round(left, 1),
        "state": state,
    }


def _own(layout: Any, now: datetime) -> list[dict[str, Any]]:
    from clusterctl.bootstrap import renewal

    server = _server(layout)
    return [
        _row(server, v.name, v.subject, v.until, v.word(now), v.days_left(now))
        for v in renewal.inspect(layout)
    ]


def _server(layout: Any) -> str:
    from reconciler.config import load_config

    return load_config(layout.agent_config).server if layout.agent_config.exists() else "-"


async def _others(cli: CliContext, own: str, now: datetime) -> tuple[list[dict[str, Any]], str]:
    """Return table rows for the certificates of the other servers, and an error message.

    The message is empty unless the rows could not be read.
    """
    from clusterctl.bootstrap.renewal import WARN_DAYS
    from clusterctl.client.failure import explained
    from clusterctl.views.cluster_state import read_run
    from reconciler.ports.store import StoreError

    try:
        async with connected(cli) as connection:
            facts = (await read_run(connection)).server_facts
    except (StoreError, Failure) as error:
        failure = explained(error)
        return [], failure.message if failure else str(error)
    rows = []
    for server, found in sorted(facts.items()):
        for name, until in sorted(found.certificates.items()):
            left = (until - now.timestamp()) / 86400
            word = "expired" if left <= 0 else "WARN" if left < WARN_DAYS else "ok"
            if server != own:
                rows.append(_row(server, name, "", datetime.fromtimestamp(until, UTC), word, left))
    return rows, ""


@command.command(cls=ClusterCommand)
@click.option(
    "--timeout", "timeout_s", type=SECONDS, default="60s", help="Time to wait for the renewal."
)
@output_option("text", "json")
@click.pass_obj
def renew(cli: CliContext, timeout_s: float, output: str) -> ExitCode:
    """Renew this server's certificates, even if they have expired.

    A server without the CA key requests its certificates from a server that has the key, so renew
    the voting servers first. Nothing is restarted. To replace the CA itself, use `clusterctl
    cluster rotate-ca`.
    """
    from clusterctl.host.layout import BootstrapError, Layout

    try:
        layout = Layout().of_cluster(cli.choice.cluster)
        names = asyncio.run(_renew(layout, timeout_s))
    except TimeoutError:
        text = f"no enrolment service answered within {timeout_s:.0f} s"
        raise Failure(
            text, ExitCode.TIMEOUT, f"{RENEW} on a voting server, then on this server"
        ) from None
    except BootstrapError as error:
        raise Failure(str(error), ExitCode.FAILED) from error
    rows = [row for row in _own(layout, datetime.now(UTC)) if row["name"] in names]
    if output == "json":
        click.echo(json.dumps({"renewed": rows}))
    else:
        for row in rows:
            click.echo(f"{row['name']}: until {row['until']}")
    return ExitCode.DONE


async def _renew(layout: Any, timeout_s: float) -> list[str]:
    from clusterctl.bootstrap import certificates, joining, renewal, upkeep

    config = _config(layout)
    async with asyncio.timeout(timeout_s), upkeep.locked(layout):
        if certificates.can_sign(layout):
            return renewal.renew_here(layout, config.server)
        return await joining.renew_through_service(layout, config.server, config.endpoints, tries=5)


def _config(layout: Any) -> Any:
    from clusterctl.host.layout import BootstrapError
    from reconciler.config import load_config

    if not layout.agent_config.exists():
        raise BootstrapError(
            f"{layout.agent_config} does not exist: this machine is not a server of a cluster"
        )
    return load_config(layout.agent_config)


@command.command("restore-ca", cls=ClusterCommand)
@click.argument("file", type=click.Path(path_type=Path))
def restore_ca(file: Path) -> None:
    """Restore the CA key from FILE, a backup with secrets.

    Use this if no server has the key any more. The store and the groups are not affected.
    """
    from clusterctl.bootstrap import backup, renewal, units
    from clusterctl.host.layout import BootstrapError, Layout

    layout = Layout()
    try:
        _config(layout)
        key = backup.read(file).files.get("secrets/pki/ca.key")
        if key is None:
            raise BootstrapError(f"{file} was saved without --with-secrets, so it has no CA key")
        renewal.restore_ca_key(layout, key)
        if units.are_installed():
            units.start([units.ENROLMENT])
    except BootstrapError as error:
        raise Failure(str(error), ExitCode.FAILED) from error
    click.echo("this server has the CA key\nnext: on the other servers: clusterctl cluster refresh")
