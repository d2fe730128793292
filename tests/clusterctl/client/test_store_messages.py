"""Requests leave nothing in the store, and a guarded event is stored only if its guard holds."""

import asyncio

import pytest

from clusterctl.client.connection import Connection
from clusterctl.client.event_writer import EventWriter
from clusterctl.client.failure import Failure
from clusterctl.client.requests import inquire
from clusterctl.client.settings import Settings
from reconciler.decide.records.readiness import Inquiry
from reconciler.ports.store import Unchanged
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock, cluster
from tests.support.memory_store import MemoryStore

__all__ = ["cluster"]


@pytest.fixture
def connection(cluster: FakeCluster) -> Connection:
    settings = Settings("demo", (), None, 10.0)
    return Connection(MemoryStore(cluster.state), KEYS, settings, SteadyClock())


async def test_an_event_is_refused_if_its_guard_fails(
    cluster: FakeCluster, connection: Connection
) -> None:
    guard = Unchanged(KEYS.session("n1"), 0)
    writer = EventWriter(connection, guards=(guard,), refusal="too late")
    stored = await writer.emit("first")
    cluster.put(guard.key, b"{}")
    with pytest.raises(Failure, match="too late"):
        await writer.emit("second")
    assert list(cluster.records(KEYS.events).values()) == [stored.to_bytes()]


@pytest.mark.parametrize("keep", [False, True])
async def test_empty_fields_are_kept_only_on_request(connection: Connection, keep: bool) -> None:
    stored = await EventWriter(connection, keep_empty_fields=keep).emit("event", commit="")
    assert ("commit" in stored.fields) is keep


async def test_a_cancelled_inquiry_is_withdrawn(
    cluster: FakeCluster, connection: Connection
) -> None:
    polled = asyncio.Queue[str]()

    async def no_reply(_server: str, name: str) -> None:
        polled.put_nowait(KEYS.inquiry(name))

    task = asyncio.create_task(inquire(connection, lambda _: Inquiry(), ["n1"], no_reply, 600))
    key = await polled.get()
    assert cluster.records(key)
    task.cancel()
    await asyncio.wait([task])
    assert not cluster.records(key)
