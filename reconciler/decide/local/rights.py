"""Decides whether this server may start, keep running or must stop the groups that it owns.

Invariants: a group starts only if the store has confirmed this agent's session and this server owns
the group at exactly that epoch. The ownership must have been read after the last store outage. A
group never starts again at an epoch that this server has abandoned. A server that is recorded as
fenced runs nothing.
"""

from dataclasses import dataclass, replace

from reconciler.decide.actions import Effect, LocalWant, Reason, ResetSelf, Want, Write
from reconciler.decide.keys import Keys
from reconciler.decide.local.confirmation import may_be_taken_alive
from reconciler.decide.local.machine_actions import (
    MachineAction,
    needed_here,
    needs_drill,
    plan_machine,
)
from reconciler.decide.local.paused import confirm_pauses
from reconciler.decide.local.resumable import idle_since
from reconciler.decide.memo import memoized
from reconciler.decide.mirrors.tail import keep_tail, tail_depends
from reconciler.decide.ownership.migration import hand_over
from reconciler.decide.ownership.retry import resets_in_an_hour
from reconciler.decide.records import (
    RESTARTED,
    Cause,
    OperationKind,
    OperationPhase,
    Ownership,
    Phase,
    Proof,
    Release,
    Wanted,
)
from reconciler.decide.records.maintenance import pause_words
from reconciler.decide.roles.by_hand import is_probed_primary
from reconciler.decide.roles.instances import has_one_primary
from reconciler.decide.servers.agent_hold import plan_own_hold
from reconciler.decide.servers.cluster_stop import is_cluster_stopped
from reconciler.decide.servers.expiry import STOP, broken_terms
from reconciler.decide.servers.first_start import proven_digests
from reconciler.decide.servers.membership import (
    hears_majority,
    named_in_slot,
    own_groups,
    proven_off,
    session_proven,
    unreadable,
)
from reconciler.decide.servers.other_managers import armed_claim
from reconciler.decide.servers.pause import pause_of_group, pause_on
from reconciler.decide.servers.promises import broken_promise
from reconciler.decide.servers.store_life import (
    FORKED,
    RESTORED,
    doubt,
    first_epoch,
    is_replaced,
    left_from_before,
)
from reconciler.decide.snapshot import LocalGroup, Snapshot, Specs
from specs.instances import is_instance, plain_name

RESETS_AN_HOUR = 1
"""The maximum number of server resets per hour for one group that cannot be stopped."""
STATUS_UNREAD = "the servers' statuses have not been read yet"
_FENCED = "this server has been fenced"


@dataclass(frozen=True, slots=True)
class LocalPlan:
    wants: dict[str, LocalWant]
    releases: tuple[Write, ...] = ()
    effects: tuple[Effect, ...] = ()


@memoized
def is_isolated(snapshot: Snapshot) -> bool:
    """Return whether this server is cut off from both the store and the other servers.

    Its lease was not renewed within the dead-man timeout, and too few servers send heartbeats to
    assume a general store outage. Only then do groups with `onStoreLoss: keep` stop.
    """
    dead_man = snapshot.specs.timing.dead_man
    stale_for = snapshot.now - snapshot.proof_at
    return stale_for > dead_man and not hears_majority(snapshot, within_s=dead_man / 2)


def is_unproven(snapshot: Snapshot) -> bool:
    """Return whether the lease has gone unrenewed for so long that groups must begin to stop.

    This affects groups that must not run without the store. They are stopped gracefully now,
    because the heartbeat daemon kills them at the dead-man deadline. A newly started agent gets a
    little longer to create its session.
    """
    timing = snapshot.specs.timing
    longer = (timing.dead_man - timing.stop_after) / 2 if snapshot.own_session is None else 0.0
    return snapshot.now - snapshot.proof_at > timing.stop_after + longer


def is_overdue(snapshot: Snapshot) -> bool:
    """Return whether this server's dead-man timer has expired.

    Even if the lease is still valid, the heartbeat daemon would kill anything that is started now.
    """
    return snapshot.now - snapshot.proof_at > snapshot.specs.timing.dead_man


