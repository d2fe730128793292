"""Tracks removed servers that still hold keys, until a rotation has replaced those keys.

A rotation deletes only the records that existed when it began, because a server that leaves during
the rotation may have the new keys too.
"""

import secrets
from collections.abc import Collection, Iterable

from reconciler.decide.keys import Keys
from reconciler.decide.records import Record
from reconciler.ports.store import Delete, KeyValue, Put, Store, Transaction, Unchanged


def record(keys: Keys, server: str) -> Put:
    """Return the write that records a server's departure at spec/departed/<server>.

    A random nonce distinguishes repeated departures of the same server.
    """
    return Put(keys.departed(server), Record(nonce=secrets.token_hex(8)).to_bytes())


async def note(store: Store, keys: Keys, servers: Iterable[str]) -> None:
    await store.commit(Transaction((), tuple(record(keys, name) for name in servers)))


async def read(store: Store, keys: Keys) -> dict[str, KeyValue]:
    prefix = keys.departed("")
    return {item.key.removeprefix(prefix): item for item in (await store.list(prefix)).items}


async def marks(store: Store, keys: Keys) -> tuple[str, ...]:
    """Return the identifiers of all departures recorded so far."""
    return tuple(map(_mark, (await read(store, keys)).values()))


async def forget(store: Store, keys: Keys, replaced: Collection[str]) -> None:
    """Delete the departure records with these identifiers, as returned by `marks`."""
    for item in (await read(store, keys)).values():
        if _mark(item) in replaced:
            same = Unchanged(item.key, item.mod_revision)
            await store.commit(Transaction((same,), (Delete(item.key),)))


def _mark(item: KeyValue) -> str:
    return item.value.hex()


def still_valid(servers: str) -> str:
    return (
        f"until the CA is rotated, these keys of {servers} still work: the administrator's key and "
        "the CA key, if they were there (full access to the store); the member's key (the store's "
        "peer port); the heartbeat key (heartbeats and mirrors); the key of synchronised files"
    )


def rotate_command(cluster: str) -> str:
    return f"clusterctl cluster rotate-ca --yes-i-mean {cluster}"
