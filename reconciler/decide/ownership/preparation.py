"""Predicts which groups will come to this server next, so that it can get ready.

A prediction is no right: nothing is activated for it. A wrong one costs a few milliseconds, here or
at the start.
"""

from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.records import Ownership, Wanted
from reconciler.decide.snapshot import Snapshot

MOST_CANDIDATES = 600
"""Bounds the work of one prediction. Groups are granted by name, so the later ones have time."""


def groups_to_prepare(snapshot: Snapshot) -> dict[str, str]:
    """Map each group that this server will probably get next to the stage of its owner: `doubted`,
    `releasing` or `released`. What could not be prepared at one stage may work at the next."""
    found, weighed = {}, 0
    for group, stored in sorted(snapshot.ownerships.items()):
        stage = _stage(snapshot, group, stored.record)
        if stage is None:
            continue
        if likely_taker(snapshot, group, stored.record) == snapshot.me:
            found[group] = stage
        weighed += len(snapshot.specs.servers_of(group))
        if weighed >= MOST_CANDIDATES:
            break
    return found


def _stage(snapshot: Snapshot, group: str, record: Ownership) -> str | None:
    if record.owner in (None, snapshot.me) or record.wanted is Wanted.OFFLINE:
        return None
    release = snapshot.releases.get(group)
    if release is not None and release.record.epoch == record.epoch:
        return "released"
    if record.releasing:
        return "releasing"
    peer = snapshot.peers.peers.get(record.owner or "")
    return "doubted" if peer is not None and (peer.suspect or peer.silent) else None


def likely_taker(snapshot: Snapshot, group: str, record: Ownership) -> str | None:
    """Return the server that `plan` will choose, as far as that can be known before the proof."""
    if group not in snapshot.specs.groups:
        return None
    operation = snapshot.operations.get(record.operation) if record.operation else None
    verdict = snapshot.verdicts.get(group)
    placing = Placing(
        failures=verdict.record.failures if verdict else (),
        previous=record.owner,
        by_operator=operation is not None,
        failover=True,
    )
    found = candidates(snapshot, group, placing)
    destination = operation.record.to if operation else None
    elsewhere = tuple(candidate for candidate in found if candidate.server != record.owner)
    chosen = choose(found, destination) if destination else choose(elsewhere)
    return chosen.server if chosen else None
