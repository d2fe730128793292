"""A probe's child is reaped, even if it exits late or the probe is cancelled during its cleanup."""

import asyncio
import os

import pytest

from reconciler.probe import child, command


class SlowExit:
    """Hides the exit of real children until `finish`."""

    def __init__(self, monkeypatch):
        self.polled, self.pids = asyncio.Event(), set()
        self._is_slow, self._parent, self._waitpid = True, os.getpid(), os.waitpid
        monkeypatch.setattr(os, "waitpid", self._poll)

    def _poll(self, pid, options):
        if not (self._is_slow and options == os.WNOHANG and os.getpid() == self._parent):
            return self._waitpid(pid, options)
        self.pids.add(pid)
        self.polled.set()
        return 0, 0

    def finish(self):
        self._is_slow = False
        for pid in self.pids:
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)

    def assert_reaped(self, count):
        assert len(self.pids) == count
        for pid in self.pids:
            with pytest.raises(ChildProcessError):
                os.waitpid(pid, os.WNOHANG)


@pytest.fixture
def slow(monkeypatch):
    monkeypatch.setattr(child, "_stuck", {})
    return SlowExit(monkeypatch)


@pytest.mark.parametrize(
    "probe",
    [
        pytest.param(lambda: command.probe({"command": ["/bin/true"]}, 60), id="command"),
        pytest.param(lambda: child.answer_of("disk", dict, 60), id="child"),
    ],
)
async def test_a_probe_cancelled_twice_during_cleanup(slow, probe):
    task = asyncio.create_task(probe())
    await slow.polled.wait()
    task.cancel()
    await asyncio.sleep(0)
    task.cancel()
    slow.finish()
    with pytest.raises(asyncio.CancelledError):
        await task
    slow.assert_reaped(1)


async def test_a_child_cancelled_during_cleanup_blocks_its_target_until_it_exits(slow):
    task = asyncio.create_task(child.answer_of("disk", dict, 60))
    await slow.polled.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    with pytest.raises(child.NoAnswer):
        await child.answer_of("disk", dict, 60)
    slow.finish()
    assert await child.answer_of("disk", dict, 60) == {}
    slow.assert_reaped(1)


async def test_late_children_of_a_target_that_is_not_probed_again(slow):
    await asyncio.gather(*(child.answer_of("deleted", dict, 60) for _ in range(2)))
    slow.finish()
    await child.answer_of("other", dict, 60)
    slow.assert_reaped(2)
