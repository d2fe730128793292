"""Predicts which server of a pair takes the spare vote, and when.

This summarises `decide.pair` instead of running it: tickets and the return of a server are left
out. The fence levels, delays and pauses are those that the agents would remember.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from clusterctl.forecast.scenario import FENCE, History, network_of
from clusterctl.forecast.wiring import Wiring
from clusterctl.views.stored import StoredRecords
from reconciler.decide.actions import Advice
from reconciler.decide.fencing.drills import device_digest
from reconciler.decide.fencing.levels import levels_in_force
from reconciler.decide.fencing.plan import power_off_s
from reconciler.decide.keys import Keys
from reconciler.decide.pair.from_store import orders_of, records_of
from reconciler.decide.pair.shot import not_current_advice
from reconciler.decide.records import Drill, FenceIntent, FenceOutcome, FenceRecord
from reconciler.decide.records.pair import Spare, Vote
from reconciler.decide.servers.spare_vote import spare_can_replace
from reconciler.decide.snapshot import Snapshot, Specs
from specs.rules.proof_rules import TIME_PROOFS

WAKE_S = 0.6
"""The typical time from a proof until the store accepts writes again."""


@dataclass(frozen=True, slots=True)
class Take:
    """`server` has the vote `after_s` after the quorum was lost. Without `fence`, by a yield."""

    server: str
    after_s: float
    fence: FenceRecord | None = None


def as_protected_pair(specs: Specs, records: StoredRecords) -> StoredRecords:
    """Add the records of an armed and drilled pair, if these specs allow one."""
    fencing = {name: one.spec.fencing for name, one in specs.servers.items() if one.spec.fencing}
    by_time = any(set(group.spec.proofs) & set(TIME_PROOFS) for group in specs.groups.values())
    if not len(specs.servers) == len(fencing) == 2 or by_time:
        return records
    boots = {name: records.sessions[name].boot_id for name in fencing}
    votes = {
        n: Vote(server=n, boot_id=boot, member="spare", armed=True) for n, boot in boots.items()
    }
    drills = {
        name: Drill(
            server=name,
            operation="",
            boot_id="",
            passed=True,
            proven=tuple(map(device_digest, one.levels)),
        )
        for name, one in fencing.items()
    }
    spare = Spare(member="spare", servers=tuple(sorted(fencing)))
    return replace(records, spare=spare, pair=votes, drills=drills)


def next_take(
    snapshots: Mapping[str, Snapshot], wiring: Wiring, history: History
) -> Take | Advice | None:
    """Return the first take by a running server, or why none happens although one is needed."""
    found = [_take_by(one, wiring, history) for one in snapshots.values()]
    takes = [one for one in found if isinstance(one, Take)]
    return min(takes, key=lambda take: take.after_s, default=next(filter(None, found), None))


def _take_by(snapshot: Snapshot, wiring: Wiring, history: History) -> Take | Advice | None:
    me, timing = snapshot.me, snapshot.specs.timing
    records = records_of(snapshot, Keys(snapshot.specs.cluster.metadata.name))
    if records is None or not records.member:
        return None
    peer = records.peer
    is_armed = wiring.holder is None and spare_can_replace(snapshot, peer)
    if wiring.has_quorum:
        return Take(me, 0.0) if is_armed and records.peer_must_yield else None
    if (own := records.own) is not None and own.record.armed and own.record.spare_problem:
        text = f"{me} cannot start the spare member: {own.record.spare_problem}; start {peer}"
        return Advice(text, "clusterctl doctor")
    if not is_armed:
        return not_current_advice(me, peer)
    orders = orders_of(snapshot, records)
    is_second = (-orders.groups, me) > (-orders.peer_groups, peer)
    after_s = orders.fence_delay_s * (is_second + 2 * _is_cut_off(me, wiring)) + WAKE_S
    if (me, peer) in wiring.hearing:
        return Take(me, timing.stale_after + after_s)
    if orders.spared:
        return Advice(f"{peer} is not fenced in maintenance mode", f"clusterctl fence {peer}")
    text = f"no fence device of {peer} has passed a drill, so none is used automatically"
    advice = Advice(text, f"clusterctl fence {peer}")
    after_s += timing.stall_tolerance
    for level in orders.levels:
        intent = FenceIntent(
            victim=peer,
            covers=orders.covers,
            executor=me,
            executor_incarnation="",
            level=level,
            attempt=1,
            valid_for_s=0.0,
            requested_by=me,
            reason="",
        )
        if not (why := wiring.why_no_fence(intent)):
            off = FenceOutcome.CONFIRMED_OFF
            proof = FenceRecord(server=peer, covers=orders.covers, outcome=off, executor=me)
            return Take(me, after_s + history.get((FENCE, peer), 0.0), proof)
        after_s += power_off_s(levels_in_force(snapshot.specs, peer)[level])
        advice = Advice(f"fencing {peer} failed: {why}", f"clusterctl fence confirm {peer}")
    return advice


def _is_cut_off(server: str, wiring: Wiring) -> bool:
    """Return whether the server reaches none of the tie-breaker targets."""
    pair = wiring.specs.cluster.spec.pair
    hosts = [
        urlsplit(t).hostname or "" if "://" in t else t for t in (pair.targets if pair else ())
    ]
    own = wiring.specs.servers[server].spec.addresses
    is_isolated = all((server, network) in wiring.cuts for network in own)
    return bool(hosts) and (
        is_isolated or all((server, network_of(wiring.specs, h)) in wiring.cuts for h in hosts)
    )
