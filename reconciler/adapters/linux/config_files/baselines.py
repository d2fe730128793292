"""Saves the last synchronised state of a resource's files (its baseline) on the local disk."""

import os
from contextlib import suppress
from pathlib import Path

from reconciler.adapters.linux.config_files.reading import opened
from reconciler.config_sync.manifest import Baseline, Selection, differences, is_covered
from reconciler.config_sync.merge import overlay
from reconciler.files import replace_file

_TICK_NS = 1_000_000


def saved_at(directory: Path) -> dict[str, int]:
    """Return the modification time of each resource's baseline file, in nanoseconds."""
    times = {}
    for file in directory.glob("[!.]*"):
        with suppress(OSError):
            times[file.name] = file.stat().st_mtime_ns
    return times


def load(file: Path, selections: tuple[Selection, ...]) -> Baseline:
    """Load a resource's baseline, which is the last synchronized state of its files.

    If other resources have saved newer baselines that cover the same files, they are merged in.
    """
    baseline, times = _read(file), saved_at(file.parent)
    later = (name for name in times if times[name] > times.get(file.name, -1))
    for name in sorted(later, key=times.__getitem__):
        other = _read(file.with_name(name))
        if any(is_covered(entry, selections) for entry in other.entries):
            flags = {"in_use": baseline.in_use or other.in_use, "is_inherited": True}
            started = {"started": tuple(dict.fromkeys((*baseline.started, *other.started)))}
            baseline = baseline.model_copy(update=dict(overlay(baseline, other)) | flags | started)
    return baseline


def _read(file: Path) -> Baseline:
    """Read a baseline. Return an empty one if the file is missing or damaged."""
    try:
        return Baseline.from_bytes(file.read_bytes())
    except (OSError, ValueError):
        return Baseline()


def save(file: Path, baseline: Baseline) -> None:
    """Save the baseline, after flushing the files.

    Otherwise a file that a power loss reverted would look like a local change.
    """
    pairs = differences(_read(file).entries, baseline.entries)
    paths = {Path(entry.path) for pair in pairs for entry in pair if entry}
    for path in paths | {path.parent for path in paths}:
        # Removed files and links cannot be opened; flushing their directory covers them.
        with suppress(OSError), opened(path, flags=os.O_NOFOLLOW) as descriptor:
            os.fsync(descriptor)
    try:
        file.parent.mkdir(0o700, parents=True, exist_ok=True)
        replace_file(file, baseline.to_bytes(), durable=True)
        latest = max(saved_at(file.parent).values()) + _TICK_NS  # even if the clock was set back
        os.utime(file, ns=(latest, latest))
    except OSError:
        # An outdated or inherited baseline could make an old file look like an edit.
        file.touch(0o600)
        os.truncate(file, 0)
        raise
