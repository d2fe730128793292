"""Runs a fence drill: powers a server off through its real fence levels, and on again.

Invariants: a server that is in use is never powered off; one drill runs at a time; a server that
may have gone off is powered on again, whether the drill passes or not, unless an operator fences
it, or a `fence confirm` of it is accepted.
"""

from dataclasses import dataclass, replace

from reconciler.decide.actions import Advice, Reason, Write
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.fencing.drills import device_digest, has_drilled_session, why_in_use
from reconciler.decide.fencing.plan import fences_requested, obstacle
from reconciler.decide.fencing.power_on import gave_up
from reconciler.decide.keys import Keys
from reconciler.decide.operations.steps import finish, running
from reconciler.decide.records import (
    Drill,
    DrillStep,
    FenceOutcome,
    FenceRecord,
    Operation,
    OperationPhase,
)
from reconciler.decide.servers.going_down import reboot_in_the_way
from reconciler.decide.servers.membership import (
    Standing,
    can_judge,
    named_in_slot,
    slot_open,
    standing,
    unreadable,
)
from reconciler.decide.snapshot import Snapshot, Stored
from specs.guid import same_guid, says_nothing

ASK_S = 5.0
"""The timeout for the etcd members to answer, so that one slow answer does not refuse a drill."""
IDLE_S = 60.0
"""A drill times out after this long without a power-off attempt."""
RETURN_S = 900.0
"""The timeout for the server to return. Large servers test their memory for minutes."""


@dataclass(frozen=True, slots=True)
class _Case:
    snapshot: Snapshot
    keys: Keys
    stored: Stored[Operation]
    server: str

    def ended(
        self, drill: Stored[Drill], step: DrillStep, passed: bool, found: str | Advice
    ) -> tuple[Write, list[Write]]:
        """Finish the drill, and return (the operation's write, the drill record's writes).

        Both get the same result. The drill's record stays in the store.
        """
        detail = str(found)
        record = drill.record.model_copy(
            update={
                "step": step,
                "passed": passed,
                "detail": detail,
                "ended_wall": self.snapshot.wall,
                "proven": _proven(drill.record, step, passed),
                "nonce": "",
            }
        )
        if passed:
            reason = Reason.of("fence_drill_passed", server=self.server, detail=detail)
        else:
            reason = Reason.of(
                "fence_drill_failed", server=self.server, step=step.value, detail=detail
            )
        end = Write(self.keys.drill(self.server), record, drill.mod_revision, reason)
        before = f"{self.server} " if passed else f"{step.value} failed: "
        result: str | Advice = before + detail
        if isinstance(found, Advice):
            result = Advice(before + found.text, found.next_command)
        return finish(self.snapshot, self.keys, self.stored, passed, result), [end]


def _proven(drill: Drill, step: DrillStep, passed: bool) -> tuple[str, ...]:
    """Return the devices that count as drilled after this drill.

    A failed power-off voids all that were tried.
    """
    if passed:
        return tuple(dict.fromkeys((*drill.proven, drill.device)))
    if step is not DrillStep.OFF or not drill.detail:
        return drill.proven
    is_single = drill.only_level is not None
    return tuple(one for one in drill.proven if is_single and one != drill.device)


def drill_step(
    snapshot: Snapshot, keys: Keys, stored: Stored[Operation]
) -> tuple[Write | None, list[Write]]:
    """Advance a fence drill, and return (the operation's write or None, the other writes)."""
    server = stored.record.target.removeprefix("server/")
    case, drill = _Case(snapshot, keys, stored, server), snapshot.drills.get(server)
    if stored.record.phase is OperationPhase.PENDING:
        return _begin(case)
    if drill is None or drill.record.operation != stored.record.id or not drill.record.is_running:
        return finish(
            snapshot, keys, stored, False, f"the fence drill record of {server} is missing"
        ), []
    if server not in snapshot.specs.servers:
        return case.ended(drill, drill.record.step, False, f"{server} was removed from the specs")
    fence = snapshot.fences.get(server)
    if fence and fence.record.proof_for(drill.record.boot_id) is FenceOutcome.CONFIRMED_BY_PERSON:
        return _confirmed_by_operator(case, drill)
    if drill.record.step is DrillStep.OFF:
        return _switching_off(case, drill)
    return _coming_back(case, drill)