def frozen_with(specs: Specs | None, group: str) -> tuple[str, ...]:
    """Return the groups under whose names the heartbeat daemon may freeze this one's processes.

    An instance that is promoted, or about to be, is listed under the group that it is primary of.
    """
    cloned = specs.cloned.get(plain_name(group)) if specs and is_instance(group) else None
    return (group, plain_name(group)) if cloned and cloned.one_primary else (group,)


def may_activate(snapshot: Snapshot, group: str, epoch: int) -> str | None:
    """Explain why this server must not start the group at this epoch; None if it may."""
    if not session_proven(snapshot):
        return "the store has not confirmed this server's session"
    if is_overdue(snapshot):
        return "this server's store session was not renewed within the dead-man timeout"
    if snapshot.reread_due:
        return "the store was unreachable, and its records have not been read again yet"
    if not snapshot.has_read_status:
        return STATUS_UNREAD
    if snapshot.peers.paused or snapshot.proof_at <= snapshot.stood_still_at:
        return "this server stalled, so it must renew its store session first"
    if not snapshot.peers.pulse_alive:
        return "the heartbeat daemon is not running"
    if snapshot.peers.condemned:
        return "this server was fenced by a poison pill"
    if snapshot.peers.frozen.intersection(frozen_with(snapshot.specs, group)):
        return "the group is frozen until the store confirms that this server still owns it"
    mine = snapshot.sessions.get(snapshot.me)
    if mine is not None and mine.record.watchdog_s and not snapshot.peers.watchdog_s:
        return "the watchdog is not armed, although other servers rely on it"
    if (problem := doubt(snapshot)) is not None:
        return problem
    if epoch <= first_epoch(snapshot) and first_epoch(snapshot):
        return f"epoch {epoch} was granted before {RESTORED}"
    keys = Keys(snapshot.specs.cluster.metadata.name)
    needed = (keys.group(group), keys.release(group), keys.fence(snapshot.me), keys.fence_slot)
    if (problem := unreadable(snapshot, *needed)) is not None:
        return problem
    if named_in_slot(snapshot, snapshot.me):
        return "this server is being fenced"
    if proven_off(snapshot, snapshot.me, snapshot.boot_id):
        return _FENCED
    stored = snapshot.ownerships.get(group)
    if stored is None or stored.record.owner != snapshot.me:
        return "this server does not own the group"
    record = stored.record
    if record.epoch != epoch or record.boot_id != snapshot.boot_id:
        return f"epoch {epoch} is no longer current"
    if record.releasing or snapshot.dropped_epochs.get(group, 0) >= epoch:
        return f"this server is releasing the group at epoch {epoch}"
    if (problem := broken_terms(snapshot, record) or broken_promise(snapshot)) is not None:
        return problem
    release = snapshot.releases.get(group)
    if release is not None and release.record.epoch >= epoch:
        return f"this server has already released the group at epoch {epoch}"
    return None


def plan_local(snapshot: Snapshot, keys: Keys) -> LocalPlan:
    """Return what to do with each group that this server owns or still runs."""
    is_fenced = proven_off(snapshot, snapshot.me, snapshot.boot_id)
    if doubt(snapshot) is not None:
        return _fenced_in_doubt(snapshot) if is_fenced else LocalPlan(_keep_in_doubt(snapshot))
    wants: dict[str, LocalWant] = {}
    releases: list[Write] = []
    effects: list[Effect] = []
    for group in sorted(own_groups(snapshot) | set(snapshot.local_groups)):
        local = snapshot.local_groups.get(group)
        if unreadable(snapshot, keys.group(group), keys.release(group)) is not None:
            if is_fenced and local is not None:
                wants[group] = LocalWant(Want.STOP, local.epoch, Cause(_FENCED))
            continue  # otherwise it continues as last decided; nothing is started or given up
        want = _want(snapshot, group, local)
        if want is None:
            continue
        wants[group] = want = _unless_left(snapshot, group, want)
        if local is not None and local.stuck and not _keeps_running(want, local):
            effects.extend(_reset_for(snapshot, group, local))
        release = _release(snapshot, keys, group, want, local)
        if release is not None:
            releases.append(release)
    effects.extend(plan_machine(snapshot))
    held, stretched = plan_own_hold(snapshot, keys)
    releases.extend(held)
    releases.extend(confirm_pauses(snapshot, keys))
    effects.extend(stretched)
    if snapshot.peers.condemned:
        effects.append(ResetSelf("this server was fenced by a poison pill"))
    if is_fenced and not any(isinstance(effect, ResetSelf) for effect in effects):
        effects.extend(_reset_once_stopped(snapshot))
    return LocalPlan(wants, tuple(releases), tuple(effects))


