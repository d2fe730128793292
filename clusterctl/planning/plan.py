"""Makes a plan: the changes to the specs, checked against the cluster, and their effects on it."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.preview import Impact, ImpactKind
from clusterctl.planning.apply_effects import what_stays_down
from clusterctl.planning.changes import (
    Proposal,
    missing_in,
    refuse_running_group,
    short,
    stops_needed,
)
from clusterctl.planning.rules.proposals import propose, removal, replacement
from clusterctl.planning.rules.rule import Entrance, Hold
from clusterctl.planning.rules.stays_down import STAYS_DOWN
from clusterctl.planning.rules.verdict import Admission, admit
from clusterctl.text.table import clean
from clusterctl.views.cluster_state import read_run, read_stored_specs
from clusterctl.views.stored import StoredRecords
from reconciler.repository import HeadInfo, StoredSet
from specs.errors import SpecProblem
from specs.instances import is_instance
from specs.loading.load import ObjectRef, SpecSet, TypeCatalogue

_BYSTANDERS = ("Notifier", "Listener")


@dataclass(frozen=True)
class Request:
    """The objects to apply, and how. The fields are the options of `clusterctl apply`."""

    given: SpecSet
    source: str = "cli"
    prune: bool = False
    force: bool = False
    stop: bool = False
    if_revision: int | None = None
    remove: frozenset[ObjectRef] = frozenset()  # as `clusterctl delete`, in the same revision


@dataclass(frozen=True)
class Plan:
    """A valid change, and the state of the cluster from which it was computed."""

    request: Request
    proposal: Proposal
    head: HeadInfo | None
    records: StoredRecords
    wall: float
    admission: Admission
    rollback_to: int | None = None

    @property
    def revision(self) -> int:
        return self.proposal.stored.revision

    @property
    def warnings(self) -> tuple[SpecProblem, ...]:
        return self.proposal.warnings

    @cached_property
    def effects(self) -> tuple[Impact, ...]:
        known = self.admission.effects
        if not self.is_unforeseeable:
            return known
        # Groups outlive their agents, which act on the change when they come back.
        return known + tuple(
            Impact(name, f"may stop on {owned.owner} when the agents restart", stops_on=owned.owner)
            for name, owned in sorted(self.records.groups.items())
            if owned.owner and not is_instance(name)
        )

    @property
    def is_unforeseeable(self) -> bool:
        """Return whether groups may be affected while no agent reports where they could run."""
        matters = any(one.ref.kind not in _BYSTANDERS for one in self.proposal.changes)
        return matters and bool(self.proposal.old.groups) and not self.records.sessions

    @cached_property
    def stops(self) -> tuple[ObjectRef, ...]:
        """Return the groups and resources that must be stopped before the plan is applied."""
        return stops_needed(self.proposal, self.records)

    @property
    def interrupts(self) -> bool:
        """Return whether the plan would stop any running group or resource, even briefly."""
        return bool(self.stops) or any(effect.stops_on for effect in self.effects)

    @property
    def only_may_interrupt(self) -> bool:
        """Return whether all interruptions depend on where a new database has its primary."""
        kinds = {effect.kind for effect in self.effects if effect.stops_on}
        return not self.stops and kinds == {ImpactKind.MAY_MOVE}

    @property
    def holds(self) -> tuple[Hold, ...]:
        """Return the plan's consequences that an operator must confirm."""
        return self.admission.holds

    @cached_property
    def stays_down(self) -> tuple[str, ...]:
        already = what_stays_down(self.request.given.objects, self.proposal, self.records)
        held = (hold.text for hold in self.holds if hold.code == STAYS_DOWN)
        return tuple(dict.fromkeys((*held, *already)))

    @property
    def consequences(self) -> tuple[str, ...]:
        """Return the plan's closing lines: effects to confirm, and groups that stay down."""
        return (*(hold.text for hold in self.holds if hold.code != STAYS_DOWN), *self.stays_down)

    @property
    def refusal(self) -> Failure | None:
        """Return why the plan cannot be applied as the cluster is now."""
        return self.admission.refusal

    @property
    def not_in_files(self) -> list[ObjectRef]:
        """Return this source's objects that are missing from the files but are not pruned."""
        request = self.request
        if request.prune:
            return []
        return missing_in(request.given, self.proposal.stored, {request.source})


