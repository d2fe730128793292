"""Tops the machine's load up with spinners that take little from its other work.

They share one session at the lowest priority. So they lengthen the run queue and keep the cores
from resting, but compete far less than ordinary processes would.
"""

import ctypes
import multiprocessing
import os
import signal
import time
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from statistics import mean

from tests.benchmarks import machine

LOOK_S = 0.5
LOOKS_A_STEP = 10
_LOWEST = 19
_PR_SET_PDEATHSIG = 1


class TopUp:
    """Runs as many spinners as the other processes leave missing to `load`."""

    def __init__(self, load: float) -> None:
        self._load, self._spinners = load, 0
        context = multiprocessing.get_context("fork")
        self._orders, theirs = context.Pipe()
        self._leader = context.Process(target=_lead, args=(theirs,))
        self._leader.start()

    def hold(self, seconds: float) -> dict[str, float]:
        """Hold the load for so long. Return the means of the load and of the spinners in it."""
        began, others, loads, spinners = time.monotonic(), [], [], []
        while time.monotonic() < began + seconds:
            time.sleep(LOOK_S)
            others.append(_active_processes() - 1 - self._spinners)
            loads.append(machine.load())
            spinners.append(self._spinners)
            if len(others) % LOOKS_A_STEP == 0:
                missing = self._load - max(0, mean(others[-LOOKS_A_STEP:]))
                self._spinners = max(0, round(missing))
                self._orders.send(self._spinners)
        found = {"load": mean(loads), "highest_load": max(loads), "spinners": mean(spinners)}
        found["seconds"] = time.monotonic() - began
        return {name: round(value, 1) for name, value in found.items()}

    def close(self) -> None:
        self._leader.kill()
        self._leader.join()
        self._orders.close()


def _active_processes() -> int:
    lines = Path("/proc/stat").read_text().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith("procs_"))


def _end_with_parent() -> None:
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def _lead(orders: Connection) -> None:
    _end_with_parent()
    os.setsid()
    with suppress(FileNotFoundError):  # where sessions share the cores, this is a session's nice
        Path("/proc/self/autogroup").write_text(str(_LOWEST))
    pids: list[int] = []
    while True:
        wanted = orders.recv()
        while len(pids) < wanted:
            pids.append(os.fork() or _spin())
        for number, pid in enumerate(pids):
            os.kill(pid, signal.SIGCONT if number < wanted else signal.SIGSTOP)


def _spin() -> int:
    _end_with_parent()
    os.nice(_LOWEST)
    while True:
        pass