def _fenced_in_doubt(snapshot: Snapshot) -> LocalPlan:
    """Return the plan of a server that is recorded as fenced in a store that it does not trust.

    A boot id is never reused, so the record cannot be outdated, unlike the ownership records.
    """
    wants: dict[str, LocalWant] = {}
    resets: list[ResetSelf] = []
    for group, local in sorted(snapshot.local_groups.items()):
        if local.phase is not Phase.OFFLINE:
            wants[group] = LocalWant(Want.STOP, local.epoch, Cause(_FENCED))
        if local.stuck:
            resets.extend(_reset_for(snapshot, group, local))
    # After a fork both servers stop, and the operator may be about to keep this one's data.
    if not (resets or snapshot.pair_standing.fork):
        resets.extend(_reset_once_stopped(snapshot))
    return LocalPlan(wants, effects=tuple(resets))


def _reset_once_stopped(snapshot: Snapshot) -> tuple[ResetSelf, ...]:
    """Return the order to reset a fenced server, unless it still waits for a group's stop.

    Only a new boot can come back: the others rightly believe that this one is over.
    """
    is_waiting = any(_is_stop_awaited(local) for local in snapshot.local_groups.values())
    return () if is_waiting else (ResetSelf(_FENCED),)


def _is_stop_awaited(local: LocalGroup) -> bool:
    """Return whether a fenced server waits for this group's stop before it resets itself.

    `_reset_for` skips some failed stops, such as an instance's, which could last forever.
    """
    return local.phase is not Phase.OFFLINE and not local.stuck


def _unless_left(snapshot: Snapshot, group: str, want: LocalWant) -> LocalWant:
    """Replace the stop of a group that the store says is to be left running on this server."""
    stored = snapshot.ownerships.get(group)
    is_left = stored is not None and stored.record.left_on == snapshot.me
    return replace(want, lets_go=True) if is_left and want.want is not Want.RUN else want


def _keeps_running(want: LocalWant, local: LocalGroup) -> bool:
    """Return whether the group may go on running. A release waits for a missing extension."""
    is_meant = want.want is Want.RUN or want.lets_go
    return is_meant or (want.want is Want.RELEASE and local.lacks_type)


def _reset_for(snapshot: Snapshot, group: str, local: LocalGroup) -> tuple[ResetSelf, ...]:
    """Return the order to reset this machine because the group cannot be stopped.

    Return an empty tuple if a reset would not help, must wait, or `why_no_reset` forbids it.
    """
    if _is_only_rechecked(snapshot, local) or _awaits_report(snapshot, group, local):
        return ()
    if _left_by_another_boot(snapshot, group) or why_no_reset(snapshot, group, local):
        return ()
    reason = f"group {group} cannot be stopped: {local.stuck}"
    power_off = "power-off-server" in local.stop_actions and _may_power_off(snapshot, group)
    return (ResetSelf(reason, tell_first=_is_owner(snapshot, group), power_off=power_off),)


def _awaits_report(snapshot: Snapshot, group: str, local: LocalGroup) -> bool:
    """Return whether the reset can safely wait until the store shows the failed stop.

    The hourly limit counts resets by that report, so it would miss a reset that comes first.
    """
    status = snapshot.group_status.get((snapshot.me, group))
    if status is not None and status.stuck and status.epoch == local.epoch:
        return False
    return _is_owner(snapshot, group) or _may_outlast_the_session(snapshot, group)


