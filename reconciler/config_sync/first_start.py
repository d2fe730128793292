"""Finds local changes that are older than a server's baseline. Pure.

Until a server has run the resource, a missing file may have been deleted or never been there. The
history and the file times tell these apart. They only decide whether a start warns, never what it
writes, so a wrong clock cannot spread a file.
"""

from collections.abc import Mapping, Sequence

from reconciler.config_sync.manifest import Baseline, Entry, History, Manifest, Scan, is_covered
from reconciler.config_sync.merge import describes, unread_paths

ONE_OPERATION_S = 0.02
"""Creating or renaming a file updates its timestamp and its directory's within this time."""
PACKAGED_S = 86400.0
"""Package managers keep the modification time of the build, long before the installation."""

Suspects = Sequence[tuple[Entry, bool, float]]
"""An entry, whether it is missing here, and when that may have been changed."""


def suspects(scan: Scan, version: Manifest, known: frozenset[str], baseline: Baseline) -> Suspects:
    """Return the entries that differ from the version, except those with unknown content.

    Unknown content always causes a warning.
    """
    local, unread = {one.where: one for one in scan.entries}, unread_paths(scan)
    stored, removals = {one.where: one for one in version.entries}, _removals(scan)
    found = [
        (one, False, scan.times[one.path].changed)
        for one in scan.entries
        if not one.key and one != stored.get(one.where) and (not one.digest or one.digest in known)
    ]
    for one in version.entries:
        if one.where in local or not is_covered(one, scan.selections):
            continue
        if not one.key:
            if (removed_at := removals.get(_parent(one.path))) is not None:
                found.append((one, True, removed_at))
        elif (times := scan.times.get(one.path)) and times.changed - times.modified < PACKAGED_S:
            found.append((one, True, times.modified))
    return [
        (one, is_missing, at)
        for one, is_missing, at in found
        if not is_covered(one, baseline.started)
        and unread.isdisjoint((one.path, _parent(one.path)))
    ]


def newer_than_store(found: Suspects, history: History) -> frozenset[tuple[str, str]]:
    """Return the differences that neither match an older version nor predate the first one."""
    left = {one.where: (one, is_missing, at) for one, is_missing, at in found}
    for manifest, replaced_at in history:
        stored = {one.where: one for one in manifest.entries}
        for where, (one, is_missing, at) in list(left.items()):
            was_open = not describes(manifest, one) or (is_missing and where not in stored)
            if (was_open and at <= replaced_at) or (not is_missing and one == stored.get(where)):
                del left[where]
    return frozenset(left)


def _removals(scan: Scan) -> Mapping[str, float]:
    """Return the directories that were modified after everything in them, and when."""
    latest: dict[str, float] = {}
    for path, times in scan.times.items():
        latest[_parent(path)] = max(times.changed, latest.get(_parent(path), 0.0))
    last_file = max((scan.times[one.path].changed for one in scan.entries if one.digest), default=0)
    folders = {e.path: scan.times[e.path].modified for e in scan.entries if e.kind == "directory"}
    return {p: at for p, at in folders.items() if at > latest.get(p, last_file) + ONE_OPERATION_S}


def _parent(path: str) -> str:
    return path.rpartition("/")[0]
