"""A read that hangs, as from a dead NFS server, ends in an error and blocks no later one."""

import asyncio
import errno
import os
import threading
from types import SimpleNamespace
from unittest.mock import Mock, patch

import pytest

from reconciler.adapters.linux import other_managers
from reconciler.adapters.linux.bounded_reader import BoundedReader
from reconciler.adapters.linux.script_reader import ScriptReader
from reconciler.decide.records.readiness import OtherManager
from reconciler.loops.other_managers import ManagersLoop
from reconciler.ports.host import HostError


async def test_results_and_errors_reach_the_caller() -> None:
    reader = BoundedReader(600.0)
    assert await reader.read(lambda: 7) == 7
    with pytest.raises(ValueError, match="invalid literal"):
        await reader.read(lambda: int("x"))


async def test_a_thread_that_cannot_start_fails_only_that_read(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("reconciler.adapters.linux.script_reader.TIMEOUT_S", 600.0)
    script = tmp_path / "script"
    script.write_text("#!/bin/sh\n")
    no_thread = patch.object(threading.Thread, "start", side_effect=RuntimeError("no thread"))
    for reader, what in ((BoundedReader(600.0), script.read_text), (ScriptReader(), str(script))):
        with no_thread, pytest.raises(HostError, match="no thread"):
            await reader.read(what)
        assert await reader.read(what) == "#!/bin/sh\n"


async def test_a_read_waits_for_one_whose_caller_was_cancelled() -> None:
    reader, gate = BoundedReader(600.0), threading.Event()
    first = asyncio.create_task(reader.read(gate.wait))
    await asyncio.sleep(0)
    first.cancel()
    second = asyncio.create_task(reader.read(gate.is_set))
    await asyncio.sleep(0)
    gate.set()
    assert await second


async def test_a_hung_read_takes_one_thread() -> None:
    reader, gate, begun = BoundedReader(0.01), threading.Event(), []
    try:
        for work in (gate.wait, lambda: begun.append(1)):
            with pytest.raises(HostError, match="no answer within"):
                await reader.read(work)
        assert not begun
    finally:
        gate.set()


async def test_a_manager_whose_configuration_hangs_has_a_problem(monkeypatch) -> None:
    gate = threading.Event()
    monkeypatch.setattr(other_managers, "_processes", lambda: {"keepalived": ["1"]})
    monkeypatch.setattr(other_managers, "_keepalived", lambda _: gate.wait())
    monkeypatch.setitem(other_managers._READERS, "keepalived", BoundedReader(0.01))
    try:
        (found,) = await other_managers.find_managers()
    finally:
        gate.set()
    assert (found.name, found.problem) == ("keepalived", "no answer within 0.01 s")


@pytest.mark.parametrize("known", [(), (OtherManager(name="keepalived", items={"a": True}),)])
async def test_a_hung_scan_of_the_processes_is_no_proof_that_no_manager_runs(
    known: tuple[OtherManager, ...], monkeypatch
) -> None:
    gate, state = threading.Event(), Mock(other_managers=known, readiness=None)
    monkeypatch.setattr(other_managers, "_processes", gate.wait)
    monkeypatch.setattr(other_managers, "_SCAN", BoundedReader(0.01))
    try:
        await ManagersLoop(state, other_managers.find_managers).look(True)
    finally:
        gate.set()
    (found,) = state.other_managers
    assert found.problem == "/proc: no answer within 0.01 s"
    assert found.items == (known[0].items if known else {})


@pytest.mark.parametrize("fails", ["listdir", "open"])
async def test_a_lack_of_descriptors_is_no_proof_that_no_manager_runs(fails, monkeypatch) -> None:
    state, calls = Mock(other_managers=(), readiness=None), SimpleNamespace(**vars(os))
    calls.listdir = lambda _: [str(os.getpid())]
    calls.readlink = lambda _: "/usr/sbin/keepalived"
    setattr(calls, fails, Mock(side_effect=OSError(errno.EMFILE, "Too many open files")))
    monkeypatch.setattr(other_managers, "os", calls)
    await ManagersLoop(state, other_managers.find_managers).look(True)
    assert [one.problem for one in state.other_managers] == ["/proc: Too many open files"]
