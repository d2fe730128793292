"""Implements `store restored`, which lets the cluster use a store restored from a backup.

The command starts a new generation of ownership epochs. Afterwards no group starts until each
server is proven to run nothing from before the restore; see `reconciler.decide.servers.store_life`.
Used by commands/store.py.
"""

import asyncio
import secrets
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from clusterctl.actions.operations import who
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.watches import close
from clusterctl.views.cluster_state import read_run
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import StoreLife
from reconciler.decide.servers.store_life import LAST_GENERATION
from reconciler.ports.store import Delete, Put, Transaction, Unchanged

ASK_EVERY_S = 0.3
STALE_PREFIXES = (
    "operations/",
    "preparations/",
    "surveys/",
    "challenges/",
    "answers/",
    "departures/",
)


@dataclass(frozen=True, slots=True)
class Servers:
    """The servers that may still be running groups from before a restore.

    `specified` lists the servers in the specs. `others` lists servers that are not in the specs,
    but have joined or own a group.
    """

    specified: tuple[str, ...]
    others: tuple[str, ...]
    generations: dict[str, int]

    @property
    def silent(self) -> tuple[str, ...]:
        return tuple(name for name in self.specified if name not in self.generations)


async def find_servers(connection: Connection, records: StoredRecords) -> Servers:
    """Return all servers that may be running groups, and the store generation that each reports."""
    objects = (await connection.repository.read()).objects
    specified = sorted(name.split("/", 1)[1] for name in objects if name.startswith("Server/"))
    prefix = connection.keys.token("server-")
    joined = {item.key.removeprefix(prefix) for item in (await connection.store.list(prefix)).items}
    owners = {own.owner for own in records.groups.values() if own.owner}
    here = connection.store.store_id
    generations = {
        name: status.store_generation
        for name, status in records.server_status.items()
        if status.store_id == here
    }
    return Servers(tuple(specified), tuple(sorted((joined | owners) - set(specified))), generations)


async def wait_for_servers(
    connection: Connection, without: Collection[str], timeout_s: float
) -> tuple[StoredRecords, Servers]:
    """Wait until all servers except `without` report their last store generation, or time out."""
    deadline = asyncio.get_running_loop().time() + timeout_s
    while True:
        records = await read_run(connection)
        servers = await find_servers(connection, records)
        over = asyncio.get_running_loop().time() > deadline
        if over or not set(servers.silent) - set(without):
            return records, servers
        await asyncio.sleep(ASK_EVERY_S)


def require_doubt(connection: Connection, life: StoreLife | None) -> None:
    """Raise `Failure` (exit 5) unless the store was restored since the last `store restored`."""
    if life is None or life.store_id != connection.store.store_id:
        return
    raise Failure(
        "refused: this store was not restored since the last `store restored`. Only `clusterctl "
        "backup restore` restores a store and gives it a new identity",
        ExitCode.REFUSED,
        "clusterctl status",
    )


def next_life(
    connection: Connection,
    records: StoredRecords,
    servers: Servers,
    without: Sequence[str],
    off: Sequence[str],
) -> StoreLife:
    """Return the record that starts the store's next generation.

    Raises `Failure` if a server is missing that the operator did not name.
    """
    unasked = [name for name in servers.silent if name not in without]
    if unasked:
        names = " ".join(f"--without {name}" for name in (*without, *unasked))
        raise Failure(
            f"no report from {', '.join(unasked)}, which may have newer state than this store",
            ExitCode.REFUSED,
            f"start their agents, or: clusterctl store restored {names}",
        )
    known = [name for name in off if name in servers.specified]
    if known:
        raise Failure(
            f"{known[0]} is in the specs, so --off does not apply: its fence device must prove "
            "that it is off, or an operator must confirm that afterwards",
            ExitCode.USAGE,
            f"clusterctl fence confirm {known[0]}",
        )
    unsworn = [name for name in servers.others if name not in off]
    if unsworn:
        names = " ".join(f"--off {name}" for name in servers.others)
        raise Failure(
            f"{', '.join(unsworn)} joined the cluster but is not in the specs, so no server can "
            "monitor or fence it",
            ExitCode.REFUSED,
            f"power that server off, then: clusterctl store restored {names}",
        )
    before = records.store_life.generation if records.store_life else 0
    generation = max([before, *servers.generations.values()]) + 1
    if generation > LAST_GENERATION:
        raise Failure("the store was restored too often: create a new cluster", ExitCode.FAILED)
    return StoreLife(
        nonce=secrets.token_hex(8),
        store_id=connection.store.store_id,
        generation=generation,
        doubted=servers.specified,
        who=who(),
        restored_wall=connection.clock.wall(),
    )


async def confirm_restore(connection: Connection, life: StoreLife) -> None:
    """Store the new generation, and delete pre-restore requests. Raises `Failure` (4)."""
    keys, store = connection.keys, connection.store
    found = await store.get(keys.store_life)
    stale = [Delete(keys.run + part, prefix=True) for part in STALE_PREFIXES]
    transaction = Transaction(
        (Unchanged(keys.store_life, found.mod_revision if found else 0),),
        (Put(keys.store_life, life.to_bytes()), Delete(keys.fence_slot), *stale),
        guard=keys.store_life,
    )
    result = await store.commit(transaction, timeout_s=connection.settings.timeout_s)
    if not result.succeeded:
        raise Failure("another `store restored` ran at the same moment", ExitCode.CONFLICT)


async def until_proven(connection: Connection, timeout_s: float) -> tuple[str, ...]:
    """Wait until every server is proven to run nothing from before the restore.

    Return the servers that still lack this proof at the timeout.
    """
    left: tuple[str, ...] = ()
    batches = connection.store.watch(connection.keys.store_life)
    try:
        async with asyncio.timeout(timeout_s):
            async for batch in batches:
                for _, item in batch.changes:
                    left = StoreLife.from_bytes(item.value).doubted if item else left
                    if item is not None and not left:
                        return ()
    except TimeoutError:
        return left
    finally:
        await close(batches)
    return left
