"""Setup that `test_screens.py` shares with other tests."""

import asyncio
from functools import partial
from types import SimpleNamespace

import pytest

from reconciler.adapters.linux.diagnostics import answers
from reconciler.config import AgentConfig
from reconciler.loops.logs import LogsLoop
from reconciler.loops.store_cache import StoreCache
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock
from tests.support.memory_store import MemoryStore


async def agent(cluster: FakeCluster, name: str) -> None:
    store, clock, wake = MemoryStore(cluster.state), SteadyClock(), asyncio.Event()
    cache = StoreCache(KEYS, store, clock, None, wake.set, lambda *_: None)
    state = SimpleNamespace(me=name, keys=KEYS, store=store, clock=clock, cache=cache)
    state.new_wake, state.specs = lambda: wake, SimpleNamespace(resources={})
    here = cluster.directory / name
    config = AgentConfig.model_construct(server=name, run_directory=here, state_directory=here)
    await asyncio.gather(cache.follow_run(), LogsLoop(state, partial(answers, config)).run())


@pytest.fixture
def served(cluster: FakeCluster) -> FakeCluster:
    cluster.online().remove(KEYS.session("n3"))
    cluster.monkeypatch.setattr("clusterctl.client.logs.REPLY_TIMEOUT_S", 50.0)
    cluster.background += [partial(agent, cluster, name) for name in ("n1", "n2")]
    return cluster
