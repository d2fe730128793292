"""`store recover`: rebuilds the store from this server after the majority was lost for good."""

import asyncio
import fcntl
import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from clusterctl.bootstrap.backup_summary import revival_json, revival_lines
from clusterctl.cli.global_options import ClusterCommand, output_option, timeout_option
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure

if TYPE_CHECKING:
    from clusterctl.bootstrap.recovery import Export
    from clusterctl.bootstrap.restoring import Plan
    from clusterctl.host.layout import Layout


@click.command(cls=ClusterCommand)
@click.option(
    "--lost",
    required=True,
    metavar="SERVER,...",
    help="Servers that are permanently lost and powered off.",
)
@click.option(
    "--accept-data-loss",
    is_flag=True,
    help="Accept that the store's most recent changes may be lost.",
)
@click.option(
    "--yes-i-mean",
    "said",
    metavar="SERVER,...",
    help="Confirm by repeating the names of the lost servers.",
)
@timeout_option("wait_s", 60.0, "Timeout for etcd to start", "--wait")
@output_option("text", "json")
def recover(
    lost: str, accept_data_loss: bool, said: str | None, wait_s: float, output: str
) -> ExitCode:
    """Rebuild the store from this server's copy, after a majority of its members was permanently
    lost.

    This is refused while a lost server still responds. The old data is kept. No group starts until
    you run `clusterctl store restored`. If this command is interrupted, run it again.
    """
    from clusterctl.bootstrap import departed
    from clusterctl.host.layout import BootstrapError, Layout

    names = _names(lost)
    if not names:
        raise Failure("--lost: expected names such as n2,n3", ExitCode.USAGE)
    if not accept_data_loss:
        raise Failure(
            "refused: this server's copy of the store may lack the most recent changes",
            ExitCode.REFUSED,
            f"clusterctl store recover --lost {','.join(names)} --accept-data-loss",
        )
    _require_promise(names, said)
    layout = Layout()
    try:
        with _alone(layout.state):
            todo, found, count = asyncio.run(rebuild(layout, names, wait_s))
    except BootstrapError as error:
        raise Failure(str(error), ExitCode.FAILED) from error
    name, gone = todo.identity.server, ", ".join(names)
    unspecified = [server for server in names if server not in found.specified]
    options = [f"--{'off' if one in unspecified else 'without'} {one}" for one in names]
    confirm = f"clusterctl store restored --yes-i-mean {todo.facts.cluster} {' '.join(options)}"
    valid, rotate = departed.still_valid(gone), departed.rotate_command(todo.facts.cluster)
    if output == "json":
        data = {"server": name, "keys": count, "revision": todo.backup.manifest.revision}
        data |= {"lost": names, "survivors": found.survivors, "uncompared": found.uncompared}
        click.echo(
            json.dumps(data | revival_json(todo.revival) | {"next": confirm, "stillValid": valid})
        )
        return ExitCode.DONE
    lines = [f"{count} keys were restored into a new store on {name}; the agents do not use it yet"]
    lines += revival_lines(todo.revival)
    if uncompared := ", ".join(found.uncompared):
        lines.append(f"warning: etcd on {uncompared} does not respond; it may have newer data")
    lines += [valid, f"after removing or replacing {gone}, replace the keys: {rotate}"]
    lines.append(
        f"keep {gone} powered off: with the old store, these servers could run groups and "
        f"fence {name}"
    )
    if survivors := ", ".join(found.survivors):
        lines.append(f"next: on {survivors}: clusterctl cluster join - --discard-store …")
    click.echo("\n".join([*lines, f"next: {confirm}"]))
    return ExitCode.DONE


def _names(text: str) -> list[str]:
    return sorted({name.strip() for name in text.split(",")} - {""})


def _require_promise(names: list[str], said: str | None) -> None:
    """Make the operator confirm that the lost servers are off and will stay off.

    The surviving server cannot enforce this itself.

    Raises `Failure` (5).
    """
    lost = ",".join(names)
    what = (
        f"You confirm that {lost} are off, and that no agent starts there before they have joined "
        "again. Otherwise they may run groups a second time, and fence this server."
    )
    if said is None and sys.stdin.isatty():
        said = click.prompt(f"{what} Type {lost} to continue", err=True)
    if _names(said or "") != names:
        raise Failure(f"refused: {what} Confirm with --yes-i-mean {lost}", ExitCode.REFUSED)


@contextmanager
def _alone(folder: Path) -> Iterator[None]:
    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except OSError as error:
        text = f"{folder}: {error.strerror}; run this as root on a surviving server"
        raise Failure(text, ExitCode.FAILED) from error
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failure("another `store recover` is running", ExitCode.CONFLICT) from None
        yield
    finally:
        os.close(descriptor)


async def rebuild(layout: "Layout", lost: list[str], wait_s: float) -> "tuple[Plan, Export, int]":
    """Export this member's data and restore it as a new store, or finish an interrupted attempt."""
    from clusterctl.bootstrap import backup, departed, first_server, recovery, restoring

    path = recovery.export_path(layout)
    if (found := recovery.interrupted(layout)) is None:
        found = await recovery.export_stopped(layout, lost, wait_s)
    else:
        await recovery.check_again(layout, found, lost)
    todo = replace(restoring.plan(layout, backup.read(path), None, ()), lost=found.lost)
    count = await restoring.restore(todo, wait_s, lambda text: click.echo(text, err=True))
    store = first_server.open_store(layout, todo.facts.cluster, (todo.endpoint,))
    try:
        await departed.note(store, todo.keys, found.lost)
    finally:
        await store.close()
    recovery.forget(layout)
    return todo, found, count
