"""What one pulse among 250 servers costs, over loopback. The other 249 are prepared datagrams."""

import gc
import socket
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import cache
from typing import Any
from unittest.mock import patch

from reconciler.pulse.packet import Heartbeat, KeyRing
from reconciler.pulse.process import Pulse
from reconciler.pulse.settings import Configuration, PathSettings
from tests.support.ports import free_port

INTERVAL, NEIGHBOURS, KEY = 0.05, 6, b"k" * 32
LOOPBACK = "127.0.0.1"


def measure(servers: int = 250) -> Iterator[dict[str, Any]]:
    with ExitStack() as stack:
        gc.disable()  # as a pulse does
        stack.callback(gc.enable)
        others = _Others(stack, servers)
        others.ticks(60)
        calm = others.ticks(20)
        others.dead = frozenset({min(others.pulse._neighbours.near)})
        alarm = others.ticks(30)
        if others.pulse._summary.told[0] != others.dead:
            raise TimeoutError("the pulse did not find exactly the dead server")
    for name, took in (("calm", calm), ("alarm", alarm)):
        percent = 100 * statistics.mean(took) / INTERVAL
        yield {"benchmark": f"pulse-250-{name}", "value": round(percent, 1)}
    yield {"benchmark": "pulse-250-tick", "value": round(1000 * max(alarm), 1)}


class _Others:
    """Answers whom the pulse expects, and reports what it reports, all in the same tick."""

    def __init__(self, stack: ExitStack, servers: int) -> None:
        self._socket = stack.enter_context(_bound())
        peers = {f"n{number}": self._socket.getsockname() for number in range(1, servers)}
        self._ports = {"private": free_port(), "public": free_port()}
        paths = {name: PathSettings(LOOPBACK, port, peers) for name, port in self._ports.items()}
        self.pulse = Pulse(f"{stack.enter_context(tempfile.TemporaryDirectory())}/pulse", None)
        parts: tuple[Any, ...] = self.pulse._selector, self.pulse._link, self.pulse._paths
        for part in parts:
            stack.enter_context(closing(part))
        wanted = Configuration("c", "n0", "b", (KEY,), INTERVAL, 4, 60.0, paths, 0.3, NEIGHBOURS)
        self.pulse._configure(wanted, time.monotonic())
        self.pulse._report({"store": "quorum", "proven_at": None}, time.monotonic())
        self.dead: frozenset[str] = frozenset()

    def ticks(self, count: int) -> list[float]:
        """Return the pulse's processor seconds for each of the next ticks."""
        pulse, took = self.pulse, []
        for _ in range(count):
            silent, suspect, *_ = pulse._summary.told
            for name in pulse._neighbours.expected - self.dead:
                for path, port in self._ports.items():
                    seal = _sealer(name, path, pulse._start, silent, suspect)
                    self._socket.sendto(seal(pulse._sequence), (LOOPBACK, port))
            time.sleep(INTERVAL)
            # Its clock goes by ticks, so that a busy machine does not make it pause.
            with patch("time.monotonic", lambda: pulse._tick_at):
                began = time.thread_time()
                pulse._work(pulse._tick_at)
                took.append(time.thread_time() - began)
        return took


@cache
def _sealer(
    name: str, path: str, echo: str, silent: frozenset[str], suspect: frozenset[str]
) -> Callable[[int], bytes]:
    beat = Heartbeat(
        "c", name, "n0", path, "b", "s", 0, echo, silent, suspect, expects=False, alarm=1
    )
    return KeyRing([KEY]).sealer(beat, ())


def _bound() -> socket.socket:
    made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    made.bind((LOOPBACK, 0))
    return made
