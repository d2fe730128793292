"""Compares spec files with the stored specs."""

from clusterctl.planning.changes import change_lines, missing_in, short
from clusterctl.views.drift import SpecDrift
from reconciler.decide.records.sync import Difference
from reconciler.repository import StoredSet
from specs.diff import diff
from specs.spec_set import SpecSet


def drift_from_files(
    files: str, given: SpecSet, specs: SpecSet, stored: StoredSet, source: str | None
) -> SpecDrift:
    """Return the differences between spec files and the stored specs.

    A stored object counts as missing from the files only if it belongs to `source`.
    """
    owners = {ref: stored.objects[str(ref)].source for ref in specs.objects}
    sources = {source} if source else {owners[ref] for ref in given.objects if ref in owners}
    gone = missing_in(given, stored, sources)
    found = (
        Difference(
            object=short(one.ref),
            change=one.kind,
            lines=tuple(text for _, text in change_lines([one])),
        )
        for one in diff(specs, specs.merged(given, gone))
    )
    return SpecDrift(files, tuple(found))
