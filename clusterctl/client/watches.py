"""Ends watches of the store, and reports when one receives nothing."""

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
    """End a watch now instead of leaving it to the garbage collector. A watch that does not end in
    time is abandoned, so that no command hangs on it."""
    end = getattr(batches, "aclose", None)
    if end is not None:
        with suppress(TimeoutError):
            async with asyncio.timeout(_END_WATCH_S):
                await end()
