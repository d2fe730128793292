"""Defines the inputs and the result of the placement decision for one group."""

from collections.abc import Mapping
from dataclasses import dataclass

from reconciler.decide.actions import Reason, Write
from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.mirrors.hybrid import partner_depends
from reconciler.decide.ownership.lost_elections import election_loser
from reconciler.decide.ownership.placement import Owners, Placing, rivals
from reconciler.decide.ownership.relations import Places
from reconciler.decide.ownership.retry import HOUR_S, STEADY_S, counted, repeated_losses
from reconciler.decide.ownership.waits import Wait
from reconciler.decide.ownership.withheld import why_withheld, withheld_depends
from reconciler.decide.records import (
    Candidate,
    CauseCode,
    Failure,
    FailureKind,
    GroupStatus,
    Operation,
    Ownership,
    Phase,
    Proof,
    Verdict,
)
from reconciler.decide.roles.instances import eligibility_keys
from reconciler.decide.servers.membership import same_sessions, unreadable
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import is_recent
from specs.group import GroupSpec

KEPT_FAILURES = 20


@dataclass(frozen=True, slots=True)
class GroupPlan:
    """The plan for one group: its new ownership record and status verdict; each may be None.

    `keep_verdict` means that the stored verdict stays unchanged, because this decision has no newer
    information. `leaves` means that the group will leave its server once other groups have stopped.
    """

    ownership: Write | None = None
    verdict: Verdict | None = None
    keep_verdict: bool = False
    leaves: bool = False
    wake_at: float | None = None


@dataclass(frozen=True, slots=True)
class GroupCase:
    """Everything that the decision about one group depends on, gathered once."""

    snapshot: Snapshot
    keys: Keys
    name: str
    spec: GroupSpec
    record: Ownership | None
    failures: tuple[Failure, ...]
    operation: Operation | None
    blocked: Mapping[str, str] | None
    barrier: str | None
    planned: Owners | None = None  # owners after this decision, as far as it is made
    places: Places | None = None  # the same for groups with colocation or anti-affinity
    unanswered: tuple[str, ...] = ()  # silent servers that did not answer through the store
    is_cleared: bool = False  # an operator's `clear` is part of this decision

    @property
    def owner(self) -> str | None:
        return self.record.owner if self.record else None

    @property
    def waits_since_wall(self) -> float:
        """Return when the group began to wait for other groups; now if it did not wait yet."""
        stored = self.snapshot.verdicts.get(self.name)
        asked = self.operation.waits_since_wall if self.operation else 0.0
        return asked or (stored.record.waits_since_wall if stored else 0.0) or self.snapshot.wall

    def placing(self, previous: str | None) -> Placing:
        """Return the inputs for choosing a server; `previous` is the last owner."""
        return Placing(
            planned=self.planned, places=self.places, failures=self.failures, previous=previous
        )


def unreadable_case(snapshot: Snapshot, keys: Keys, name: str) -> str | None:
    """Name the unreadable record that prevents a decision about the group, or return None."""
    stored = snapshot.ownerships.get(name)
    owner = stored.record.owner if stored else None
    fence = (keys.fence(owner),) if owner else ()
    return unreadable(snapshot, keys.group(name), keys.release(name), *fence)


def new_failures(snapshot: Snapshot, record: Ownership | None, name: str) -> tuple[Failure, ...]:
    """Return the group's failures that still count, including any that ended its last epoch.

    Failures from before the last change of the group's specs are dropped.
    """
    stored = snapshot.verdicts.get(name)
    found = stored.record.failures if stored else ()
    if record is not None and record.cause_code is CauseCode.DELETED:
        return ()  # applied again, it begins like a new one
    if record is not None and all(f.epoch != record.epoch for f in found):
        last = _last_failure(snapshot, record)
        found = (*found, last)[-KEPT_FAILURES:] if last else found
    return counted(found, snapshot.specs.digest_of(name), snapshot.wall) if found else ()


