"""Turns files into the set of specs that would result: validated as a whole, compared and guarded.

Every command that changes specs uses it, so that all report the same errors and refusals.
"""

from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, TypeVar

from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.notifier_rules import check_notifiers
from clusterctl.views.group import group_view
from clusterctl.views.server import server_view
from clusterctl.views.stored import StoredRecords
from reconciler.repository import Conflict, StoredSet
from reconciler.spec_revisions import load_stored
from specs.check import check, errors_of
from specs.diff import ObjectChange, diff
from specs.errors import Severity, SpecErrors, SpecProblem
from specs.spec_set import ObjectRef, SpecSet
from specs.timing_rules import timing_sums
from specs.volume_rules import check_moves
from specs.written_rules import check_written

if TYPE_CHECKING:
    from specs.load import TypeCatalogue

TRIES = 5
MARKS = {"added": "+", "removed": "-", "changed": "~"}
_STOPPABLE = ("Group", "Resource")

Result = TypeVar("Result")


async def on_newest(change: Callable[[], Awaitable[Result]]) -> Result:
    """Run a change that reads the specs, checks them and stores. If somebody else applied in
    between, run it again, as if it had been typed a moment later."""
    for tries in range(1, TRIES + 1):
        try:
            return await change()
        except Conflict as error:
            if error.owned or tries == TRIES:
                raise
    raise AssertionError("unreachable")


@dataclass(frozen=True)
class Proposal:
    """A proposed change of the specs: `texts` are written, `removed` are deleted, `new` is the
    resulting set."""

    stored: StoredSet
    old: SpecSet
    new: SpecSet
    texts: dict[str, str]
    removed: frozenset[ObjectRef]
    changes: tuple[ObjectChange, ...]
    warnings: tuple[SpecProblem, ...]

    @property
    def leaving(self) -> frozenset[ObjectRef]:
        """Return the objects being removed, and the resources changing groups: their new group
        could start them elsewhere before the old one has stopped them."""
        moved = {
            ObjectRef("Resource", name)
            for name, resource in self.old.resources.items()
            if name in self.new.resources
            and self.new.resources[name].spec.group != resource.spec.group
        }
        return self.removed | moved

    @property
    def files(self) -> dict[str, Mapping[str, str]]:
        """Map each written object to the files that it names: name -> content."""
        return {str(ref): o.files for ref, o in self.new.objects.items() if str(ref) in self.texts}

    @property
    def nothing(self) -> bool:
        return not self.texts and not self.removed

    @property
    def timing(self) -> tuple[str, ...]:
        """Return the calculated timing rules if the Cluster itself changes."""
        if not any(change.ref.kind == "Cluster" for change in self.changes):
            return ()
        if self.new.cluster is None:
            return ()
        watchdogs = (server.spec.watchdog for server in self.new.servers.values())
        longest = max((each.timeout for each in watchdogs if each), default=0.0)
        return timing_sums(self.new.cluster.spec.timing.resolved(), longest)

    def word(self, ref: ObjectRef) -> str:
        """Return in one word what happens to an object of the files."""
        if str(ref) not in self.texts:
            return "unchanged"
        if ref not in self.old.objects:
            return "created"
        return "configured"


