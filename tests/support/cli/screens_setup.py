"""Setup that `test_screens.py` shares with other tests."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from contextvars import ContextVar
from functools import partial
from types import SimpleNamespace

import pytest

from reconciler.adapters.linux.diagnostics import answers
from reconciler.config import AgentConfig
from reconciler.loops.logs import LogsLoop
from reconciler.loops.store_cache import StoreCache
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock
from tests.support.memory_store import MemoryStore

_started: ContextVar[list[asyncio.subprocess.Process]] = ContextVar("started")


@asynccontextmanager
async def _reaping(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    """Wait at the end of the block until the processes that its tasks started have exited.

    The agent kills its diagnostics process when a request ends. It does not wait if the process
    is already gone, or if it is cancelled again. If the event loop closes before it has seen the
    exit, the `ResourceWarning` fails an arbitrary later test.
    """
    started, start = [], asyncio.create_subprocess_exec
    _started.set(started)

    async def record(*argv, **options):
        process = await start(*argv, **options)
        _started.get([]).append(process)
        return process

    monkeypatch.setattr(asyncio, "create_subprocess_exec", record)
    try:
        yield
    finally:
        for process in started:
            await process.wait()


async def agent(cluster: FakeCluster, name: str) -> None:
    store, clock, wake = MemoryStore(cluster.state), SteadyClock(), asyncio.Event()
    cache = StoreCache(KEYS, store, clock, None, wake.set, lambda *_: None)
    state = SimpleNamespace(me=name, keys=KEYS, store=store, clock=clock, cache=cache)
    state.new_wake, state.specs = lambda: wake, SimpleNamespace(resources={})
    here = cluster.directory / name
    config = AgentConfig.model_construct(server=name, run_directory=here, state_directory=here)
    # Unlike `gather`, a task group waits for the cleanup of every task.
    async with _reaping(cluster.monkeypatch), asyncio.TaskGroup() as tasks:
        tasks.create_task(cache.follow_run())
        tasks.create_task(LogsLoop(state, partial(answers, config)).run())


@pytest.fixture
def served(cluster: FakeCluster) -> FakeCluster:
    cluster.online().remove(KEYS.session("n3"))
    cluster.monkeypatch.setattr("clusterctl.client.logs.REPLY_TIMEOUT_S", 50.0)
    cluster.background += [partial(agent, cluster, name) for name in ("n1", "n2")]
    return cluster
