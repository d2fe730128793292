"""Derives from a snapshot what the pair's protocol needs, and the write of its record."""

from reconciler.decide.actions import Reason, Write
from reconciler.decide.fencing.drills import drilled_levels
from reconciler.decide.fencing.execution import still_proven, victim_addresses
from reconciler.decide.fencing.identities import known
from reconciler.decide.keys import Keys
from reconciler.decide.pair.files import Holder, Orders
from reconciler.decide.pair.view import Records
from reconciler.decide.records import FenceOutcome, FenceRecord
from reconciler.decide.records.pair import Vote
from reconciler.decide.servers.cluster_stop import is_cluster_stopped
from reconciler.decide.servers.drain import in_procedure, is_leaving, own_groups_on
from reconciler.decide.servers.membership import boots_of, proven_off, slot_open, unreadable
from reconciler.decide.servers.pause import is_spared, pause_of
from reconciler.decide.servers.spare_vote import must_yield, partner
from reconciler.decide.snapshot import Snapshot, Specs
from specs.cluster import Cluster
from specs.server import Server

MIN_FENCE_DELAY_S = 1.0


def records_of(snapshot: Snapshot, keys: Keys) -> Records | None:
    """Return what the store says about the pair; None if this version cannot read that."""
    me, peer = snapshot.me, partner(snapshot, snapshot.me)
    if unreadable(snapshot, keys.spare, keys.vote(me)) is not None:
        return None
    if peer is None or snapshot.spare is None:
        return Records(own=snapshot.pair.get(me))
    going = {name: must_yield(snapshot, name) for name in (me, peer)}
    in_maintenance = pause_of(snapshot) or any(in_procedure(snapshot, name) for name in going)
    in_maintenance = in_maintenance or is_cluster_stopped(snapshot)
    fence = snapshot.fence_slot if slot_open(snapshot) else None
    return Records(
        member=snapshot.spare.record.member,
        peer=peer,
        own=snapshot.pair.get(me),
        other=snapshot.pair.get(peer),
        must_yield=going[me],
        peer_must_yield=going[peer],
        busy=bool(in_maintenance) or slot_open(snapshot) or any(going.values()),
        executor=fence.record.executor if fence else "",
    )


def orders_of(snapshot: Snapshot, records: Records) -> Orders:
    """Return what this server must remember to fence its peer without the store."""
    specs, me, peer = snapshot.specs, snapshot.me, records.peer
    fencing = specs.servers[peer].spec.fencing if peer in specs.servers else None
    covers = boots_of(snapshot, peer)
    return Orders(
        member=records.member,
        cluster=specs.cluster.to_json(),
        servers=tuple(
            specs.servers[name].to_json() for name in (me, peer) if name in specs.servers
        ),
        known=known(snapshot, peer, covers),
        levels=drilled_levels(snapshot, peer),
        covers=covers,
        addresses=victim_addresses(snapshot, peer),
        power_on=fencing is not None and fencing.after_fence == "on",
        spared=is_spared(snapshot, peer),
        stopped=is_cluster_stopped(snapshot) or None,
        leaving=is_leaving(snapshot, me),
        groups=len(own_groups_on(snapshot, me)),
        peer_groups=len(own_groups_on(snapshot, peer)),
        fence_delay_s=fence_delay_s(snapshot),
    )


def fence_delay_s(snapshot: Snapshot) -> float:
    """Return `pair.fenceDelay`; by default twice the slowest drilled power-off, at least 1 s."""
    if (pair := snapshot.specs.cluster.spec.pair) and pair.fence_delay is not None:
        return pair.fence_delay
    drilled_s = (stored.record.power_off_ms / 1000 for stored in snapshot.drills.values())
    return max(MIN_FENCE_DELAY_S, 2 * max(drilled_s, default=0.0))


def specs_in(orders: Orders) -> Specs:
    """Return the Cluster and the Servers that were saved. Raises `ValueError`."""
    servers = (Server.model_validate(each) for each in orders.servers)
    return Specs(0, Cluster.model_validate(orders.cluster), {s.metadata.name: s for s in servers})


def record_writes(
    snapshot: Snapshot, keys: Keys, vote: Vote, holder: Holder | None, *, always: bool = False
) -> tuple[Write, ...]:
    """Return the writes, for one transaction, that store this server's record and a new proof."""
    stored = snapshot.pair.get(snapshot.me)
    if snapshot.spare is None:
        return ()
    if not always and stored and stored.record.model_copy(update={"nonce": ""}) == vote:
        return ()
    depends = ((keys.spare, snapshot.spare.mod_revision),)
    own = Write(keys.vote(snapshot.me), vote, stored.mod_revision if stored else 0, None, depends)
    is_new = holder is not None and (stored is None or stored.record.holds != holder.id)
    return (own, *_proof(snapshot, keys, holder.fence)) if holder and is_new else (own,)


def _proof(snapshot: Snapshot, keys: Keys, fence: FenceRecord | None) -> tuple[Write, ...]:
    if fence is None or all(proven_off(snapshot, fence.server, boot) for boot in fence.covers):
        return ()
    server, stored = fence.server, snapshot.fences.get(fence.server)
    if unreadable(snapshot, keys.fence(server)) is not None:
        return ()
    record = fence.model_copy(update={"earlier": still_proven(snapshot, server, fence.covers)})
    reason = Reason.of(
        "fence_confirmed",
        server=server,
        executor=fence.executor,
        outcome=fence.outcome.value,
        detail=fence.detail,
        attempt=fence.attempt,
        duration_ms=round(fence.duration_ms, 1),
    )
    is_device = fence.outcome is FenceOutcome.CONFIRMED_OFF
    expected = stored.mod_revision if stored else 0
    return (Write(keys.fence(server), record, expected, reason if is_device else None),)
