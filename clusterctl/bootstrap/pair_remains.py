"""Reads and sets aside the files that a pair keeps on this server, when its store is replaced."""

import os
import secrets
from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import UTC, datetime

from clusterctl.host.layout import BootstrapError, Layout
from reconciler.adapters.linux.mirror_checkpoints import end_all_lineages
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.decide.keys import Keys
from reconciler.decide.records.mirror_status import MirrorCheckpoints
from reconciler.decide.records.pair import Spare
from reconciler.files import sync_directory
from reconciler.spare import SparePaths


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


def forked_peer(layout: Layout) -> str:
    """Return the server whose history differs from this one's, or "" if no fork is known."""
    try:
        fork = files(layout).fork()
    except OSError as error:
        raise BootstrapError(f"the files of the former pair cannot be read: {error}") from error
    return fork.peer if fork else ""


def given_up(keys: Keys, values: Mapping[str, bytes], servers: Collection[str]) -> dict[str, bytes]:
    """Return the records that end the mirror lineages of `servers`, if `values` are a pair's.

    Such a server may have been powered off before it could learn of a fork, so its own files cannot
    decide this.
    """
    if sum(key.startswith(keys.token("server-")) for key in values) > 2:
        return {}
    with suppress(ValueError):  # an unreadable record may be that of a pair
        if keys.spare not in values or not Spare.from_bytes(values[keys.spare]).wanted:
            return {}
    record = MirrorCheckpoints(counts={}, given_up=secrets.token_hex(4))
    return {keys.mirror_checkpoints(name): record.to_bytes() for name in servers}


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
