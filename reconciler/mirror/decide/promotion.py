"""Decides whether a mirror side may become primary, from its header and the store's record.

The agent calls this before it commits a new generation; the simulator does too.
"""

from collections.abc import Callable
from dataclasses import dataclass

from reconciler.mirror.header import Header

STORE_COUNTER_BITS = 48
"""The higher bits of an epoch are the generation of the store."""


@dataclass(frozen=True, slots=True)
class Current:
    """The mirror's record in the store: `servers` hold all acknowledged data of `generation`."""

    servers: tuple[str, ...]
    generation: str
    epoch: int


Change = Callable[[Current | None], Current | None]
"""A function that returns the record's new content, or None if it must not change."""


def why_not(
    current: Current | None, server: str, header: Header, boot: str, epoch: int = 0
) -> str | None:
    """Return why `server` may not become the mirror's primary at `epoch`, or None if it may.

    A promotion must not lose acknowledged data. If the store was restored from a backup, an older
    record does not prove which side has all the data, so it allows no promotion.
    """
    if header.isolated:
        return "this side is isolated as a snapshot"
    if not header.consistent:
        return "a resync to this side has not finished"
    if current is None:
        return (
            None
            if header.fresh
            else "the store has no record of which side of the mirror is up to date"
        )
    if current.epoch >> STORE_COUNTER_BITS < epoch >> STORE_COUNTER_BITS:
        return "the store was restored from a backup, so it is unknown which side is up to date"
    if server not in current.servers:
        return f"only {' and '.join(current.servers)} has all acknowledged data"
    if current.generation not in (header.current, *header.pending):
        return "this side does not hold the current generation of the data"
    if order_is_lost(header, boot):
        return "this side lost power while it was an asynchronous secondary"
    return None


def order_is_lost(header: Header, boot: str) -> bool:
    """Return whether this side may hold some recent writes but lack earlier writes.

    That can happen if the side was an asynchronous secondary, and its server rebooted without a
    clean shutdown.
    """
    followed = header.order_kept and not header.primary
    return followed and not header.clean and header.boot != boot


def alone(current: Current | None, server: str, epoch: int, generation: str) -> Current | None:
    """Return a mirror record that lists only `server` as up to date, or None if not allowed.

    `current` may already equal the result, if the answer to an earlier request was lost.
    """
    if current is not None and (server not in current.servers or current.epoch > epoch):
        return None
    return Current((server,), generation, epoch)


def both(
    current: Current | None, server: str, peer: str, epoch: int, generation: str
) -> Current | None:
    """Return a mirror record that lists both `server` and `peer` as up to date.

    Return None if `generation` is no longer the current generation.
    """
    if current is None or server not in current.servers:
        return None
    if (current.epoch, current.generation) != (epoch, generation):
        return None
    return Current(tuple(sorted((server, peer))), generation, epoch)
