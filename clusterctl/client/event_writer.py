"""Stores the events that commands emit; unlike agents, commands have no local journal."""

import secrets
import socket
from dataclasses import dataclass
from typing import Any

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from reconciler.decide.records import EventRecord
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Delete, Put, Transaction, Unchanged

KEEP_S = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class EventWriter:
    """Writes an event to the store, where it is kept for `keep_s` seconds.

    The store operations in `along` are part of the same transaction. If one of the `guards` fails,
    nothing is stored, and `refusal` is the error message.
    """

    connection: Connection
    along: tuple[Put | Delete, ...] = ()
    guards: tuple[Unchanged, ...] = ()
    refusal: str = ""
    keep_s: float = KEEP_S
    keep_empty_fields: bool = False

    async def emit(self, event: str, /, **fields: Any) -> EventRecord:
        """Store an event and return it. Raises `StoreError`, or `Failure` if a guard fails."""
        if not self.keep_empty_fields:
            fields = {key: value for key, value in fields.items() if value not in (None, "")}
        store, wall = self.connection.store, self.connection.clock.wall()
        record = EventRecord(
            id=ulid(wall, secrets.token_bytes(RANDOM_BYTES)),
            name=event,
            server=socket.gethostname(),
            at_wall=wall,
            fields=fields,
        )
        key = self.connection.keys.event(record.id)
        put = Put(key, record.to_bytes(), (await store.grant(self.keep_s)).lease)
        write = Transaction((Unchanged(key, 0), *self.guards), (put, *self.along), key)
        if not (await store.commit(write)).succeeded and self.guards:
            raise Failure(self.refusal, ExitCode.CONFLICT)
        return record