async def make_plan(connection: Connection, request: Request, types: TypeCatalogue) -> Plan:
    """Plan to merge the given objects into the current specs.

    Raises `SpecErrors` if the result is not valid, and `Failure` (4) for a conflict.
    """
    head, stored = await read_stored_specs(connection)
    require_revision(stored, request.if_revision)
    proposal = await asyncio.to_thread(  # a console has other requests to answer
        propose,
        request.given,
        stored,
        types,
        source=request.source,
        prune=request.prune,
        force=request.force,
        remove=request.remove,
    )
    return await admitted_plan(connection, request, proposal, head, types, Entrance.APPLY)


async def admitted_plan(
    connection: Connection,
    request: Request,
    proposal: Proposal,
    head: HeadInfo | None,
    types: TypeCatalogue,
    entrance: Entrance,
) -> Plan:
    """Check a proposal against the cluster, and return its plan. Raises `SpecErrors`.

    Every plan is created by this function.
    """
    records = await read_run(connection)
    admission = await admit(connection, proposal, records, types, entrance, stop=request.stop)
    proposal = replace(proposal, warnings=proposal.warnings + admission.warnings)
    return Plan(request, proposal, head, records, connection.clock.wall(), admission)


async def plan_removal(
    connection: Connection,
    refs: Collection[ObjectRef],
    types: TypeCatalogue,
    *,
    cascade: bool = False,
) -> Plan:
    """Plan to remove objects; with `cascade`, also the resources and monitors that belong to them.

    Raises `Failure` (5) if other objects still need them, and `Failure` (4) if they belong to
    different sources.
    """
    head, stored = await read_stored_specs(connection)
    records = await read_run(connection)
    for ref in refs:
        if str(ref) not in stored.objects:
            raise Failure(f"{short(ref)} was removed in the meantime", ExitCode.CONFLICT)
        refuse_running_group(ref, records)
    proposal = removal(stored, types, refs, cascade=cascade)
    by_source = {stored.objects[str(ref)].source: ref for ref in sorted(proposal.removed)}
    if len(by_source) > 1:
        owners = ", ".join(f"{short(ref)} to {source!r}" for source, ref in by_source.items())
        text = f"the objects belong to different sources ({owners}); nothing was deleted"
        raise Failure(text, ExitCode.CONFLICT, "delete the objects of each source separately")
    request = Request(SpecSet.of(()), next(iter(by_source)), remove=proposal.removed)
    return await admitted_plan(connection, request, proposal, head, types, Entrance.DELETE)


async def plan_rollback(
    connection: Connection,
    to: int,
    types: TypeCatalogue,
    *,
    stop: bool = False,
    if_revision: int | None = None,
) -> Plan:
    """Plan to go back to the specs of an earlier revision."""
    head, stored = await read_stored_specs(connection)
    require_revision(stored, if_revision)
    proposal = await asyncio.to_thread(
        replacement, stored, await connection.repository.read(to), types
    )
    request = Request(proposal.new, stop=stop)
    plan = await admitted_plan(connection, request, proposal, head, types, Entrance.ROLLBACK)
    return replace(plan, rollback_to=to)


def require_revision(stored: StoredSet, expected: int | None) -> None:
    """Raise `Failure` (4) if a revision is expected and the specs are at another one."""
    if expected is None or stored.revision == expected:
        return
    author = f" (by {clean(stored.info.author)})" if stored.info else ""
    is_newer = stored.revision > expected
    raise Failure(
        f"the specs are at r{stored.revision}{author}, not at r{expected}; nothing was applied",
        ExitCode.CONFLICT,
        f"clusterctl diff --rev {expected}..{stored.revision}"
        if is_newer
        else "clusterctl history",
    )


def interruptions(effects: Sequence[Impact]) -> set[tuple[str, ...]]:
    """Return the interruptions that a user confirms: what stops where, and where it restarts."""
    return {
        (one.group, str(one.kind), one.stops_on, one.starts_on or "", name)
        for one in effects
        if one.stops_on
        for name in one.resources or ("",)
    }


def require_agreed(plan: Plan, agreed: Collection[tuple[str, ...]]) -> None:
    """Raise `Failure` (4) if the plan would cause an interruption that is not in `agreed`."""
    known = set(agreed)
    for effect in plan.effects:
        if not interruptions([effect]) <= known:
            raise stale(
                f"the cluster has changed, and the plan has a new effect on group/{effect.group}: "
                f"{effect.text}"
            )


def stale(why: str) -> Failure:
    message = f"the plan is stale: {clean(why)}; nothing was applied"
    return Failure(message, ExitCode.CONFLICT, "make the plan again: clusterctl plan -f PATH")