def _may_power_off(snapshot: Snapshot, group: str) -> bool:
    """Return whether no other server relies on this one ending within a deadline.

    Unlike a reset, a power-off disarms the watchdog, and then waits for disks that may hang. The
    other server of a pair must also be able to keep the store without this one.
    """
    has_mailbox = snapshot.peers.mailbox_read_at is not None
    are_safe = all(_needs_fence(snapshot, name) for name in own_groups(snapshot))
    loses_store = bool(needs_drill(snapshot, MachineAction.POWER_OFF))
    return _is_owner(snapshot, group) and are_safe and not has_mailbox and not loses_store


def _needs_fence(snapshot: Snapshot, group: str) -> bool:
    """Return whether mere silence never lets another server take this server's group."""
    found, record = snapshot.specs.groups.get(group), snapshot.ownerships[group].record
    is_timed = bool(record.watchdog_s) or snapshot.me in snapshot.promises
    if found is None or (is_timed and group in snapshot.specs.expiries):
        return False
    return Proof.NONE.value not in found.spec.proofs


def _is_only_rechecked(snapshot: Snapshot, local: LocalGroup) -> bool:
    """Return whether the group had stopped before this agent started, which only checks again."""
    stored, release = snapshot.ownerships.get(local.group), snapshot.releases.get(local.group)
    if stored is None or stored.record.owner != snapshot.me:
        return local.unused
    return local.unused and release is not None and release.record.epoch >= stored.record.epoch


def why_no_reset(snapshot: Snapshot, group: str, local: LocalGroup) -> str:
    """Explain why this server must not be reset although the group cannot be stopped.

    Return "" if the server must be reset. Skipping the reset is safe only while the store shows
    this server as the group's owner, or while only a fence can take the group from it.
    """
    if is_instance(group):  # a primary that cannot be stopped also blocks its own group
        return "no other server waits for an instance"
    if "block" in local.stop_actions and (_is_owner(snapshot, group) or _stays(snapshot, group)):
        return "the final action of the resource is block"
    if is_cluster_stopped(snapshot) and (_is_owner(snapshot, group) or _stays(snapshot, group)):
        return "the cluster is stopped"
    if not (_is_owner(snapshot, group) or _may_outlast_the_session(snapshot, group)):
        return ""
    if (pause := pause_on(snapshot, snapshot.me)) is not None:
        return pause_words(pause)
    if claim := armed_claim(snapshot, group):
        return str(claim)
    if snapshot.ownerships[group].record.wanted is Wanted.OFFLINE:
        return "the group is not going to start on another server"
    if local.stuck_untried:
        return "the resources that cannot be stopped have never run"
    if resets_in_an_hour(snapshot, group, local.epoch) >= RESETS_AN_HOUR:
        return "a server was already reset for this group within the last hour"
    return needed_here(snapshot)


def _is_owner(snapshot: Snapshot, group: str) -> bool:
    stored = snapshot.ownerships.get(group)
    mine = stored is not None and stored.record.owner == snapshot.me
    is_fenced = proven_off(snapshot, snapshot.me, snapshot.boot_id)  # others may start the group
    return mine and session_proven(snapshot) and not is_overdue(snapshot) and not is_fenced


