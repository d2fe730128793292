"""Notices when a core runs no process at all, so that a late heartbeat has a measured cause.

A witness on each core outranks every pulse. If it wakes late, the kernel or the hypervisor held
the core; the time stolen by the hypervisor tells these apart.
"""

import json
import os
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from reconciler.pulse.realtime import harden

LOOK_S = 0.005
LATE_S = 0.02
NEAR_S = 0.25
_HIGHEST = 99


@dataclass(frozen=True, slots=True)
class Stall:
    core: int
    ended_wall: float
    ms: int
    stolen_ms: int


def witness(core: int, path: Path) -> None:
    """Append each stall of this core to the file, for ever. It should not be on a busy disk."""
    os.sched_setaffinity(0, {core})
    harden()
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(_HIGHEST))
    with path.open("a", buffering=1) as file:
        while True:
            began, stolen = time.monotonic(), _stolen_ms(core)
            time.sleep(LOOK_S)
            if (late := time.monotonic() - began - LOOK_S) > LATE_S:
                ended = time.time()
                time.sleep(2 * LOOK_S)  # the kernel counts stolen time at its next tick
                stall = Stall(core, ended, round(late * 1000), _stolen_ms(core) - stolen)
                file.write(json.dumps(asdict(stall)) + "\n")


def _stolen_ms(core: int) -> int:
    ticks = Path("/proc/stat").read_text().partition(f"cpu{core} ")[2].split(maxsplit=8)[7]
    return int(ticks) * 1000 // os.sysconf("SC_CLK_TCK")


def read(path: Path) -> list[Stall]:
    return [Stall(**json.loads(line)) for line in path.read_text().split("\n")[:-1]]


def around(stalls: list[Stall], wall: float) -> Stall | None:
    """Return the longest stall at this time."""
    near = (s for s in stalls if -NEAR_S <= s.ended_wall - wall <= s.ms / 1000 + NEAR_S)
    return max(near, key=lambda stall: stall.ms, default=None)