def refusal(snapshot: Snapshot, server: str) -> Advice | None:
    """Explain why a fence drill of the server is refused, with advice; None if it is allowed.

    The store's quorum is not checked here.
    """
    spec, look = snapshot.specs.servers.get(server), "clusterctl fence status"
    if spec is None:
        return Advice(f"there is no server {server}", "clusterctl get servers")
    if spec.spec.fencing is None or not spec.spec.fencing.levels:
        return Advice(f"{server} has no fence device", "clusterctl explain server.fencing")
    if (used := why_in_use(snapshot, server)) is not None:
        return used
    if standing(snapshot, server) is not Standing.ONLINE:
        return Advice(f"{server} is not online", f"clusterctl describe server/{server}")
    other = next((name for name, d in sorted(snapshot.drills.items()) if d.record.is_running), None)
    if other is not None:
        return Advice(f"a fence drill of {other} is in progress", look)
    slot = snapshot.fence_slot
    if slot is not None and slot_open(snapshot):
        return Advice(f"{slot.record.victim} is being fenced", look)
    rest = [name for name in snapshot.specs.servers if name != server]
    here = sum(standing(snapshot, name) is Standing.ONLINE for name in rest)
    if here < len(rest) and here * 2 <= len(snapshot.specs.servers):
        total = len(snapshot.specs.servers)
        text = f"without {server} only {here} of {total} servers would be online"
        return Advice(text, "clusterctl status")
    return reboot_in_the_way(snapshot, server)


def _begin(case: _Case) -> tuple[Write | None, list[Write]]:
    snapshot, keys, stored, server = case.snapshot, case.keys, case.stored, case.server
    if (problem := unreadable(snapshot, keys.drill(server), keys.cordon(server))) is not None:
        return finish(snapshot, keys, stored, False, problem), []
    if (reason := refusal(snapshot, server)) is not None:
        return finish(snapshot, keys, stored, False, reason), []
    fencing, only = snapshot.specs.servers[server].spec.fencing, stored.record.level
    levels = fencing.levels if fencing else ()
    if only is not None and only not in range(len(levels)):
        text = f"{server} has no fence level {only}; its last one is {len(levels) - 1}"
        return finish(snapshot, keys, stored, False, Advice(text, "clusterctl fence status")), []
    if (found := obstacle(snapshot, server)) is not None:
        if found.passes and snapshot.now - stored.seen_at < ASK_S:
            return None, []
        return finish(snapshot, keys, stored, False, Advice(found.text, "clusterctl doctor")), []
    session, before = snapshot.sessions[server], snapshot.drills.get(server)
    identity = snapshot.identities.get(server)
    uuid = identity.record.uuid if identity else ""
    kept = before.record.proven if before and before.record.uuid == uuid else ()
    drill = Drill(
        server=server,
        proven=kept,
        only_level=only,
        device="" if only is None else device_digest(levels[only]),
        uuid=uuid if kept else "",
        operation=stored.record.id,
        boot_id=session.record.boot_id,
        who=stored.record.who,
        began_wall=snapshot.wall,
    )
    begun = Reason.of("fence_drill_begun", server=server, who=stored.record.who)
    expected = before.mod_revision if before else 0
    return running(keys, stored), [Write(keys.drill(server), drill, expected, begun)]


def _confirmed_by_operator(case: _Case, drill: Stored[Drill]) -> tuple[Write, list[Write]]:
    """Fail the drill like any power-off that the device did not prove."""
    parts = drill.record.detail, f"an operator confirmed that {case.server} is off"
    failed = drill.record.model_copy(update={"detail": "; ".join(filter(None, parts))})
    advice = Advice(failed.detail, f"clusterctl fence on {case.server}")
    return case.ended(replace(drill, record=failed), DrillStep.OFF, False, advice)


