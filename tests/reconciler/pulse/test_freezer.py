"""Real processes are frozen with their state, answer nothing, and continue where they were."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from reconciler.pulse import freezer
from reconciler.pulse.emergency import end_all
from reconciler.pulse.family import descendants, start_of, stat_fields
from reconciler.pulse.freezer import freeze, is_frozen, thaw
from reconciler.runner import cgroup

DEADLINE_S = 10.0
# The parent stays in vfork, where SIGSTOP cannot take effect, until the FIFO gets a writer.
SPAWNS = """
import os, sys
opening = (os.POSIX_SPAWN_OPEN, 0, sys.argv[1], os.O_RDONLY, 0)
os.posix_spawn("/bin/true", ["true"], {}, file_actions=[opening])
"""


def until(condition: object, what: str) -> None:
    end = time.monotonic() + DEADLINE_S
    while not condition():  # type: ignore[operator]
        assert time.monotonic() < end, what
        time.sleep(0.005)


@pytest.fixture
def folder() -> Iterator[Path]:
    made = cgroup.create(f"clusterctl-test-{os.getpid()}")
    if made is None:
        pytest.skip("no cgroup can be made here")
    yield Path(made)
    cgroup.kill(made)
    until(lambda: not cgroup.members(made), "it is empty")
    cgroup.remove(made)


@pytest.fixture
def counting(tmp_path: Path) -> Iterator[tuple["subprocess.Popen[bytes]", Path]]:
    """Run a program below a shell. It writes a byte every 5 ms."""
    script = f"(while :; do printf . >> {tmp_path}/beats; sleep 0.005; done) & wait"
    with subprocess.Popen(["/bin/sh", "-c", script], start_new_session=True) as head:
        beats = tmp_path / "beats"
        until(beats.exists, "it beats")
        yield head, beats
        with suppress(ProcessLookupError):  # a test may have killed its cgroup
            os.killpg(head.pid, signal.SIGKILL)


def goes_on(beats: Path) -> None:
    before = beats.stat().st_size
    until(lambda: beats.stat().st_size > before, "it goes on")


def all_stopped(head: int) -> bool:
    """Return whether no process below this one runs. In vfork, a parent waits in state D."""
    found = {pid: fields for pid in descendants(head) if (fields := stat_fields(pid))}
    parents = {int(fields[1]) for fields in found.values()}
    return bool(found) and all(
        fields[0] == "T" or (fields[0] == "D" and pid in parents) for pid, fields in found.items()
    )


def test_a_cgroup_stands_still_and_goes_on(folder: Path, counting: tuple[object, Path]) -> None:
    head, beats = counting
    assert isinstance(head, subprocess.Popen)
    for pid in (head.pid, *descendants(head.pid)):
        with suppress(ProcessLookupError):  # a short-lived child of the counter
            (folder / "cgroup.procs").write_text(str(pid))
    entry = {"kind": "cgroup", "path": f"{folder}/cgroup.kill"}
    assert not is_frozen(entry)
    assert freeze(entry) == ""
    until(lambda: "frozen 1" in (folder / "cgroup.events").read_text(), "it is frozen")
    assert is_frozen(entry)
    assert thaw(entry) == ""
    goes_on(beats)


def test_a_frozen_cgroup_is_killed_and_lets_its_clean_up_run(folder: Path) -> None:
    with subprocess.Popen(["sleep", "1000"]) as sleeper:
        (folder / "cgroup.procs").write_text(str(sleeper.pid))
        entry = {"kind": "cgroup", "path": f"{folder}/cgroup.kill"}
        freeze(entry)
        assert [outcome.error for outcome in end_all([entry])] == [""]
        assert sleeper.wait(timeout=DEADLINE_S) == -signal.SIGKILL
        assert not is_frozen(entry)


def test_without_a_cgroup_all_below_the_holder_is_stopped_but_not_the_holder(
    counting: tuple[object, Path],
) -> None:
    head, beats = counting
    assert isinstance(head, subprocess.Popen)
    entry = {"kind": "pid", "pid": head.pid, "start_time": start_of(head.pid)}
    assert freeze(entry) == ""
    until(lambda: all_stopped(head.pid), "it stands still")
    assert stat_fields(head.pid)[0] != "T"
    assert freeze(entry) == "", "again and again"
    assert thaw(entry) == ""
    goes_on(beats)


@pytest.mark.parametrize("kind", ["holder", "workload", "cgroup without a freezer"])
def test_a_thaw_cancels_a_stop_that_is_still_pending(kind: str, tmp_path: Path) -> None:
    fifo, has_holder = tmp_path / "fifo", kind == "holder"
    os.mkfifo(fifo)
    holder = ["/bin/sh", "-c", '"$@" & wait $!', "sh"] if has_holder else []
    argv = [*holder, sys.executable, "-S", "-c", SPAWNS, str(fifo)]
    with subprocess.Popen(argv, start_new_session=True) as head:
        try:
            until(lambda: len(list(descendants(head.pid))) == 1 + has_holder, "it is in vfork")
            entry = {"kind": "pid", "pid": head.pid, "start_time": start_of(head.pid)}
            entry["holder"] = has_holder
            if kind == "cgroup without a freezer":
                (tmp_path / "cgroup.procs").write_text(f"{head.pid}\n")
                entry = {"kind": "cgroup", "path": f"{tmp_path}/cgroup.kill"}
            assert (freeze(entry), thaw(entry)) == ("", "")
            with fifo.open("r+b", buffering=0):
                assert head.wait(DEADLINE_S) == 0
        finally:
            with suppress(ProcessLookupError):
                os.killpg(head.pid, signal.SIGKILL)


def test_a_process_that_is_listed_beside_its_cgroup_is_thawed(folder: Path) -> None:
    """SIGSTOP can remain pending while the cgroup is frozen."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as cat:
        try:
            (folder / "cgroup.procs").write_text(str(cat.pid))
            whole = {"kind": "cgroup", "path": f"{folder}/cgroup.kill"}
            own = {"kind": "pid", "pid": cat.pid, "start_time": start_of(cat.pid), "holder": False}
            assert freeze(whole) == ""
            until(lambda: "frozen 1" in (folder / "cgroup.events").read_text(), "it is frozen")
            assert (freeze(own), thaw(own), thaw(whole)) == ("", "", "")
            cat.communicate(timeout=DEADLINE_S)
            assert cat.returncode == 0
        finally:
            cat.kill()


def test_a_workload_is_stopped_whenever_its_children_are_listed(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise it could fork a child that keeps running, or exit and hide the stopped ones."""
    steps = []
    monkeypatch.setattr(freezer, "descendants", lambda _: steps.append("list") or ())
    monkeypatch.setattr(freezer.os, "kill", lambda _, number: steps.append(number))
    entry = {
        "kind": "pid",
        "pid": os.getpid(),
        "start_time": start_of(os.getpid()),
        "holder": False,
    }
    assert (freeze(entry), thaw(entry)) == ("", "")
    assert steps == [signal.SIGSTOP, "list", "list", signal.SIGCONT]


def test_a_reused_pid_is_left_alone(counting: tuple[object, Path]) -> None:
    head, beats = counting
    assert isinstance(head, subprocess.Popen)
    assert freeze({"kind": "pid", "pid": head.pid, "start_time": 1}) == ""
    goes_on(beats)


def test_what_is_gone_is_no_error_and_what_fails_is_told() -> None:
    assert freeze({"kind": "cgroup", "path": "/sys/fs/cgroup/nowhere-at-all/cgroup.kill"}) == ""
    assert freeze({"kind": "address", "address": "nonsense", "interface": "lo"})
