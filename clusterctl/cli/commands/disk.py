"""`disk`: prepares shared devices for heartbeats, and shows which slots are in use."""

import errno
import json
import mmap
import os
from collections.abc import Iterator
from contextlib import contextmanager

import click

from clusterctl.cli.global_options import ClusterCommand, output_option
from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.adapters.linux.blank import first_trace
from reconciler.pulse.disk_layout import (
    BLOCK,
    MAX_SERVERS,
    SIZE,
    SLOT,
    header,
    owner_of,
    slot_offset,
    unpack,
)

_CHUNK = 64 * 1024


@click.group()
def command() -> None:
    """Prepare a shared device for disk heartbeats, or show its state."""


@command.command(cls=ClusterCommand)
@click.argument("device")
@click.option(
    "--erase",
    "said",
    metavar="DEVICE",
    help="Overwrite existing data on the device; confirm by repeating its name.",
)
@click.pass_obj
def prepare(cli: CliContext, device: str, said: str | None) -> ExitCode:
    """Initialise DEVICE on this server as a heartbeat disk of the cluster.

    Run this once, on one server. Heartbeats use the first 772 KiB. A device that contains other
    data is refused unless you repeat its name with --erase.
    """
    cluster = cli.settings().cluster
    with _opened(device, os.O_RDWR | os.O_EXCL) as descriptor:
        found = owner_of(_read(descriptor, 0, BLOCK))
        if found == cluster:
            click.echo(f"{device} is already a heartbeat disk of cluster {cluster}")
            return ExitCode.DONE
        if said != device and not (_is_empty(descriptor) and first_trace(device) is None):
            what = f"a heartbeat disk of cluster {found}" if found else "not empty"
            text = f"refused: {device} is {what}. Overwrite it with --erase {device}"
            raise Failure(text, ExitCode.REFUSED)
        empty = mmap.mmap(-1, SLOT)
        for number in range(MAX_SERVERS):
            os.pwritev(descriptor, [empty], slot_offset(number))
        first = mmap.mmap(-1, BLOCK)
        first[:] = header(cluster)
        os.pwritev(descriptor, [first], 0)
        os.fsync(descriptor)
    click.echo(f"{device} is now a heartbeat disk of cluster {cluster}")
    return ExitCode.DONE


@command.command(cls=ClusterCommand)
@click.argument("device")
@output_option("text", "json")
def show(device: str, output: str) -> ExitCode:
    """Show which cluster DEVICE belongs to, and which of its slots contain heartbeats."""
    with _opened(device, os.O_RDONLY) as descriptor:
        cluster = owner_of(_read(descriptor, 0, BLOCK))
        used = []
        if cluster is not None:
            slots = range(MAX_SERVERS)
            used = [n for n in slots if unpack(_read(descriptor, slot_offset(n), SLOT))]
    if output == "json":
        click.echo(json.dumps({"device": device, "cluster": cluster, "slots": used}))
    elif cluster is None:
        click.echo(f"{device} is not a heartbeat disk")
    else:
        slots_used = ", ".join(map(str, used)) or "none"
        click.echo(f"{device}: heartbeat disk of cluster {cluster}; slots in use: {slots_used}")
    return ExitCode.DONE if cluster is not None else ExitCode.DIFFERENT


@contextmanager
def _opened(device: str, flags: int) -> Iterator[int]:
    """Open the device, bypassing this server's page cache. Raises `Failure`."""
    try:
        descriptor = os.open(device, flags | os.O_DIRECT | os.O_CLOEXEC)
    except OSError as error:
        if error.errno == errno.EBUSY:
            text = (
                f"{device} is in use on this server (mounted, or held by another device or program)"
            )
            raise Failure(text, ExitCode.REFUSED) from None
        code = ExitCode.NOT_PERMITTED if error.errno == errno.EACCES else ExitCode.USAGE
        raise Failure(f"{device}: {error.strerror}", code) from None
    try:
        yield descriptor
    except OSError as error:
        raise Failure(f"{device}: {error.strerror}", ExitCode.FAILED) from None
    finally:
        os.close(descriptor)


def _read(descriptor: int, offset: int, size: int) -> bytes:
    buffer = mmap.mmap(-1, size)
    if os.preadv(descriptor, [buffer], offset) < size:
        raise Failure(f"the device is too small: {SIZE // 1024} KiB are needed", ExitCode.USAGE)
    return buffer[:]


def _is_empty(descriptor: int) -> bool:
    return not any(
        any(_read(descriptor, offset, min(_CHUNK, SIZE - offset)))
        for offset in range(0, SIZE, _CHUNK)
    )