def _switching_off(case: _Case, drill: Stored[Drill]) -> tuple[Write | None, list[Write]]:
    snapshot, server = case.snapshot, case.server
    fence = snapshot.fences.get(server)
    if fence is not None and is_tried(snapshot, server, drill.mod_revision):
        if not fence.record.proves_off and _is_here(snapshot, server):
            failed = drill.record.model_copy(update={"detail": fence.record.detail})
            return case.ended(replace(drill, record=failed), DrillStep.OFF, False, failed.detail)
        return None, _switch_on(case, drill, fence)
    if named_in_slot(snapshot, server):
        return None, []
    if (used := why_in_use(snapshot, server)) is not None:
        return case.ended(drill, DrillStep.OFF, False, used)
    tried_at = fence.seen_at if fence else drill.seen_at
    if snapshot.now - max(drill.seen_at, tried_at) >= IDLE_S:
        found = obstacle(snapshot, server)
        text = found.text if found is not None else f"no server tried to power off {server}"
        return case.ended(drill, DrillStep.OFF, False, text)
    return None, []


def _switch_on(case: _Case, drill: Stored[Drill], fence: Stored[FenceRecord]) -> list[Write]:
    """Power the server on, even after a failed fence, whose command may have taken effect late."""
    record, identity = fence.record, case.snapshot.identities.get(case.server)
    changes: dict[str, object] = {"step": DrillStep.ON, "nonce": ""}
    if record.proves_off:
        uuid = identity.record.uuid if identity else ""
        changes |= {"level": record.level, "guid": record.guid or "", "uuid": uuid}
        fencing = case.snapshot.specs.servers[case.server].spec.fencing
        if fencing is not None and record.level < len(fencing.levels):
            device = device_digest(fencing.levels[record.level])
            changes |= {"device": device, "power_off_ms": record.duration_ms}
    else:
        changes |= {"detail": record.detail}
    moved = drill.record.model_copy(update=changes)
    writes = [Write(case.keys.drill(case.server), moved, drill.mod_revision)]
    if not record.power_on_due:
        due = record.model_copy(update={"power_on_due": True, "power_on_tries": 0, "nonce": ""})
        writes.append(Write(case.keys.fence(case.server), due, fence.mod_revision))
    return writes


def _coming_back(case: _Case, drill: Stored[Drill]) -> tuple[Write | None, list[Write]]:
    snapshot, server, record = case.snapshot, case.server, drill.record
    if _is_here(snapshot, server):
        if record.detail:
            return case.ended(drill, DrillStep.OFF, False, record.detail)
        return case.ended(drill, DrillStep.BACK, True, _summarise(snapshot, record))
    failed = f" ({DrillStep.OFF.value} had also failed: {record.detail})" if record.detail else ""
    on = f"clusterctl fence on {server}"
    if server in fences_requested(snapshot):
        text = f"an operator asked to fence {server}{failed}"
        return case.ended(drill, DrillStep.ON, False, Advice(text, on))
    if gave_up(snapshot, server):
        text = f"no fence device could power on {server}{failed}"
        return case.ended(drill, DrillStep.ON, False, Advice(text, on))
    if snapshot.now - drill.seen_at >= RETURN_S:
        text = f"{server} did not rejoin within {RETURN_S / 60:.0f} min{failed}"
        return case.ended(drill, DrillStep.BACK, False, Advice(text, on))
    return None, []


def _summarise(snapshot: Snapshot, drill: Drill) -> str:
    """Return the result message of a successful fence drill."""
    fence = snapshot.fences[drill.server].record
    took = snapshot.wall - drill.began_wall
    text = f"was powered off by fence level {drill.level} and rejoined after {took:.0f} s"
    if fence.attempt > 1:
        text += f", but fencing took {fence.attempt} attempts"
    if says_nothing(drill.guid):
        return f"{text}; its fence device reports no GUID"
    fits = same_guid(drill.guid, drill.uuid) if drill.uuid else False
    if fits:
        return f"{text}; its fence device reports the machine's own GUID"
    return f"{text}; the GUID of its fence device is now recorded as belonging to {drill.server}"


def _is_here(snapshot: Snapshot, server: str) -> bool:
    # After a stall here, even a server that is off looks online until its session expires.
    is_reliable = can_judge(snapshot) or not has_drilled_session(snapshot, server)
    return is_reliable and standing(snapshot, server) is Standing.ONLINE


def drills_end(snapshot: Snapshot) -> list[float]:
    """Return the latest time at which running fence drills must be checked again."""
    limits = {DrillStep.OFF: IDLE_S, DrillStep.ON: RETURN_S}
    return [
        stored.seen_at + limits.get(stored.record.step, RETURN_S) + 0.001
        for stored in snapshot.drills.values()
        if stored.record.is_running
    ]
