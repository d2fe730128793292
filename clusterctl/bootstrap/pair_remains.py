"""Reads and sets aside the files that a pair keeps on this server, when its store is replaced."""

import json
import os
import secrets
from collections.abc import Collection, Mapping
from datetime import UTC, datetime

from pydantic import TypeAdapter

from clusterctl.host.layout import BootstrapError, Layout, write_file
from reconciler.adapters.linux.mirror_checkpoints import end_all_lineages
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.decide.keys import Keys
from reconciler.decide.records.pair import Spare
from reconciler.files import sync_directory
from reconciler.spare import SparePaths

GIVEN_UP = "given-up.json"
_MARKS = TypeAdapter(dict[str, str])


def spare_paths(layout: Layout) -> SparePaths:
    return SparePaths(layout.configuration, layout.state, layout.root / "run/clusterctl")


def files(layout: Layout) -> LinuxPairFiles:
    return LinuxPairFiles(layout.state, spare_paths(layout).run)


def refuse_if_forked(layout: Layout) -> None:
    """Raise `BootstrapError` if this server remembers a fork, which only `set_aside` ends."""
    if os.access(layout.state / "pair" / "fork.json", os.F_OK):
        raise BootstrapError(
            "this server's pair has forked; to give up its data, repeat this command with "
            "--discard-store"
        )


def give_up_mirrors(layout: Layout) -> None:
    """Make the mirrors of a fork's losing server wait for `mirror discard` and a full copy.

    If a server was restored from a snapshot, the bitmaps do not cover all blocks that differ.
    Raises `BootstrapError`.
    """
    try:
        if files(layout).fork() is not None:
            end_all_lineages(layout.state / "mirrors")
    except OSError as error:
        raise BootstrapError(f"the mirrors of the fork cannot be given up: {error}") from error


def note_given_up(
    layout: Layout, keys: Keys, values: Mapping[str, bytes], lost: Collection[str]
) -> None:
    """Mark the peer whose mirrors must lose their lineage, before a store is built from `values`.

    That is a pair's lost server, or the other side of a fork. It may have been powered off before
    it could learn of a fork, so its own files cannot decide this. Raises `BootstrapError`.
    """
    servers = set(lost) if _is_pair(keys, values) else set()
    try:
        if (fork := files(layout).fork()) is not None:  # a damaged file names no peer
            servers |= {fork.peer} - {""}
    except OSError as error:
        raise BootstrapError(f"the files of the former pair cannot be read: {error}") from error
    if servers:
        marks = given_up(layout) | {name: secrets.token_hex(8) for name in servers}
        write_file(layout.state / GIVEN_UP, json.dumps(marks))


def given_up(layout: Layout) -> dict[str, str]:
    """Return the marks by server. Each restore repeats them, as the peer may still be off."""
    path = layout.state / GIVEN_UP
    try:
        return _MARKS.validate_json(path.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        text = f"{path} cannot be read; if the other server has joined since a fork, remove it"
        raise BootstrapError(text) from error


def _is_pair(keys: Keys, values: Mapping[str, bytes]) -> bool:
    if keys.spare not in values or sum(k.startswith(keys.token("server-")) for k in values) > 2:
        return False
    try:
        return Spare.from_bytes(values[keys.spare]).wanted
    except ValueError:
        return True


async def set_aside(layout: Layout) -> None:
    """Stop the spare of a former store, and keep it from starting again. Raises `BootstrapError`.

    Call this only after this server's member has lost its data. The holder file, the fork file and
    the spare's data are moved to one folder. This can be repeated.
    """
    paths, own = spare_paths(layout), files(layout)
    target = layout.state / f"pair.before-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"
    try:
        # First, because an agent that still runs may write its holder file again.
        paths.own("plan.json").unlink(missing_ok=True)
        if not await SpareProcess(paths).end():
            raise BootstrapError(
                "the spare member of the former store does not end: systemctl stop "
                "clusterctl-spare, then repeat this command"
            )
        if own.memory() is not None:
            own.save_memory(None)
        found = [*paths.holder.parent.glob("*.json"), *paths.own("").glob("data-*")]
        for path in found:
            target.mkdir(mode=0o700, exist_ok=True)
            path.rename(target / path.name)
        for folder in {path.parent for path in found}:
            sync_directory(folder)
    except OSError as error:
        raise BootstrapError(f"the files of the former pair cannot be moved: {error}") from error
