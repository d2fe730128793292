"""Reads and writes spec/keys: which CAs and heartbeat keys all servers should use.

The record contains no secret, and only the administrator can write it. On each server, `upkeep`
updates the local keys to match the record.
"""

import secrets
from enum import StrEnum
from typing import Any

from clusterctl.host.layout import BootstrapError
from reconciler.decide.keys import Keys
from reconciler.decide.records import Record
from reconciler.ports.store import Put, Store, Transaction, Unchanged


class Stage(StrEnum):
    """The stages of a CA rotation, in order."""

    TRUST = "trust"  # both CAs are trusted, the old one signs
    SIGN = "sign"  # both CAs are trusted, the new one signs
    DROP = "drop"  # only the new CA is trusted
    HEARTBEATS = "heartbeats"  # the heartbeat key is replaced
    DONE = "done"


class KeyPlan(Record):
    """The record spec/keys. If a field is empty, each server keeps its current keys.

    `authorities` is the content of ca.crt, with the signing CA first. `heartbeats` lists the public
    names of the heartbeat keys. `retired` lists the heartbeat keys that the current rotation must
    replace. `departures` lists the records of removed servers that the rotation deletes when it
    finishes; see `departed`.
    """

    store_id: str = ""
    stage: Stage = Stage.DONE
    authorities: str = ""
    heartbeats: tuple[str, ...] = ()
    retired: tuple[str, ...] = ()
    departures: tuple[str, ...] = ()


async def read(store: Store, keys: Keys) -> tuple[KeyPlan, int]:
    """Return the plan and its revision. Raises `StoreError`.

    A plan that came from a backup is ignored: it may name keys that were replaced since.
    """
    found = await store.get(keys.key_plan)
    if found is None:
        return KeyPlan(), 0
    try:
        plan = KeyPlan.from_bytes(found.value)
    except ValueError as error:
        raise BootstrapError(f"{keys.key_plan} cannot be read: upgrade this server") from error
    return plan if plan.store_id == store.store_id else KeyPlan(), found.mod_revision


async def write(store: Store, keys: Keys, known: tuple[KeyPlan, int], **changes: Any) -> None:
    """Store a changed key plan. Raises `BootstrapError` if it was modified since `read`."""
    plan, revision = known
    changes |= {"store_id": store.store_id, "nonce": secrets.token_hex(8)}
    put = Put(keys.key_plan, plan.model_copy(update=changes).to_bytes())
    result = await store.commit(
        Transaction((Unchanged(keys.key_plan, revision),), (put,), guard=keys.key_plan)
    )
    if not result.succeeded:
        raise BootstrapError("another server is rotating keys at the same time; try again")
