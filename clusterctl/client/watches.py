"""Closes store watches, and tells the user when a watch stops receiving updates."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress

from clusterctl.text.notes import note
from reconciler.ports.store import WatchBatch

_END_WATCH_S = 2.0


def tell_silence(reason: str) -> None:
    """Tell a user who is watching why no updates arrive."""
    note(f"the store does not answer: {reason}")


async def close(batches: AsyncIterator[WatchBatch]) -> None:
    """Close a store watch now, instead of leaving it to the garbage collector.

    A watch that does not close in time is abandoned, so that the command does not hang.
    """
    end = getattr(batches, "aclose", None)
    if end is not None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_END_WATCH_S):
                await end()
