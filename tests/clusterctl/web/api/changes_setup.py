"""Setup that `test_changes.py` shares with other tests."""

from clusterctl.access.audit import read_audit
from tests.clusterctl.web.api.fixtures import World
from tests.support.memory_store.faults import FINE, Fate

KEY = {"Idempotency-Key": "one"}


def slow_writes(world: World) -> None:
    """Let requests that are sent together all read before the first one writes."""
    world.quorum.fate = lambda what, _: Fate(request_s=0.03) if what == "grant" else FINE


async def changes(world: World, who: str) -> list[str]:
    return [e.action for e in await read_audit(world.site.vault, who) if e.kind == "change"]
