"""A server that is reset to a snapshot, with data and metadata, does not pass as up to date."""

import asyncio
import os
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from reconciler.adapters.linux import bound_mirrors, mirror_bindings, mirror_checkpoints
from reconciler.adapters.linux.bound_mirrors import BoundMirrors
from reconciler.adapters.linux.mirror_engines import LinuxMirrorEngines
from reconciler.decide.records.pair import GivenUp
from reconciler.loops import mirror_checkpoints as loop_module
from reconciler.loops.mirror_checkpoints import MirrorCheckpointLoop
from reconciler.loops.owned_records import NotRead
from reconciler.mirror.header import Header
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView, MirrorPlan
from reconciler.ports.store import Put, Transaction
from tests.reconciler.mirror.seal_setup import device, needs_engines
from tests.support.loops.act_setup import World
from tests.support.mirror.bindings_setup import (
    SIZE,
    built,
    plan,
    state_directory,
)

__all__ = ["state_directory"]


class Server:
    """An agent with a stand-in for the engine. `metadata` is that of the running engine."""

    def __init__(self, folder: Path, engine: str, monkeypatch: pytest.MonkeyPatch) -> None:
        self.folder, self.world = folder, World()
        self.plan = replace(plan(folder), engine=engine)
        self.binding = built(plan(folder))
        self.serves, self.writes = False, 0
        self.abort = AsyncMock()
        for name, call in {
            "ensure": AsyncMock(side_effect=self._start),
            "quit": AsyncMock(side_effect=lambda _: setattr(self, "metadata", "")),
            "view": AsyncMock(side_effect=self._view),
            "abort": self.abort,
        }.items():
            monkeypatch.setattr(LinuxMirrorEngines, name, call)
        self.boot()

    def _start(self, wanted: MirrorPlan) -> None:
        self.metadata = wanted.metadata

    def _view(self, name: str) -> EngineView | None:
        header = Header(name, SIZE, "g1", fresh=False)
        return EngineView(self.serves, 0, "", False, "", header, "boot") if self.metadata else None

    def boot(self) -> None:
        self.metadata = ""
        self.mirrors = BoundMirrors(self.folder, None, "boot")
        self.loop = MirrorCheckpointLoop(self.world.agent("n1"), self.mirrors)

    async def has_its_lineage(self) -> bool:
        await self.loop.step()
        await self.mirrors.ensure(self.plan)
        return self.metadata == self.binding.metadata

    async def write(self) -> None:
        self.writes += 1
        os.utime(self.plan.data, (self.writes, self.writes))
        await self.loop.step()

    def snapshot(self) -> Callable[[], object]:
        saved = self.binding.checkpoint.read_bytes()
        return lambda: self.binding.checkpoint.write_bytes(saved)


