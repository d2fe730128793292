"""Tells whether load balancers should send a group's clients to this server.

Invariant: two servers never report "serving" for the same group at the same time. A server reports
it only while it holds the permit to run the group, which expires before another server gets one, or
while only a release or a fence can take the group away. If a fence falsely reports success, the
invariant is broken for as long as the group itself runs twice.
"""

from reconciler.decide.local.rights import may_activate
from reconciler.decide.records import Phase, Proof
from reconciler.decide.roles.instances import last_failure
from reconciler.decide.servers.expiry import STOP
from reconciler.decide.servers.membership import (
    hears_majority,
    named_in_slot,
    proven_off,
    reachable_peers,
)
from reconciler.decide.snapshot import Snapshot
from specs.instances import instance_name

AGENT_RESTART_S = 30.0


def why_not_serving(snapshot: Snapshot, group: str) -> str | None:
    """Explain why load balancers must not send the group's clients here; None if they should."""
    local = snapshot.local_groups.get(group)
    if local is None or local.phase is not Phase.ONLINE:
        return f"the group is {local.phase if local else Phase.OFFLINE} on this server"
    own = snapshot.local_groups.get(instance_name(group, snapshot.me))
    is_up = own is not None and own.phase is Phase.ONLINE
    if not is_up and group in snapshot.specs.cloned and last_failure(snapshot, group, snapshot.me):
        return "the group's instance has failed on this server"
    refused = may_activate(snapshot, group, local.epoch)
    return None if refused is None or _is_kept(snapshot, group, local.epoch) else refused


def valid_without_agent(snapshot: Snapshot, group: str) -> float | None:
    """Return until when load balancers may be told "serving" if this server's agent exits now.

    Return None if it must stop reporting that at once. Without an agent, the group can move only at
    the dead-man deadline or after a fence, and a fence also ends the reporting process. A restarted
    agent saves on disk that it abandons the epoch before it releases the group.
    """
    if why_not_serving(snapshot, group) is not None:
        return None
    if Proof.NONE.value in snapshot.specs.groups[group].spec.proofs:
        return None
    if snapshot.ownerships[group].record.on_store_loss == STOP:
        return snapshot.proof_at + snapshot.specs.timing.dead_man
    return max(snapshot.now + AGENT_RESTART_S, snapshot.peers.stretched_until)


def is_being_adopted(snapshot: Snapshot, group: str) -> bool:
    """Return whether load balancers should still be told "serving" just after an agent restart.

    The previous agent's report is kept while the new agent has found nothing that contradicts it.
    """
    local, stored = snapshot.local_groups.get(group), snapshot.ownerships.get(group)
    if local is None or local.phase not in (Phase.STARTING, Phase.ONLINE):
        return False
    is_mine = stored is None or (stored.record.owner, stored.record.epoch) == (
        snapshot.me,
        local.epoch,
    )
    is_ended = group in snapshot.peers.frozen or proven_off(snapshot, snapshot.me, snapshot.boot_id)
    return is_mine and not is_ended


def _is_kept(snapshot: Snapshot, group: str, epoch: int) -> bool:
    """Return whether the group keeps running without the store, under `onStoreLoss: keep`.

    This keeps a store outage from becoming a service outage. It requires that a majority receives
    this server's heartbeats, because they disprove any report that this server is off.
    """
    stored, peers, me = snapshot.ownerships.get(group), snapshot.peers, snapshot.me
    if stored is None or Proof.NONE.value in snapshot.specs.groups[group].spec.proofs:
        return False
    record = stored.record
    hearing = sum(me not in peer.sees_silent for peer in reachable_peers(snapshot).values())
    return (
        (record.owner, record.boot_id, record.epoch) == (me, snapshot.boot_id, epoch)
        and record.on_store_loss != STOP
        and not record.releasing
        and snapshot.dropped_epochs.get(group, 0) < epoch
        and peers.pulse_alive
        and not (peers.paused or peers.condemned or group in peers.frozen)
        and not _may_have_missed_a_fence(snapshot)
        and hears_majority(snapshot)
        and ((hearing + 1) * 2 > len(snapshot.specs.servers) or snapshot.pair_standing.keeps)
    )


def _may_have_missed_a_fence(snapshot: Snapshot) -> bool:
    """Return whether this server is fenced, or stalled long enough for others to fence it."""
    if named_in_slot(snapshot, snapshot.me) or proven_off(snapshot, snapshot.me, snapshot.boot_id):
        return True
    if snapshot.proof_at > snapshot.stood_still_at:
        return False
    return any(peer.store != "no-quorum" for peer in reachable_peers(snapshot).values())
