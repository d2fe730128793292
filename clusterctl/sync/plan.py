"""Decides which changes a sync applies, and which of them need confirmation. It does no I/O."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from clusterctl.planning.changes import Proposal, change_lines
from clusterctl.planning.plan import Plan as ApplyPlan
from clusterctl.planning.rules.proposals import propose
from clusterctl.planning.rules.rule import Entrance
from clusterctl.sync.origin import Reading, script_path
from reconciler.decide.records.sync import Baseline, Difference, SyncControl, Syncer, SyncStatus
from reconciler.spec_revisions import StoredSet, digest_of
from specs.diff import diff
from specs.loading.load import ObjectRef, SpecSet, TypeCatalogue

MAX_DIFFERENCES = 200
_MAX_LINES = 12
_MAX_NAMES = 5


@dataclass(frozen=True)
class Policy:
    """The options of `clusterctl sync`.

    `source` is the source name under which the synced objects are stored.
    """

    source: str = "sync"
    max_removal_percent: int = 25
    confirm_stops: bool = False
    revert: bool = False
    interval_s: float = 15.0
    once: bool = False
    yes: bool = False


@dataclass(frozen=True)
class Situation:
    """The inputs of a sync plan.

    `baseline` records the last sync, and `synced` are the specs at that time. `descends` means that
    the baseline's commit is an ancestor of the files' commit.
    """

    origin: str
    reading: Reading
    specs: SpecSet
    stored: StoredSet
    synced: StoredSet
    baseline: Baseline | None
    descends: bool
    control: SyncControl
    wall: float


@dataclass(frozen=True)
class Plan:
    """The changes that a sync would apply.

    If there are `doubts`, an operator must confirm the plan first. `question` identifies exactly
    this change for that confirmation. `differences` also includes the objects that are overridden.
    """

    proposal: Proposal
    differences: tuple[Difference, ...]
    doubts: tuple[str, ...]
    question: str


def may_lead(me: str, status: SyncStatus | None, syncers: Mapping[str, Syncer]) -> bool:
    """Return whether this sync process is the elected leader, or may replace the last leader."""
    if me not in syncers:
        return False
    if status is None or status.syncer == me or status.syncer not in syncers:
        return True
    return syncers[me].readable is True and syncers[status.syncer].readable is False


def make_plan(now: Situation, policy: Policy, types: TypeCatalogue) -> Plan:
    """Return the sync plan. Raises `SpecErrors` if the resulting set is not valid."""
    held = now.control.overridden(now.wall)
    inventory = {ref for ref, item in now.stored.objects.items() if item.source == policy.source}
    inventory |= {ref for ref, one in now.control.overrides.items() if one.inventoried}
    # `propose` prunes by source. Show it the inventory without what is overridden.
    objects = {
        ref: replace(item, source="" if ref in held else policy.source)
        for ref, item in now.stored.objects.items()
        if ref in inventory and (ref in held or ObjectRef.parse(ref) not in now.specs.objects)
    }
    stored = replace(now.stored, objects={**now.stored.objects, **objects})
    given = SpecSet.of(item for ref, item in now.specs.objects.items() if str(ref) not in held)
    proposal = propose(
        given, stored, types, source=policy.source, prune=True, force=True, entrance=Entrance.SYNC
    )
    doubts = (
        *_other_history(now),
        *_cut_short(now, proposal),
        *_broken_off(now, proposal),
        *_removes_much(proposal, len(inventory), policy),
        *_overwrites(now, proposal, policy),
    )
    replaced = [(str(one.ref), _content(now.stored, str(one.ref))) for one in proposal.changes]
    gone = {ObjectRef.parse(ref) for ref in inventory} - set(now.specs.objects)
    return Plan(
        proposal,
        _differences(proposal.old, proposal.old.merged(now.specs, gone)),
        doubts if proposal.changes else (),
        digest_of(repr((now.reading.digest, replaced)).encode()),
    )


def with_stops(plan: Plan, change: ApplyPlan, policy: Policy) -> Plan:
    """Return the plan with the change's effects on running objects added.

    Removing a running object always needs confirmation. A confirmation given while the object was
    stopped does not count. The same applies to consequences for which the admission rules require
    confirmation.
    """
    if change.stops:
        doubt = f"the files remove running objects; confirming stops them: {_names(change.stops)}"
        question = digest_of(repr((plan.question, change.stops)).encode())
        plan = replace(plan, doubts=(doubt, *plan.doubts), question=question)
    if change.holds:
        held = (hold.text for hold in change.holds)
        question = digest_of(repr((plan.question, change.holds)).encode())
        plan = replace(plan, doubts=(*held, *plan.doubts), question=question)
    if not (plan.doubts or policy.confirm_stops):
        return plan
    stops = (f"group/{one.group}: {one.text}" for one in change.effects if one.stops_on)
    return replace(plan, doubts=(*plan.doubts, *stops))


def _other_history(now: Situation) -> Iterator[str]:
    """Yield a reason to ask for confirmation if the files may be older than those applied last."""
    last, commit = now.baseline, now.reading.commit
    if last is None or last.digest == now.reading.digest:
        return
    if commit and last.commit and not now.descends:
        yield (
            f"commit {commit.id[:7]} is not a descendant of {last.commit.id[:7]}, which was "
            "applied last: the branch was force-pushed, rewritten or switched"
        )
    elif last.origin != now.origin and not _is_next_commit(now, last):
        yield f"these files may be older than those of {last.origin}, which were applied last"


def _is_next_commit(now: Situation, last: Baseline) -> bool:
    new, old = now.reading.commit, last.commit
    return bool(new and old and new.id != old.id and not new.dirty and not old.dirty)


def _cut_short(now: Situation, proposal: Proposal) -> Iterator[str]:
    """Yield a reason to ask for confirmation for each saved file that is valid but looks truncated.

    Some editors never write a final newline. So a missing newline counts only if the file had one
    before, or if objects are missing.
    """
    if now.baseline is None:
        return
    known = {item.source for ref, item in now.specs.objects.items() if ref in proposal.old.objects}
    known |= {
        script_path(item.source, path)
        for ref, item in now.specs.objects.items()
        if ref in proposal.old.objects
        for path in proposal.old.objects[ref].files
    }
    for name in sorted(now.reading.unended & now.reading.uncommitted):
        data = now.reading.files[name]
        usual = data and name in now.baseline.unended
        if not usual and (name in known or proposal.removed):
            line = data.count(b"\n") + 1
            what = f"{name}:{line} ends in the middle of a line" if data else f"{name} is empty"
            yield f"{what}: it may be truncated"


def _broken_off(now: Situation, proposal: Proposal) -> Iterator[str]:
    """Yield a reason for confirmation if an object looks truncated and others are missing."""
    for change in proposal.changes if proposal.removed else ():
        if change.kind == "changed":
            old, new = proposal.old.objects[change.ref], proposal.new.objects[change.ref]
            shorter = old.text != new.text and old.text.startswith(new.text)
            if shorter and new.source in now.reading.uncommitted:
                place = f"{new.source}:{new.line}: {_names([change.ref])}"
                yield f"{place} ends abruptly: it may be truncated"


def _removes_much(proposal: Proposal, inventory: int, policy: Policy) -> Iterator[str]:
    if len(proposal.removed) * 100 > inventory * policy.max_removal_percent:
        yield (
            f"the files remove {len(proposal.removed)} of {inventory} objects, more than "
            f"{policy.max_removal_percent} %: {_names(proposal.removed)}"
        )


def _overwrites(now: Situation, proposal: Proposal, policy: Policy) -> Iterator[str]:
    """Yield a reason to ask for confirmation if the files would overwrite somebody else's change.

    Reverting an override that has ended needs no confirmation.
    """
    foreign, by_hand = [], []
    for change in proposal.changes:
        ref = str(change.ref)
        if ref in now.control.overrides:
            continue
        owners = {one.objects[ref].source for one in (now.stored, now.synced) if ref in one.objects}
        if owners and policy.source not in owners:
            foreign += [change.ref] if change.kind != "added" else []
        elif not policy.revert and _content(now.stored, ref) != _content(now.synced, ref):
            by_hand.append(change.ref)
    if foreign:
        yield f"the files would take over and change objects from another source: {_names(foreign)}"
    if by_hand:
        yield f"the files would undo manual changes: {_names(by_hand)}"


def _content(specs: StoredSet, ref: str) -> object:
    item = specs.objects.get(ref)
    return item and (item.sha256, sorted(item.files.items()))


def _names(refs: Iterable[ObjectRef]) -> str:
    names = [ref.short for ref in sorted(refs)]
    more = f" and {len(names) - _MAX_NAMES} more" if len(names) > _MAX_NAMES else ""
    return ", ".join(names[:_MAX_NAMES]) + more


def _differences(old: SpecSet, new: SpecSet) -> tuple[Difference, ...]:
    return tuple(
        Difference(
            object=_names([change.ref]),
            change=change.kind,
            lines=tuple(text[:160] for _, text in change_lines([change])[:_MAX_LINES]),
        )
        for change in diff(old, new)[:MAX_DIFFERENCES]
    )