@pytest.fixture(params=["own", "drbd"])
async def server(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Server:
    found = Server(tmp_path, request.param, monkeypatch)
    assert await found.has_its_lineage()
    await found.write()
    return found


@pytest.mark.parametrize("written", [False, True])
async def test_a_snapshot_that_lacks_writes_ends_the_lineage(server: Server, written: bool) -> None:
    revert = server.snapshot()
    await (server.write() if written else server.loop.step())
    revert()
    for _ in range(2):
        server.boot()
        assert await server.has_its_lineage() is not written


async def test_a_slow_write_does_not_bring_a_retired_checkpoint_back(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    began, gate, write = threading.Event(), threading.Event(), mirror_checkpoints.replace_file

    def slow_write(*arguments, **options) -> None:
        began.set()
        gate.wait(120)
        write(*arguments, **options)

    mirror_checkpoints.end_all_lineages(server.folder)
    monkeypatch.setattr(mirror_checkpoints, "replace_file", slow_write)
    writing = asyncio.create_task(server.write())
    assert await asyncio.to_thread(began.wait, 60)
    retiring = asyncio.create_task(server.mirrors.ensure(server.plan))
    await asyncio.wait({retiring}, timeout=0.3)  # time to overtake the write, which it must not
    gate.set()
    await asyncio.gather(writing, retiring)
    assert server.metadata != server.binding.metadata
    assert not server.binding.checkpoint.exists()


@pytest.mark.parametrize("reboots", [False, True])
async def test_the_loser_of_a_fork_loses_its_lineage_once(server: Server, reboots: bool) -> None:
    data = (server.folder / "one").read_bytes()
    mirror_checkpoints.end_all_lineages(server.folder)
    if reboots:
        server.boot()
    assert not await server.has_its_lineage()
    assert (server.folder / "one").read_bytes() == data
    new = mirror_bindings.bind(server.plan)
    assert mirror_checkpoints.advance(new, {}).count == 1
    assert not mirror_checkpoints.was_reset(new, {})


async def test_a_server_that_a_recovered_store_gave_up_loses_its_lineage_once(
    server: Server,
) -> None:
    server.world = World()
    state = server.world.agent("n1")
    record = GivenUp(mark="ab12").to_bytes()
    await state.store.commit(Transaction((), (Put(state.keys.given_up("n1"), record),)))
    server.boot()
    assert not await server.has_its_lineage()
    new = mirror_bindings.bind(server.plan)
    assert mirror_checkpoints.advance(new, {}).count == 1
    server.boot()
    await server.loop.step()
    assert not mirror_checkpoints.was_reset(new, {})


def test_a_first_checkpoint_does_not_renew_a_lost_lineage(tmp_path: Path) -> None:
    binding = built(plan(tmp_path))
    mirror_checkpoints.end_all_lineages(tmp_path)
    mirror_checkpoints.advance(binding, {})
    assert mirror_checkpoints.was_reset(binding, {})


def test_metadata_of_an_old_release_belongs_to_the_current_era(tmp_path: Path) -> None:
    mirror_checkpoints.end_all_lineages(tmp_path)
    wanted = plan(tmp_path)
    built(wanted)
    Path(f"{wanted.metadata}.binding").unlink()
    running = mirror_bindings.of_running("a", wanted.data, wanted.metadata)
    for binding in (running, mirror_bindings.find(wanted)):
        assert not mirror_checkpoints.was_reset(binding, {})


async def test_reboots_and_a_new_store_keep_the_lineage(server: Server) -> None:
    for world in (server.world, World()):
        server.world = world
        server.boot()
        assert await server.has_its_lineage()
        await server.write()


async def test_no_engine_starts_before_the_store_has_answered(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bound_mirrors, "STORE_TIMEOUT_S", 0.0)
    server.boot()
    with pytest.raises(HostError, match="store has not confirmed"):
        await server.mirrors.ensure(server.plan)
    assert not server.metadata


async def test_a_snapshot_with_memory_is_noticed_under_a_running_engine(server: Server) -> None:
    revert, memory = server.snapshot(), dict(vars(server.loop))
    await server.write()
    await server.write()
    revert()
    vars(server.loop).update(memory)
    server.mirrors.use_checkpoints(memory["_counts"])
    await server.write()
    await server.loop.step()
    with pytest.raises(HostError, match="rolled back to a snapshot"):
        await server.mirrors.prepare("a", "g1")
    server.serves = True
    with pytest.raises(HostError, match="rolled back to a snapshot"):
        await server.mirrors.ensure(server.plan)
    assert server.abort.await_count == 1
    server.serves = False
    assert not await server.has_its_lineage()


@pytest.mark.parametrize("writes", [False, True])
async def test_a_reverted_agent_does_not_trust_its_own_copy(server: Server, writes: bool) -> None:
    """With one write, its counter would catch up with the store's."""
    revert, memory = server.snapshot(), dict(vars(server.loop))
    await server.write()
    revert()
    vars(server.loop).update(memory)
    server.mirrors.use_checkpoints(memory["_counts"])
    if writes:
        await server.write()
    with pytest.raises(HostError, match="rolled back to a snapshot"):
        await server.mirrors.check_not_reverted("a")


async def test_no_promotion_without_the_stores_counters(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(loop_module, "READ_TIMEOUT_S", 0.0)
    monkeypatch.setattr(loop_module, "read_record", AsyncMock(side_effect=NotRead("away")))
    with pytest.raises(HostError, match="store has not confirmed"):
        await server.mirrors.check_not_reverted("a")


async def test_a_promotion_outlasts_an_election(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = AsyncMock(side_effect=[NotRead("no leader"), (0, None)])
    monkeypatch.setattr(loop_module, "read_record", read)
    await server.mirrors.check_not_reverted("a")
    assert read.await_count == 2


async def test_the_loser_of_a_fork_needs_no_checkpoint_to_lose_its_lineage(server: Server) -> None:
    server.binding.checkpoint.unlink()
    mirror_checkpoints.end_all_lineages(server.folder)
    server.boot()
    assert not await server.has_its_lineage()
    new = mirror_bindings.bind(server.plan)
    assert new.metadata != server.binding.metadata
    assert not mirror_checkpoints.was_reset(new, {})


async def test_an_engine_that_the_system_cannot_start_is_a_problem(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    full = AsyncMock(side_effect=OSError(28, "No space left on device"))
    monkeypatch.setattr(LinuxMirrorEngines, "ensure", full)
    with pytest.raises(HostError, match="No space"):
        await server.mirrors.ensure(server.plan)
    assert "No space" in server.mirrors.problem("a")


async def test_a_counter_that_could_not_be_saved_is_not_published(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object, **__: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(mirror_checkpoints, "replace_file", full)
    await server.write()
    server.boot()
    assert await server.has_its_lineage()


def test_a_counter_does_not_catch_up_while_the_store_is_unreachable(tmp_path: Path) -> None:
    binding = built(plan(tmp_path))
    for second in range(3):
        os.utime(binding.data, (second, second))
        assert mirror_checkpoints.advance(binding, {}).count == 1


@needs_engines
@pytest.mark.integration
def test_the_counter_of_a_device_rises_only_after_a_write(tmp_path: Path) -> None:
    with device(tmp_path / "image") as path:
        binding = replace(built(plan(tmp_path)), data=path)
        first = mirror_checkpoints.advance(binding, {})
        assert mirror_checkpoints.advance(binding, {first.id: 1}).count == 1
        with Path(path).open("r+b", buffering=0) as disk:
            disk.write(b"row")
            os.fsync(disk.fileno())
        assert mirror_checkpoints.advance(binding, {first.id: 1}).count == 2
