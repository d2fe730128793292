"""Suspicions of healthy servers at load 15: there must be none.

Fifteen ordinary processes compute. By turns some of them write and sync files, or fork, instead.
"""

import ctypes
import multiprocessing
import os
import signal
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any

from clusterctl.lab.demo.story import Lab
from reconciler.decide.records import EventRecord
from tests.benchmarks import machine, place, stalls

LOAD = 15
INSTEAD = {"cpu": 0, "disk": 2, "fork": 4}
PHASE_S = 60.0
_PR_SET_PDEATHSIG = 1
COUNTED = (
    "server_suspected",
    "server_silent",
    "server_challenged",
    "fence_requested",
    "session_lost",
    "pulse_paused",
    "store_watch_stale",
    "group_failed",
)
FALSE = ("server_suspected", "fence_requested")


def soak(lab: Lab, minutes: float) -> Iterator[dict[str, Any]]:
    """Yield one run for each minute. `false` counts its suspicions and fences."""
    since, end, phases = time.time(), time.monotonic() + minutes * 60, cycle(INSTEAD)
    seen: set[str] = set()
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as file:
        path, known = Path(file.name), 0
        with _running([partial(stalls.witness, core, path) for core in os.sched_getaffinity(0)]):
            while (left := end - time.monotonic()) > 1:
                run = _phase(lab, next(phases), min(PHASE_S, left))
                events = [e for e in _events(lab) if e.at_wall >= since and e.id not in seen]
                seen.update(event.id for event in events)
                found = stalls.read(path)
                run["longest_stall_ms"] = max((stall.ms for stall in found[known:]), default=0)
                known = len(found)
                yield run | judged(events, found)


def judged(events: Sequence[EventRecord], found: list[stalls.Stall]) -> dict[str, Any]:
    """Count the events, and say what the cores did at each suspicion."""
    false = [event for event in events if event.name in FALSE]
    causes = dict.fromkeys(_cause(stalls.around(found, event.at_wall)) for event in false)
    counts = Counter(event.name for event in events)
    return {"events": dict(counts), "false": len(false), "because": " ".join(causes)}


def _cause(stall: stalls.Stall | None) -> str:
    if stall is None:
        return "No core stood still."
    return f"A core stood still for {stall.ms} ms (stolen by the hypervisor: {stall.stolen_ms})."


def _phase(lab: Lab, name: str, seconds: float) -> dict[str, Any]:
    kinds = [name] * INSTEAD[name] + ["cpu"] * (LOAD - INSTEAD[name])
    jobs = [partial(BURNERS[kind], lab.directory / f"burn-{n}") for n, kind in enumerate(kinds)]
    with _running(jobs):
        time.sleep(seconds)
        return {"phase": name, "seconds": round(seconds, 1), "load": machine.load()}


@contextmanager
def _running(jobs: Sequence[Callable[[], None]]) -> Iterator[None]:
    context = multiprocessing.get_context("fork")
    workers = [context.Process(target=_work, args=(job,), daemon=True) for job in jobs]
    for worker in workers:
        worker.start()
    try:
        yield
        assert all(worker.is_alive() for worker in workers), "a worker of the soak has ended"
    finally:
        for worker in workers:
            worker.kill()
        for worker in workers:
            worker.join()


def _work(job: Callable[[], None]) -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    os.setsid()  # where sessions share the cores, fifteen in one would weigh as one
    job()


def _events(lab: Lab) -> Iterator[EventRecord]:
    """Read the servers' own files: they do not depend on a store that is slow under load."""
    paths = list((lab.directory / "servers").glob("*/state/events*.jsonl"))
    assert len({path.parent for path in paths}) == len(place.SERVERS), "events are missing"
    for path in paths:
        lines = path.read_bytes().split(b"\n")[:-1]  # the last one may be half written
        yield from (event for event in map(EventRecord.from_bytes, lines) if event.name in COUNTED)


def _burn_cpu(_path: Path) -> None:
    number = 0
    while True:
        number += 1


def _burn_disk(path: Path) -> None:
    block = os.urandom(1 << 20)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT)
    while True:
        os.lseek(descriptor, 0, os.SEEK_SET)
        for _ in range(16):
            os.write(descriptor, block)
        os.fdatasync(descriptor)


def _burn_fork(_path: Path) -> None:
    while True:
        child = os.fork()
        if child == 0:
            os._exit(0)
        os.waitpid(child, 0)


BURNERS = {"cpu": _burn_cpu, "disk": _burn_disk, "fork": _burn_fork}
