"""Finds local changes that were made before a server first recorded its files. Pure.

Until a server has run the resource, a missing file may have been deleted, or may never have
existed. The version history and the file times distinguish these cases. The result only decides
whether a start logs a warning. It never decides what is written, so a wrong clock cannot cause a
file to be copied to other servers.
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
    """Return the local entries that differ from `version` and may be local changes.

    Entries whose content the store does not have are left out, because they cause a warning in any
    case.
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
    """Return (path, key) of the differences in `found` that `history` does not explain.

    A difference is explained if it matches an older version, or predates the first version.
    """
    left = {one.where: (one, is_missing, at) for one, is_missing, at in found}
    for manifest, replaced_at in history:
        stored = {one.where: one for one in manifest.entries}
        for where, (one, is_missing, at) in list(left.items()):
            was_open = not describes(manifest, one) or (is_missing and where not in stored)
            if (was_open and at <= replaced_at) or (not is_missing and one == stored.get(where)):
                del left[where]
    return frozenset(left)


def _removals(scan: Scan) -> Mapping[str, float]:
    """Return the modification time of each directory that is newer than all its entries."""
    latest: dict[str, float] = {}
    for path, times in scan.times.items():
        latest[_parent(path)] = max(times.changed, latest.get(_parent(path), 0.0))
    last_file = max((scan.times[one.path].changed for one in scan.entries if one.digest), default=0)
    folders = {e.path: scan.times[e.path].modified for e in scan.entries if e.kind == "directory"}
    return {p: at for p, at in folders.items() if at > latest.get(p, last_file) + ONE_OPERATION_S}


def _parent(path: str) -> str:
    return path.rpartition("/")[0]