def _last_failure(snapshot: Snapshot, record: Ownership) -> Failure | None:
    """Return the failure that ended the group's last run; None if it was stopped on request."""
    group, release = record.group, snapshot.releases.get(record.group)
    given_up = release.record if release and release.record.epoch == record.epoch else None
    ran_s = max(0.0, snapshot.wall - record.since_wall)
    if given_up is not None and given_up.cause_code is CauseCode.FAILED:
        if election_loser(snapshot, record) is not None:
            return None
        return Failure(
            server=given_up.server,
            epoch=record.epoch,
            reason=given_up.because.detail,
            at_wall=snapshot.wall,
            spec=given_up.spec,
            ran_s=ran_s,
            everywhere=given_up.everywhere,
            resource=given_up.resource,
        )
    if record.owner is None:
        return None
    status = snapshot.group_status.get((record.owner, group))
    stuck = status.stuck if status is not None and status.epoch == record.epoch else ""
    restarted = given_up is not None and given_up.cause_code is CauseCode.RESTARTED
    lost = restarted or (given_up is None and proof_of_stop(snapshot, record) is not None)
    # Losing a server after a good run, or during a release, is not the group's fault.
    if not stuck and (not lost or record.releasing or ran_s >= STEADY_S):
        return None
    return Failure(
        server=record.owner,
        epoch=record.epoch,
        reason=f"the group could not be stopped: {stuck}" if stuck else f"{record.owner} was lost",
        at_wall=snapshot.wall,
        kind=FailureKind.STUCK if stuck else FailureKind.LOST,
        spec=snapshot.specs.digest_of(group),
        ran_s=ran_s,
        while_starting=None if stuck else _was_starting(status, record.epoch, restarted=restarted),
    )


def reported_phase(case: GroupCase, verdict: Verdict) -> Phase:
    """Return the phase that an event names for the verdict.

    A verdict says ONLINE whenever an owner is left to run the group, even before it has started.
    """
    record = case.record
    if verdict.phase is not Phase.ONLINE or record is None or record.owner is None:
        return verdict.phase
    status = case.snapshot.group_status.get((record.owner, case.name))
    is_starting = _was_starting(status, record.epoch, restarted=False)
    return Phase.STARTING if is_starting else Phase.ONLINE


def _was_starting(status: GroupStatus | None, epoch: int, *, restarted: bool) -> bool | None:
    """Return whether the group was still starting when its owner was lost; None if unknown."""
    if status is None or status.epoch != epoch:
        # After a reboot, the new agent may already have replaced the last report.
        return None if restarted else True
    return {Phase.STARTING: True, Phase.ONLINE: False}.get(status.phase)


def ownership_write(
    snapshot: Snapshot, keys: Keys, name: str, record: Ownership, reason: Reason
) -> Write:
    stored = snapshot.ownerships.get(name)
    release = snapshot.releases.get(name)
    depends = [(keys.release(name), release.mod_revision if release else 0)]
    if record.owner is not None and (stored is None or record.epoch != stored.record.epoch):
        depends.extend(same_sessions(snapshot, keys, record.owner))
        depends.extend(withheld_depends(snapshot, keys, name))
        depends.append((keys.cluster_stop, 0))  # a late grant must not follow a `cluster stop`
        depends.extend(partner_depends(snapshot, keys, name))
        depends.extend(eligibility_keys(snapshot, keys, name, record.owner))
        for rival in (*rivals(snapshot, name), *snapshot.specs.relations.bound_to(name)):
            there = snapshot.ownerships.get(rival)
            depends.append((keys.group(rival), there.mod_revision if there else 0))
    asked = snapshot.operations.get(record.operation)
    if asked is not None and (stored is None or stored.record.operation != record.operation):
        # A late commit must not begin an operation that was refused or cancelled meanwhile.
        depends.append((keys.operation(record.operation), asked.mod_revision))
    if stored is not None:
        record = record.model_copy(update={"resets": _resets(snapshot, stored.record, record)})
    former = stored.record.owner if stored else None
    if (
        stored is not None
        and former
        and (record.owner, record.epoch) != (former, stored.record.epoch)
    ):
        fence = snapshot.fences.get(former)
        depends.append((keys.fence(former), fence.mod_revision if fence else 0))
        if record.proof in (Proof.EXPIRED, Proof.NONE):
            # Without a proof a group may leave a server whose session has not ended yet.
            lasting = snapshot.sessions.get(former) if record.proof is Proof.NONE else None
            depends.append((keys.session(former), lasting.mod_revision if lasting else 0))
        if record.proof is Proof.EXPIRED and (promise := snapshot.promises.get(former)):
            hold = snapshot.holds.get(former)
            depends.append((keys.promise(former), promise.mod_revision))
            depends.append((keys.hold(former), hold.mod_revision if hold else 0))
    return Write(
        key=keys.group(name),
        record=record,
        expected=stored.mod_revision if stored else 0,
        reason=reason,
        depends=tuple(depends),
    )


