"""Setup that `test_ending_watch.py` shares with other tests."""

from reconciler.ports.store import Listing


async def nothing(_: str) -> Listing:
    return Listing(1, ())