def _stays(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group stays here without a session, as while the agent restarts.

    It does if other servers hear this one, and can take the group only after a fence.
    """
    is_lost = is_isolated(snapshot) or proven_off(snapshot, snapshot.me, snapshot.boot_id)
    return group in own_groups(snapshot) and _needs_fence(snapshot, group) and not is_lost


def _may_outlast_the_session(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group may remain here during a restart of the agent or a store outage."""
    if not _stays(snapshot, group):
        return False
    if not is_overdue(snapshot):
        return True
    # After a restore, this server gets no session and no group starts until this one has stopped.
    is_awaited = group in left_from_before(snapshot)
    is_kept = snapshot.ownerships[group].record.on_store_loss != STOP
    return is_kept and not is_awaited and not _is_unheard(snapshot)


def _is_unheard(snapshot: Snapshot) -> bool:
    """Return whether too few servers hear this one to contradict a false report that it is off.

    That must last as long as for `is_isolated`, because a peer's first heartbeat after a short gap
    still reports this server as silent.
    """
    heard_at, limit_s = snapshot.majority_heard_at, snapshot.specs.timing.dead_man / 2
    is_stale = heard_at is not None and snapshot.now - heard_at > limit_s
    return is_stale and not snapshot.pair_standing.keeps


def _left_by_another_boot(snapshot: Snapshot, group: str) -> bool:
    """Return whether this server was given the group before its reboot, and started nothing since.

    Another reset would not help, so the group stays owned and blocked until it is observed stopped.
    """
    stored = snapshot.ownerships.get(group)
    mine = stored is not None and stored.record.owner == snapshot.me
    return mine and stored is not None and stored.record.boot_id != snapshot.boot_id


def _keep_in_doubt(snapshot: Snapshot) -> dict[str, LocalWant]:
    """Return desired states that keep groups running while the store's content is not trusted.

    The groups still stop if this server is isolated, or if the cluster has moved to another store.
    """
    left_alone = {Phase.OFFLINE, Phase.STOPPING}  # a stop at another epoch would start over
    if snapshot.pair_standing.fork:
        cause = Cause(FORKED)
    elif is_replaced(snapshot):
        cause = Cause(RESTORED)
    elif is_isolated(snapshot):
        cause = Cause("this server is isolated from the cluster")
    else:
        return {}
    return {
        group: LocalWant(Want.STOP, local.epoch, cause)
        for group, local in sorted(snapshot.local_groups.items())
        if local.phase not in left_alone
    }


def _want(snapshot: Snapshot, group: str, local: LocalGroup | None) -> LocalWant | None:
    stored = snapshot.ownerships.get(group)
    record = stored.record if stored else None
    floor = first_epoch(snapshot)
    if local is not None and local.epoch < floor and local.phase is not Phase.OFFLINE:
        return LocalWant(Want.STOP, floor, Cause(RESTORED))
    if record is not None and record.epoch < floor:
        return None  # the record predates the restore; the owner will be chosen again
    if record is None or record.owner != snapshot.me:
        if local is None or local.phase is Phase.OFFLINE:
            return None
        epoch = max(local.epoch, record.epoch if record else 0)
        return LocalWant(Want.STOP, epoch, Cause("this server does not own the group"))
    if local is None and _is_left_to_the_operator(snapshot, record):
        return None
    return _want_owned(snapshot, group, record, local)


def _is_left_to_the_operator(snapshot: Snapshot, record: Ownership) -> bool:
    """Return whether a released instance may have been started by hand in maintenance mode.

    A restarted agent must not repeat the stop, because that would end the operator's primary.
    """
    group, release = plain_name(record.group), snapshot.releases.get(record.group)
    is_released = release is not None and release.record.epoch >= record.epoch
    if not (is_released and is_instance(record.group) and has_one_primary(snapshot, group)):
        return False
    return bool(pause_of_group(snapshot, group)) or is_probed_primary(snapshot, group, snapshot.me)


def _want_owned(
    snapshot: Snapshot, group: str, record: Ownership, local: LocalGroup | None
) -> LocalWant:
    """Return the desired state of a group that this server owns.

    The result includes the group's history, such as which resources have started before.
    """
    proven = proven_digests(snapshot, record)
    want = _do_owned(snapshot, group, record, local)
    cleared = _cleared(snapshot).get(f"group/{plain_name(group)}", "")
    adopts = bool(record.adopting)
    return replace(want, proven=proven, partial=record.partial, cleared=cleared, adopts=adopts)


@memoized
def _cleared(snapshot: Snapshot) -> dict[str, str]:
    """Map each target of `clusterctl clear` to the id of its last completed clear operation."""
    done = (
        (stored.record.target, stored.record.id)
        for stored in snapshot.operations.values()
        if stored.record.kind is OperationKind.CLEAR and stored.record.phase is OperationPhase.DONE
    )
    return dict(sorted(done))


def _do_owned(
    snapshot: Snapshot, group: str, record: Ownership, local: LocalGroup | None
) -> LocalWant:
    epoch = record.epoch
    release = snapshot.releases.get(group)
    if release is not None and release.record.epoch >= epoch:
        return LocalWant(Want.STOP, epoch, Cause("released"))
    if record.boot_id != snapshot.boot_id:
        return LocalWant(Want.RELEASE, epoch, RESTARTED)
    if proven_off(snapshot, snapshot.me, snapshot.boot_id):
        return LocalWant(Want.STOP, epoch, Cause(_FENCED))
    paused = bool(pause_of_group(snapshot, group) or armed_claim(snapshot, group))
    dropped = snapshot.dropped_epochs.get(group, 0) >= epoch
    # After a failed adoption, the coordinator tells the owner to let go. A stop would be an outage.
    waits = paused or record.adopting
    if local is not None and local.epoch == epoch and local.failure and (dropped or not waits):
        return LocalWant(Want.RELEASE, epoch, Cause.failed(local.failure))
    # A frozen group serves nobody, and is thawed before a graceful stop; wait until D at most.
    frozen = group in snapshot.peers.frozen
    stop = _forced_stop(snapshot, group, record)
    if dropped or (record.releasing and not frozen):
        if stop is not None and local is not None and local.lacks_type:
            return stop  # its release has stopped nothing
        cause, to = record.because.or_else("released"), record.migrates_to
        return LocalWant(Want.RELEASE, epoch, cause, migrate_to=to)
    return stop or LocalWant(
        Want.RUN, epoch, record.because, record.stopped_resources, paused=paused
    )


def _forced_stop(snapshot: Snapshot, group: str, record: Ownership) -> LocalWant | None:
    """Return the order to stop a group because this server is cut off; None if it may run."""
    is_held = record.on_store_loss != STOP and snapshot.now < snapshot.peers.stretched_until
    is_kept = is_held and not may_be_taken_alive(snapshot.specs, snapshot.me, group)
    if is_isolated(snapshot) and not is_kept:
        return LocalWant(Want.STOP, record.epoch, Cause("this server is isolated from the cluster"))
    frozen = group in snapshot.peers.frozen
    if record.on_store_loss == STOP and is_unproven(snapshot) and not frozen:
        lost = Cause("the store is unreachable, and the group must not run without it")
        return LocalWant(Want.STOP, record.epoch, lost)
    return None


def _release(
    snapshot: Snapshot, keys: Keys, group: str, want: LocalWant, local: LocalGroup | None
) -> Write | None:
    """Return the write that releases the group, or None if it cannot be released yet.

    The group can be released once all its resources are observed stopped, and this server has saved
    on disk that it abandons the epoch. A live-migrated group is transferred to its target server
    instead. If a mirror's last writes may exist only here, the mirror's record is written first.
    """
    stopped = local is not None and local.phase is Phase.OFFLINE and local.epoch == want.epoch
    dropped = snapshot.dropped_epochs.get(group, 0) >= want.epoch
    if want.want is not Want.RELEASE or not stopped or not dropped:
        return None
    ownership = snapshot.ownerships[group]
    if (first := keep_tail(snapshot, keys, ownership)) is not None:
        return first
    stored = snapshot.releases.get(group)
    record = Release(
        group=group,
        epoch=want.epoch,
        server=snapshot.me,
        boot_id=snapshot.boot_id,
        **want.cause.fields(),
        spec=local.spec if local is not None else "",
        left=local.left if local is not None else (),
        everywhere=local is not None and local.fails_everywhere,
        resource=local.unstartable if local is not None else None,
        idle_since=idle_since(snapshot, ownership.record, local) if local is not None else None,
    )
    arrived = local is not None and local.migrated_to and local.migrated_to == want.migrate_to
    if arrived and (given := hand_over(snapshot, keys, record)) is not None:
        return given
    reason = Reason.of("group_released", group=group, epoch=want.epoch, reason=want.cause.text)
    return Write(
        key=keys.release(group),
        record=record,
        expected=stored.mod_revision if stored else 0,
        reason=reason,
        depends=((keys.group(group), ownership.mod_revision), *tail_depends(snapshot, keys, group)),
    )
