"""`volume`: keeps the OS from using the cluster's disks, or unlocks a disk for manual use."""

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import click

from clusterctl.bootstrap import initramfs
from clusterctl.bootstrap.volume_gate import (
    LVM_CONFIG,
    UDEV_RULES,
    NotGated,
    devices_of,
    lvm_config,
    udev_rules,
)
from clusterctl.cli.global_options import SECONDS, ClusterCommand
from clusterctl.cli.grammar import RESOURCE, aliased_option, reason_option
from clusterctl.cli.this_server import myself
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.cluster_state import read_cluster_state
from reconciler.files import replace_file

RELOAD_TIMEOUT_S = 30.0
MAX_DURATION_S = 24 * 3600.0


@click.group()
def command() -> None:
    """Protect the cluster's disks on this server, or unlock one for manual use."""


@command.command(cls=ClusterCommand)
@click.option(
    "-f",
    "--file",
    "paths",
    multiple=True,
    metavar="PATH",
    help="Read the list of disks from these spec files instead of the store.",
)
@click.option(
    "--this-server", is_flag=True, help="Connect to the store with this server's certificate."
)
@click.option("--check", is_flag=True, help="Change nothing; exit 1 if something would change.")
@click.option(
    "--root",
    default="/",
    metavar="DIRECTORY",
    help="Root directory under which /etc is written (default: /).",
)
@click.pass_obj
def gate(
    cli: CliContext, paths: tuple[str, ...], this_server: bool, check: bool, root: str
) -> ExitCode:
    """Allow only the agent to use the cluster's disks on this server.

    This writes a udev rule and an LVM filter, so that the system does not scan, assemble, activate
    or mount a resource's disk automatically, at boot or when the disk appears. The initramfs
    contains copies of both files, so it is rebuilt. Run this again on every server when disks are
    added or removed. A logical volume stays active, and its underlying disks are not touched.
    """
    if this_server:
        myself(cli)
    devices = devices_of(_from_files(cli, paths) if paths else asyncio.run(_from_store(cli)))
    changed, gone = [], False
    try:
        for name, text in _wanted(devices, Path(root)).items():
            if _differs(Path(root) / name, text):
                changed.append(f"/{name}")
                gone = gone or not text
                if not check:
                    _write(Path(root) / name, text)
        images = initramfs.outdated(Path(root), (UDEV_RULES, LVM_CONFIG), gone=gone)
    except OSError as error:
        denied = isinstance(error, PermissionError)
        code = ExitCode.NOT_PERMITTED if denied else ExitCode.FAILED
        raise Failure(f"{error.filename}: {error.strerror}", code) from error
    if changed and not check and root == "/":
        _reload()
    if images and not check and root == "/":
        click.echo(f"rebuilding {len(images)} initramfs images, which takes a while", err=True)
        initramfs.update()
    _tell(devices, [*changed, *images], check=check)
    for line in _fstab(devices):
        click.echo(line, err=True)
    return ExitCode.DIFFERENT if (changed or images) and check else ExitCode.DONE


def _from_files(cli: CliContext, paths: Iterable[str]) -> list[object]:
    from specs.loading.load import load
    from specs.loading.sources import read_sources

    found = load(read_sources(tuple(paths), sys.stdin.buffer), cli.types())
    return [resource.spec for resource in found.resources.values()]


async def _from_store(cli: CliContext) -> list[object]:
    async with connected(cli) as connection:
        cluster = await read_cluster_state(connection, ("Resource",), cli.types())
    if cluster.specs is None:
        return []
    return [resource.spec for resource in cluster.specs.resources.values()]


def _wanted(devices: list[str], root: Path) -> dict[str, str]:
    try:
        found = (root / LVM_CONFIG).read_text()
    except FileNotFoundError:
        found = ""
    try:
        return {UDEV_RULES: udev_rules(devices), LVM_CONFIG: lvm_config(devices, found)}
    except NotGated as error:
        raise Failure(f"refused: /{LVM_CONFIG}: {error}", ExitCode.REFUSED) from None


def _differs(path: Path, text: str) -> bool:
    try:
        return path.read_text() != text
    except FileNotFoundError:
        return bool(text)


def _write(path: Path, text: str) -> None:
    """Replace the whole file at once, or remove it if `text` is empty."""
    if not text:
        path.unlink(missing_ok=True)
        return
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, text, mode=0o644)


def _reload() -> None:
    if shutil.which("udevadm") is None:
        return
    done = subprocess.run(
        ["udevadm", "control", "--reload"],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=RELOAD_TIMEOUT_S,
        check=False,
    )
    if done.returncode:
        click.echo("udev is not running: the rule takes effect at the next boot", err=True)


def _tell(devices: list[str], changed: list[str], *, check: bool) -> None:
    disks = f"{len(devices)} disk{'' if len(devices) == 1 else 's'}"
    if not changed:
        click.echo(f"no file needs to change for {disks}")
    elif check:
        click.echo(f"these files would change for {disks}: {', '.join(changed)}")
    else:
        click.echo(f"written for {disks}: {', '.join(changed)}")


def _fstab(devices: list[str]) -> Iterable[str]:
    from reconciler.disks import device

    for name in devices:
        try:
            line = device.in_fstab(device.node_of(name))
        except device.Unusable:
            continue
        if line:
            yield (
                f"line {line} of /etc/fstab mounts {name}: remove the line, or add the options "
                "noauto,nofail"
            )


@command.command(cls=ClusterCommand)
@click.argument("resource", type=RESOURCE)
@aliased_option(
    "--for",
    "ttl",
    aliases=("--ttl",),
    type=SECONDS,
    required=True,
    metavar="DURATION",
    help="Maximum time for which the disk stays unlocked.",
)
@reason_option("why", "Reason for unlocking; it is recorded in the event.")
@click.option(
    "--this-server", is_flag=True, help="Connect to the store with this server's certificate."
)
@click.pass_obj
def unlock(cli: CliContext, resource: str, ttl: float, why: str, this_server: bool) -> ExitCode:
    """Unlock the disk of RESOURCE temporarily for manual use on this server.

    The group must be stopped, and the disk must not be in use. If the spec reserves the disk for
    its owner, it is reserved for this server. The command runs until the time expires, the group is
    started, or you interrupt it. It then unmounts the disk on this server, kills any programs that
    still use it, and releases the reservation.
    """
    from clusterctl.actions.volume_unlock import hold_open

    if not 1 <= ttl <= MAX_DURATION_S:
        raise click.UsageError("--for must be between 1s and 24h")
    if this_server:
        myself(cli)
    ended = asyncio.run(hold_open(cli, resource, ttl, why, click.echo))
    click.echo(f"locked again: {ended}")
    return ExitCode.DONE