def _resets(snapshot: Snapshot, old: Ownership, new: Ownership) -> tuple[float, ...]:
    """Return the times within the last hour at which the group caused a server reset.

    Unlike failures, these times are kept after a spec change or a `clear`. That prevents the group
    from resetting one server after another.
    """
    known = tuple(wall for wall in old.resets if is_recent(wall, HOUR_S, snapshot.wall))
    status = snapshot.group_status.get((old.owner or "", old.group))
    was_stuck = status is not None and status.epoch == old.epoch and bool(status.stuck)
    is_over = (new.owner, new.epoch) != (old.owner, old.epoch)
    return (*known, snapshot.wall) if was_stuck and is_over else known


def with_late_reset(snapshot: Snapshot, record: Ownership) -> tuple[float, ...]:
    """Return the times of the server resets that the group caused, including a late report.

    The coordinator may learn that a server was lost before it learns that the server could not stop
    the group. Such a reset from the previous epoch is added to `record.resets`.
    """
    is_noted = any(wall >= record.since_wall for wall in record.resets)
    if is_noted or not is_recent(record.since_wall, STEADY_S, snapshot.wall):
        return record.resets
    was_stuck = (record.group, record.epoch - 1) in stuck_epochs(snapshot)
    return (*record.resets, snapshot.wall) if was_stuck else record.resets


@memoized
def stuck_epochs(snapshot: Snapshot) -> set[tuple[str, int]]:
    """Return the (group, epoch) pairs for which a server has reported a failed stop."""
    return {
        (group, status.epoch)
        for (server, group), status in snapshot.group_status.items()
        if status.stuck and server in snapshot.specs.servers
    }


def verdict_of(
    case: GroupCase,
    phase: Phase,
    reasons: tuple[str, ...],
    found: tuple[Candidate, ...] = (),
    next_command: str = "",
    next_try_wall: float = 0.0,
    *,
    stranded: bool = False,
    is_hint: bool = False,
) -> Verdict:
    return Verdict(
        group=case.name,
        phase=phase,
        reasons=reasons,
        candidates=found,
        next_command=next_command,
        failures=case.failures,
        next_try_wall=next_try_wall,
        stranded=stranded,
        is_hint=is_hint,
    )


def waiting(
    case: GroupCase, phase: Phase, cause: str, wait: Wait, found: tuple[Candidate, ...] = ()
) -> GroupPlan:
    """Return a plan that reports the group as waiting for other groups.

    The report names those groups, the start of the wait, and what happens after the timeout.
    """
    look = f"clusterctl why group/{wait.first}"
    reasons = (cause, *wait.reasons)
    verdict = verdict_of(case, phase, reasons, found, look, wait.goes_on_wall, is_hint=True)
    snapshot = case.snapshot
    wake_at = snapshot.now + wait.look_wall - snapshot.wall if wait.look_wall else None
    verdict = verdict.model_copy(update={"waits_since_wall": wait.since_wall})
    return GroupPlan(verdict=verdict, wake_at=wake_at)


def quiet(case: GroupCase) -> Verdict | None:
    """Return the status verdict of a group that is running normally; usually that is None.

    A verdict is needed only if the group has recent failures or a resource that cannot start yet.
    """
    waits = why_withheld(case.record) if case.record is not None else ()
    if lost := repeated_losses(case.failures, case.snapshot.wall):
        waits = (*waits, f"{lost} times, a server was lost within a minute of starting the group")
    return verdict_of(case, Phase.ONLINE, waits) if case.failures or waits else None
