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
        return _proof_by_fence(snapshot, record.owner, record.boot_id)
    return Proof.EXPIRED if is_expired(snapshot, record) else None


def proof_of_last_owner(snapshot: Snapshot, record: Ownership) -> Proof:
    """Return the proof with which a group without an owner starts.

    If it was left stopped without a proof, its last owner may have been fenced since.
    """
    last = record.previous_owner
    if record.proof is Proof.NONE and last and proven_off(snapshot, last, record.boot_id):
        return _proof_by_fence(snapshot, last, record.boot_id)
    return record.proof


def _proof_by_fence(snapshot: Snapshot, server: str, boot_id: str) -> Proof:
    outcome = snapshot.fences[server].record.proof_for(boot_id)
    return Proof.CONFIRMED if outcome is FenceOutcome.CONFIRMED_BY_PERSON else Proof.FENCED


def is_accepted(spec: GroupSpec, proof: Proof) -> bool:
    """Return whether the group accepts this kind of proof that its owner has stopped.

    `proof` must come from `proof_of_stop`. That function returns `expired` only for groups that
    accept it, which may include groups that do not list it.
    """
    return proof is Proof.EXPIRED or proof.value in spec.proofs
