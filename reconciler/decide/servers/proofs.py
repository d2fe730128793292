"""Finds the proof, such as a fence or a release, that a server no longer runs its group.

Invariant: silence, a timeout without a watchdog, and a failed fence are not proofs.
"""

from reconciler.decide.records import (
    FenceOutcome,
    Ownership,
    Proof,
)
from reconciler.decide.servers.expiry import is_expired
from reconciler.decide.servers.membership import (
    proven_off,
)
from reconciler.decide.snapshot import Snapshot
from specs.group import GroupSpec


def proof_of_stop(snapshot: Snapshot, record: Ownership) -> Proof | None:
    """Return the proof that this record's owner has stopped the group; None if there is none."""
    if record.owner is None:
        return record.proof
    release = snapshot.releases.get(record.group)
    if (
        release is not None
        and release.record.epoch == record.epoch
        and release.record.server == record.owner
    ):
        return Proof.RELEASED
    if proven_off(snapshot, record.owner, record.boot_id):
        outcome = snapshot.fences[record.owner].record.proof_for(record.boot_id)
        person = outcome is FenceOutcome.CONFIRMED_BY_PERSON
        return Proof.CONFIRMED if person else Proof.FENCED
    return Proof.EXPIRED if is_expired(snapshot, record) else None


def is_accepted(spec: GroupSpec, proof: Proof) -> bool:
    """Return whether the group accepts this kind of proof that its owner has stopped.

    `proof` must come from `proof_of_stop`. That function returns `expired` only for groups that
    accept it, which may include groups that do not list it.
    """
    return proof is Proof.EXPIRED or proof.value in spec.proofs
