"""Builds the set of specs that a change results in, and checks it as a whole."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.planning.changes import Proposal, override_command, short
from clusterctl.planning.rules.rule import Entrance
from clusterctl.planning.rules.verdict import spec_problems
from reconciler.spec_revisions import StoredSet, load_stored
from specs.catalogue import TypeCatalogue
from specs.diff import diff
from specs.errors import Severity, SpecErrors, SpecProblem
from specs.rules.check import check, errors_of
from specs.spec_set import ObjectRef, SpecSet


def propose(
    given: SpecSet,
    stored: StoredSet,
    types: TypeCatalogue,
    *,
    source: str,
    prune: bool = False,
    force: bool = False,
    remove: Collection[ObjectRef] = (),
    entrance: Entrance = Entrance.APPLY,
) -> Proposal:
    """Return the proposal that results from merging `given` into the stored specs.

    Raises `SpecErrors` with all problems of the resulting set, and `Failure` (4) if another source
    owns an object.
    """
    kept = stored.objects
    texts = {
        str(ref): item.text
        for ref, item in given.objects.items()
        if str(ref) not in kept
        or (kept[str(ref)].text, kept[str(ref)].files) != (item.text, item.files)
        or (force and kept[str(ref)].source != source)
    }
    if not force:
        _refuse_foreign(stored, texts, source)
    # Parsing is most of the work, and the unchanged objects were just read from the files.
    same = {str(ref): item for ref, item in given.objects.items() if str(ref) not in texts}
    others = replace(stored, objects={n: item for n, item in kept.items() if n not in same})
    old = load_stored(others, types).merged(SpecSet.of(same.values()))
    removed = frozenset(
        ref
        for ref in old.objects
        if ref in remove or (prune and ref not in given.objects and kept[str(ref)].source == source)
    )
    new = old.merged(given, removed)
    if old.cluster and new.objects and not any(ref.kind == "Cluster" for ref in new.objects):
        message = (
            f"there is no Cluster in the files, so pruning source {source!r} would remove it; add "
            "the output of: clusterctl get cluster,servers -o yaml"
        )
        file = next((item.source for item in given.objects.values()), source)
        raise SpecErrors(SpecProblem(file, 0, 0, "", message, "E0204"))
    return _checked(stored, old, new, texts, removed, entrance)


def removal(
    stored: StoredSet, types: TypeCatalogue, refs: Collection[ObjectRef], *, cascade: bool = False
) -> Proposal:
    """Return the proposal that removes objects. Raises `Failure` (5) if others refer to them."""
    old = load_stored(stored, types)
    whole = _with_members(old, refs)
    removed = whole if cascade else frozenset(refs)
    try:
        return _checked(
            stored, old, old.merged(SpecSet.of(()), removed), {}, removed, Entrance.DELETE
        )
    except SpecErrors as error:
        names = ", ".join(map(short, sorted(refs)))
        hint = "" if whole == removed else "; --cascade also deletes its resources and monitors"
        raise Failure(
            f"refused: without {names} the specs are not valid:\n{error}",
            ExitCode.REFUSED,
            f"first remove or change the objects that use it{hint}",
        ) from None


def _with_members(specs: SpecSet, refs: Collection[ObjectRef]) -> frozenset[ObjectRef]:
    """Return the objects plus their dependants: the resources of groups, and all their monitors."""
    groups = (ref.name for ref in refs if ref.kind == "Group")
    resources = (one.metadata.name for group in groups for one in specs.resources_of(group))
    found = {*refs, *(ObjectRef("Resource", name) for name in resources)}
    targets = set(map(short, found))
    monitors = (name for name, one in specs.monitors.items() if one.spec.target in targets)
    return frozenset({*found, *(ObjectRef("Monitor", name) for name in monitors)})


def replacement(stored: StoredSet, target: StoredSet, types: TypeCatalogue) -> Proposal:
    """Return the proposal that rolls the specs back to the revision `target`."""
    old, new = load_stored(stored, types), load_stored(target, types)
    removed = frozenset(set(old.objects) - set(new.objects))
    texts = {
        name: found.text
        for name, found in target.objects.items()
        if name not in stored.objects
        or (stored.objects[name].text, stored.objects[name].files) != (found.text, found.files)
    }
    return _checked(stored, old, new, texts, removed, Entrance.ROLLBACK)


def _checked(
    stored: StoredSet,
    old: SpecSet,
    new: SpecSet,
    texts: dict[str, str],
    removed: frozenset[ObjectRef],
    entrance: Entrance,
) -> Proposal:
    proposal = Proposal(stored, old, new, texts, removed, diff(old, new), ())
    problems = spec_problems(proposal, entrance)
    errors = errors_of(problems)
    if errors:
        raise SpecErrors(*errors)
    warnings = tuple(p for p in problems if p.severity is Severity.WARNING)
    if any(warning.file in stored.objects for warning in warnings):
        # An object that is not in the files is mentioned only if this change causes the warning.
        known = {problem for problem in check(old) if problem.file in stored.objects}
        warnings = tuple(warning for warning in warnings if warning not in known)
    return replace(proposal, warnings=warnings)


def _refuse_foreign(stored: StoredSet, names: Iterable[str], source: str) -> None:
    kept = stored.objects
    foreign = [(n, kept[n].source) for n in sorted(names) if n in kept and kept[n].source != source]
    if not foreign:
        return
    lines = (
        f"{short(name)} belongs to source {owner!r}, but you are applying as source {source!r}"
        for name, owner in foreign
    )
    name, owner = foreign[0]
    ways = (
        f"take them over with --force-conflicts, apply with --source {owner},"
        " or leave these objects out of your files"
    )
    if owner == "sync":
        ways = f"change the files in the sync source, or: {override_command(short(name))}"
    raise Failure("\n".join(lines), ExitCode.CONFLICT, ways)
