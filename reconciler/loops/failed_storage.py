"""Shortens the stop of a workload whose storage has failed.

A long stop timeout lets a database flush its buffers. Without storage the flush is impossible, and
some databases hang until the timeout expires. For Debian's PostgreSQL, that takes an hour.
"""

from collections.abc import Mapping

from reconciler.loops.resource_slot import ResourceSlot
from reconciler.loops.start_order import is_storage, prerequisites
from reconciler.ports.clock import Clock
from reconciler.ports.driver import ResourceError, ResourceState

GRACE_S = 30.0
POLL_INTERVAL_S = 5.0


async def kill_without_storage(
    name: str, slots: Mapping[str, ResourceSlot], epoch: int, clock: Clock
) -> None:
    """Kill the stopping resource once all its storage has been failed for `GRACE_S`.

    This task runs during the stop, until it is cancelled. If any of the storage is healthy, the
    workload may still be saving data there, so its normal stop timeout applies.
    """
    await clock.sleep(POLL_INTERVAL_S)  # most stops end before this
    slot = slots[name]
    try:
        needed = prerequisites([name], {n: each.resource for n, each in slots.items()})
    except ResourceError:
        return  # old and new specs together have no order
    storage = [slots[n] for n in sorted(needed) if is_storage(slots[n].resource)]
    if not storage or is_storage(slot.resource):
        return
    since: float | None = None
    while True:
        found = [await each.observe() for each in storage]
        if any(one.state is not ResourceState.FAILED or one.is_writable for one in found):
            since = None
        elif since is None:
            since = clock.now()
        elif clock.now() - since >= GRACE_S:
            await slot.kill(epoch, f"its storage failed, and it did not stop within {GRACE_S:g} s")
            since = None
        await clock.sleep(POLL_INTERVAL_S)
