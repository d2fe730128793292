"""Requests operations on groups in the name of the person who ordered the maintenance."""

import hashlib
from typing import Any

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Operation, OperationKind, Requester
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.ulid import RANDOM_BYTES, ulid

AT_ONCE = 8
"""The maximum number of groups or servers per step, because transactions are limited in size."""


def request(snapshot: Snapshot, keys: Keys, kind: OperationKind, group: str, **more: Any) -> Write:
    """Return the write that requests an operation on a group.

    `more` holds further fields of the operation, such as `to`.
    """
    digest = hashlib.sha256(f"{kind} {group} {snapshot.revision}".encode()).digest()
    operation = Operation(
        id=ulid(snapshot.wall, digest[:RANDOM_BYTES]),
        kind=kind,
        target=f"group/{group}",
        requester=Requester.PERSON,
        created_wall=snapshot.wall,
        **more,
    )
    return Write(keys.operation(operation.id), operation, 0)


def requested_groups(snapshot: Snapshot) -> set[str]:
    """Return the groups that are the target of a pending or running operation."""
    targets = (s.record.target for s in snapshot.operations.values() if s.record.is_open)
    return {target.removeprefix("group/") for target in targets if target.startswith("group/")}
