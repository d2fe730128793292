"""Stores events of commands, which have no agent's journal."""

import secrets
import socket
from dataclasses import dataclass
from typing import Any

from clusterctl.client.connection import Connection
from reconciler.decide.records import EventRecord
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Delete, Put, Transaction, Unchanged

KEEP_S = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class EventWriter:
    """Stores an event, and the operations `along` in the same transaction."""

    connection: Connection
    along: tuple[Put | Delete, ...] = ()

    async def emit(self, event: str, /, **fields: Any) -> EventRecord:
        """Return the stored event, without its empty fields. Raises `StoreError`."""
        store, wall = self.connection.store, self.connection.clock.wall()
        record = EventRecord(
            id=ulid(wall, secrets.token_bytes(RANDOM_BYTES)),
            name=event,
            server=socket.gethostname(),
            at_wall=wall,
            fields={key: value for key, value in fields.items() if value not in (None, "")},
        )
        key = self.connection.keys.event(record.id)
        put = Put(key, record.to_bytes(), (await store.grant(KEEP_S)).lease)
        await store.commit(Transaction((Unchanged(key, 0),), (put, *self.along), key))
        return record
