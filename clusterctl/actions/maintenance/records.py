"""Reads, changes and watches the store records of pauses, updates, reboots and shutdowns."""

import asyncio
import secrets
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, TypeVar

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import KINDS
from clusterctl.text.notes import note
from clusterctl.views.cluster_state import (
    ClusterState,
    follow,
    parse_kinds,
    read_cluster_state,
)
from clusterctl.views.maintenance import older_agents
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Record
from reconciler.decide.snapshot import Snapshot, Specs, StoreMember
from reconciler.ports.store import Put, Transaction, Unchanged
from reconciler.repository import StoredSet

if TYPE_CHECKING:
    from specs.loading.load import TypeCatalogue

_R = TypeVar("_R", bound=Record)
TRIES = 20
MAX_REASON_LENGTH = 500
MAX_DURATION_S = 30 * 86400.0
AGENTS = "on each server: systemctl status clusterctl-agent"


def require_new_agents(records: StoredRecords, what: str) -> None:
    """Raise `Failure` (5) if a connected agent is too old and would ignore the request."""
    if older := older_agents(records):
        text = f"refused: the agent on {', '.join(older)} is too old for {what}; upgrade it first"
        raise Failure(text, ExitCode.REFUSED, "clusterctl agent status")


async def change(
    connection: Connection,
    key: str,
    model: type[_R],
    changed: Callable[[_R | None], _R],
    more: Sequence[Put] = (),
) -> _R:
    """Apply `changed` to the stored record, store the result, and return it.

    The writes in `more` are made in the same transaction. An unreadable record is treated as
    absent, so that an operator can replace it.
    """
    timeout_s = connection.settings.timeout_s
    for _ in range(TRIES):
        found, old = await connection.store.get(key, timeout_s=timeout_s), None
        with suppress(ValidationError):
            old = model.from_bytes(found.value) if found else None
        new = changed(old).model_copy(update={"nonce": secrets.token_hex(8)})
        compares = (Unchanged(key, found.mod_revision if found else 0),)
        transaction = Transaction(compares, (Put(key, new.to_bytes()), *more), guard=key)
        if (await connection.store.commit(transaction, timeout_s=timeout_s)).succeeded:
            return new
    raise Failure(f"conflict: {key} keeps changing", ExitCode.CONFLICT, "try again")


def tell_outage(_reason: str) -> None:
    """Print a short note that the store is unreachable, which is expected during maintenance."""
    note("  reconnecting to the store")


async def until(
    connection: Connection, holds: Callable[[ClusterState], bool], timeout_s: float
) -> ClusterState:
    """Return the cluster state once the condition holds, or the latest state on timeout."""
    with suppress(TimeoutError):
        async with (
            aclosing(follow(connection, on_silence=tell_outage)) as states,
            asyncio.timeout(timeout_s),
        ):
            async for cluster in states:
                if holds(cluster):
                    return cluster
    return await read_cluster_state(connection)


def effective(types: "TypeCatalogue", stored: StoredSet) -> Specs:
    """Parse the stored specs into the form that the agents' decision rules use."""
    specs = specs_of(parse_kinds(stored, KINDS, types), stored.revision)
    if specs is None:
        raise Failure("no specs have been applied yet", ExitCode.REFUSED, "clusterctl apply --help")
    return specs


async def snapshot_of(connection: Connection, specs: Specs, records: StoredRecords) -> Snapshot:
    """Approximate the coordinator's snapshot. Raises `Failure` (5) if no agent is running."""
    from clusterctl.forecast.preview import coordinators_view  # slow to import

    snapshot = coordinators_view(records, specs, connection.clock.wall())
    if snapshot is None:
        raise Failure("refused: no agent is running", ExitCode.REFUSED, AGENTS)
    members = tuple(
        StoreMember(member.server, snapshot.now if member.reachable else None)
        for member in await connection.store.members()
    )
    return replace(snapshot, store_members=members)
