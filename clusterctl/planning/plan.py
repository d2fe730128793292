"""Makes a plan: the changes to the specs, checked against the cluster, and their effects on it."""

import asyncio
import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from clusterctl.agent_rules import check_agents
from clusterctl.apply_effects import forecast, what_stays_down
from clusterctl.changes import (
    Proposal,
    guard_removals,
    missing_in,
    propose,
    replacement,
    short,
    stops_needed,
)
from clusterctl.cluster_state import read_run, read_stored_specs
from clusterctl.connection import Connection
from clusterctl.device_rules import check_devices
from clusterctl.engine_rules import check_engines
from clusterctl.exit_codes import ExitCode
from clusterctl.failure import Failure
from clusterctl.fence_rules import check_fences
from clusterctl.readiness_rules import check_readiness
from clusterctl.render.table import clean
from clusterctl.version_rules import refuse_beside_older_agents
from clusterctl.views.maintenance import older_agents, pause_for
from clusterctl.views.preview import Impact
from clusterctl.views.stored import StoredRecords
from reconciler.repository import HeadInfo, StoredSet
from specs.errors import SpecProblem
from specs.load import ObjectRef, SpecSet, TypeCatalogue
from specs.yaml_text import newer_form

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
    rollback_to: int | None = None

    @property
    def revision(self) -> int:
        return self.proposal.stored.revision

    @property
    def warnings(self) -> tuple[SpecProblem, ...]:
        return self.proposal.warnings

    @cached_property
    def effects(self) -> tuple[Impact, ...]:
        known = forecast(self.proposal, self.records, self.wall)
        if not self.is_unforeseeable:
            return known
        # Groups outlive their agents, which act on the change when they come back.
        return known + tuple(
            Impact(name, f"may stop on {owned.owner} when the agents return", stops_on=owned.owner)
            for name, owned in sorted(self.records.groups.items())
            if owned.owner
        )

    @property
    def is_unforeseeable(self) -> bool:
        """Return whether groups may be affected, while no agent says where they could run."""
        matters = any(one.ref.kind not in _BYSTANDERS for one in self.proposal.changes)
        return matters and bool(self.proposal.old.groups) and not self.records.sessions

    @cached_property
    def stops(self) -> tuple[ObjectRef, ...]:
        """Return what has to be stopped before the specs may change."""
        return stops_needed(self.proposal, self.records)

    @property
    def interrupts(self) -> bool:
        """Return whether anything that runs would stop, if only for a moment."""
        return bool(self.stops) or any(effect.stops_on for effect in self.effects)

    @cached_property
    def stays_down(self) -> tuple[str, ...]:
        return what_stays_down(self.request.given.objects, self.proposal, self.records)

    @cached_property
    def refusal(self) -> Failure | None:
        """Return why the plan cannot be applied as the cluster is now."""
        try:
            refuse_beside_older_agents(self.proposal, self.records)
            refuse_newer_forms(self.proposal, self.records)
        except Failure as refusal:
            return refusal
        try:
            guard_removals(self.proposal, self.records, stopping=self.request.stop)
        except Failure as refusal:
            can_stop = self.stops and not self.request.stop
            hint = "\nwith --stop, what runs is stopped first" if can_stop else ""
            return Failure(refusal.message + hint, refusal.code, refusal.next_command)
        return self._paused_stop()

    def _paused_stop(self) -> Failure | None:
        """Refuse all stops if a pause would refuse one: the others would be for nothing."""
        resources = self.proposal.old.resources
        for ref in self.stops:
            group = ref.name if ref.kind == "Group" else resources[ref.name].spec.group
            if pause := pause_for(self.records, f"group/{group}"):
                text = f"refused: {short(ref)} would have to stop, but {pause.target} is paused"
                return Failure(text, ExitCode.REFUSED, f"clusterctl resume {pause.target}")
        return None

    @property
    def not_in_files(self) -> list[ObjectRef]:
        """Return the objects of this source that only pruning would remove."""
        request = self.request
        if request.prune:
            return []
        return missing_in(request.given, self.proposal.stored, {request.source})


async def make_plan(connection: Connection, request: Request, types: TypeCatalogue) -> Plan:
    """Plan to lay the given objects over the current specs.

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
    records = await read_run(connection)
    doubts = await check_on_servers(connection, proposal, records, types)
    doubts += await check_readiness(connection, proposal, records)
    proposal = replace(proposal, warnings=(*proposal.warnings, *doubts))
    return Plan(request, proposal, head, records, connection.clock.wall())


async def check_on_servers(
    connection: Connection, proposal: Proposal, records: StoredRecords, types: TypeCatalogue
) -> tuple[SpecProblem, ...]:
    """Raise what the servers speak against, and return warnings. The syncer calls this too."""
    doubts = check_engines(proposal, records.mirrors)
    doubts += check_devices(proposal, records) + check_fences(proposal, records, types)
    return doubts + await check_agents(connection, proposal, records)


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
    request, records = Request(proposal.new, stop=stop), await read_run(connection)
    doubts = check_engines(proposal, records.mirrors)
    proposal = replace(proposal, warnings=proposal.warnings + doubts)
    return Plan(request, proposal, head, records, connection.clock.wall(), rollback_to=to)


def refuse_newer_forms(proposal: Proposal, records: StoredRecords) -> None:
    """Raise `Failure` (5) for a text at which an agent of the first release would stay on its last
    revision, while the others act on the new one."""
    older = older_agents(records)
    for name, text in proposal.texts.items() if older else ():
        if form := newer_form(text):
            item = proposal.new.objects[ObjectRef.parse(name)]
            raise Failure(
                f"refused: {item.source}:{item.line} has {form}, which the agent of"
                f" {', '.join(older)} is too old to read",
                ExitCode.REFUSED,
                f"clusterctl convert --in-place {shlex.quote(item.source)}",
            )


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
    """Return what somebody agrees to with a plan: what stops where, and where it starts again."""
    return {
        (one.group, str(one.kind), one.stops_on, one.starts_on or "", name)
        for one in effects
        if one.stops_on
        for name in one.resources or ("",)
    }


def require_agreed(plan: Plan, agreed: Collection[tuple[str, ...]]) -> None:
    """Raise `Failure` (4) if the plan interrupts anything but the `interruptions` agreed to."""
    known = set(agreed)
    for effect in plan.effects:
        if not interruptions([effect]) <= known:
            raise stale(f"the cluster has changed, and now group/{effect.group}: {effect.text}")


def stale(why: str) -> Failure:
    message = f"the plan is stale: {clean(why)}; nothing was applied"
    return Failure(message, ExitCode.CONFLICT, "make the plan again: clusterctl plan -f PATH")