def propose(
    given: SpecSet,
    stored: StoredSet,
    types: "TypeCatalogue",
    *,
    source: str,
    prune: bool = False,
    force: bool = False,
    remove: Collection[ObjectRef] = (),
) -> Proposal:
    """Return the result of laying `given` over the stored specs.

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
    return _checked(stored, old, new, texts, removed, refused=check_written(new, texts))


def missing_in(given: SpecSet, stored: StoredSet, sources: Collection[str]) -> list[ObjectRef]:
    """Return the objects of these sources that the files lack. The Cluster and the Servers come
    from the installation, so they are expected only in files that have one of them."""
    installed = ("Cluster", "Server")
    has_site = any(ref.kind in installed for ref in given.objects)
    own = (ObjectRef.parse(name) for name, item in stored.objects.items() if item.source in sources)
    return [r for r in own if r not in given.objects and (has_site or r.kind not in installed)]


def removal(stored: StoredSet, types: "TypeCatalogue", ref: ObjectRef) -> Proposal:
    """Return the result of removing one object. Raises `Failure` (5) while other objects need
    it."""
    old = load_stored(stored, types)
    removed = frozenset({ref})
    try:
        return _checked(stored, old, old.merged(SpecSet.of(()), removed), {}, removed)
    except SpecErrors as error:
        raise Failure(
            f"refused: without {ref.kind.lower()}/{ref.name} the specs are not valid:\n{error}",
            ExitCode.REFUSED,
            "first remove or change the objects that use it",
        ) from None


def replacement(stored: StoredSet, target: StoredSet, types: "TypeCatalogue") -> Proposal:
    """Return the result of going back to the specs of `target`."""
    old, new = load_stored(stored, types), load_stored(target, types)
    removed = frozenset(set(old.objects) - set(new.objects))
    texts = {
        name: found.text
        for name, found in target.objects.items()
        if name not in stored.objects
        or (stored.objects[name].text, stored.objects[name].files) != (found.text, found.files)
    }
    return _checked(stored, old, new, texts, removed)


def _checked(
    stored: StoredSet,
    old: SpecSet,
    new: SpecSet,
    texts: dict[str, str],
    removed: frozenset[ObjectRef],
    refused: Iterable[SpecProblem] = (),
) -> Proposal:
    problems = [*check(new), *check_moves(old, new), *refused] if new.objects else []
    problems += check_notifiers(new)
    errors = errors_of(problems)
    if errors:
        raise SpecErrors(*errors)
    warnings = tuple(p for p in problems if p.severity is Severity.WARNING)
    if any(warning.file in stored.objects for warning in warnings):
        # An object that is not in the files is mentioned only if this change causes the warning.
        known = {problem for problem in check(old) if problem.file in stored.objects}
        warnings = tuple(warning for warning in warnings if warning not in known)
    return Proposal(stored, old, new, texts, removed, diff(old, new), warnings)


def _refuse_foreign(stored: StoredSet, names: Iterable[str], source: str) -> None:
    kept = stored.objects
    foreign = [(n, kept[n].source) for n in sorted(names) if n in kept and kept[n].source != source]
    if not foreign:
        return
    lines = (
        f"{short(name)} belongs to source {owner!r}, but you apply as {source!r}"
        for name, owner in foreign
    )
    name, owner = foreign[0]
    ways = (
        f"take them over with --force-conflicts, apply with --source {owner},"
        " or leave these objects out of your files"
    )
    if owner == "sync":
        ways = f"change the files that the cluster follows, or: {override_command(short(name))}"
    raise Failure("\n".join(lines), ExitCode.CONFLICT, ways)


def override_command(name: str) -> str:
    return f"clusterctl override {name} --for 4h --reason TEXT"


def short(ref: ObjectRef | str) -> str:
    """Return `Group/web` as people type it: `group/web`."""
    kind, _, rest = str(ref).partition("/")
    return f"{kind.lower()}/{rest}"


def guard_removals(
    proposal: Proposal,
    records: StoredRecords,
    *,
    at_most_half: bool = False,
    stopping: bool = False,
) -> None:
    """Raise `Failure` (5) if an object that would be removed, or would leave its group, is still
    running. With `at_most_half`, also refuse to remove more than half of all objects at once.
    `stopping` means that the caller stops everything in `stops_needed` first."""
    refusals: list[tuple[str, str]] = []
    for ref in sorted(proposal.leaving):
        refusal = _still_used(ref, proposal, records)
        if refusal is not None and not (stopping and ref.kind in _STOPPABLE):
            refusals.append(refusal)
    if refusals:
        lines = "\n".join(f"refused: {text}" for text, _ in refusals)
        raise Failure(lines, ExitCode.REFUSED, refusals[0][1])
    if at_most_half:
        guard_half(proposal)


def guard_half(proposal: Proposal) -> None:
    """Raise `Failure` (5) if more than half of all objects would be removed."""
    if len(proposal.removed) * 2 > len(proposal.old.objects):
        raise Failure(
            f"refused: this removes {len(proposal.removed)} of {len(proposal.old.objects)} objects",
            ExitCode.REFUSED,
            "check with clusterctl diff --prune, then add --yes",
        )


def stops_needed(proposal: Proposal, records: StoredRecords) -> tuple[ObjectRef, ...]:
    """Return the groups, and the resources of other groups, that must stop before the change."""
    leaving = sorted(ref for ref in proposal.leaving if ref.kind in _STOPPABLE)
    used = [ref for ref in leaving if _still_used(ref, proposal, records)]
    groups = {ref.name for ref in used if ref.kind == "Group"}
    return tuple(
        ref
        for ref in used
        if ref.kind == "Group" or proposal.old.resources[ref.name].spec.group not in groups
    )


def refuse_running_group(ref: ObjectRef, records: StoredRecords) -> None:
    """Raise `Failure` if this is a group that runs. That matters more than which objects refer to
    it, so it is checked first."""
    running = _running_group(ref, records)
    if running is not None:
        raise Failure(f"refused: {running[0]}", ExitCode.REFUSED, running[1])


def _running_group(ref: ObjectRef, records: StoredRecords) -> tuple[str, str] | None:
    if ref.kind != "Group":
        return None
    view = group_view(ref.name, records)
    if view.owner is None:
        return None
    return f"group/{ref.name} is {view.phase} on {view.owner}", f"clusterctl stop group/{ref.name}"


def _still_used(
    ref: ObjectRef, proposal: Proposal, records: StoredRecords
) -> tuple[str, str] | None:
    """Return (sentence, next command) while the object is in use on a server; otherwise None."""
    if ref.kind == "Group":
        return _running_group(ref, records)
    if ref.kind == "Server":
        server = server_view(ref.name, records)
        if server.groups:
            text = f"server/{ref.name} owns {', '.join(server.groups)}"
            return text, f"clusterctl move {server.groups[0]}"
        if server.state == "online":
            text = f"server/{ref.name} is online"
            return text, f"stop its agent first: systemctl stop clusterctl-agent on {ref.name}"
    if ref.kind == "Resource":
        return _resource_used(ref, proposal, records)
    return None


def _resource_used(
    ref: ObjectRef, proposal: Proposal, records: StoredRecords
) -> tuple[str, str] | None:
    resource = proposal.old.resources[ref.name]
    view = group_view(resource.spec.group, records, [(ref.name, resource.spec.type)])
    state = next((r.state for r in view.resources if r.name == ref.name), "unknown")
    if view.owner is None or state == "inactive":
        return None
    report = records.group_status.get((view.owner, view.name))
    if view.live and report is not None and any(r.resource == ref.name for r in report.retries):
        return None  # a newcomer that never came up: taking it back disturbs nobody
    text = f"resource/{ref.name} is {state} on {view.owner} (group/{view.name} is {view.phase})"
    return text, f"clusterctl stop resource/{ref.name}"


def change_lines(changes: Sequence[ObjectChange]) -> list[tuple[str, str]]:
    """Return (mark, text) for each line: `+`, `-` or `~` and the object, then its fields."""
    lines = []
    for change in changes:
        mark = MARKS[change.kind]
        lines.append((mark, f"{mark} {change.ref.kind.lower()}/{change.ref.name}"))
        for field in change.fields:
            effect = "" if field.impact == "none" else f"   (interrupts the {field.impact})"
            if _is_long(field.old) and _is_long(field.new):
                lines.append(("~", f"    ~ {field.path}:{effect}"))
                lines.extend(_text_lines(field.old, field.new))
            elif field.old is None:
                lines.append(("+", f"    + {field.path}: {shown(field.new)}{effect}"))
            elif field.new is None:
                lines.append(("-", f"    - {field.path}: {shown(field.old)}{effect}"))
            else:
                text = f"    ~ {field.path}: {shown(field.old)} → {shown(field.new)}{effect}"
                lines.append(("~", text))
    return lines


def _is_long(value: object) -> bool:
    return isinstance(value, str) and "\n" in value


def _text_lines(old: str, new: str) -> Iterator[tuple[str, str]]:
    """Yield the lines of a text that change, with one line of context."""
    from difflib import unified_diff

    pieces = list(unified_diff(old.splitlines(), new.splitlines(), lineterm="", n=1))[2:]
    for piece in pieces:
        mark = piece[:1] if piece[:1] in ("+", "-") else "~"
        yield mark, f"        {piece}"


def shown(value: object) -> str:
    """Return a value on one line."""
    import json

    if isinstance(value, str) and "\n" in value:
        return f"{value.partition(chr(10))[0]} … ({len(value.splitlines())} lines)"
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


def changes_json(changes: Sequence[ObjectChange]) -> list[dict[str, object]]:
    """Return the contract of `diff -o json`."""
    return [
        {
            "object": f"{change.ref.kind.lower()}/{change.ref.name}",
            "change": change.kind,
            "impact": change.impact,
            "fields": [
                {"path": f.path, "old": f.old, "new": f.new, "impact": f.impact}
                for f in change.fields
            ],
        }
        for change in changes
    ]
