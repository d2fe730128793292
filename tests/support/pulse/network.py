"""Whole pulses on a network in memory and in virtual time. Only their sockets are replaced."""

import json
import random
from collections.abc import Callable, Iterator
from typing import Any
from unittest.mock import Mock, patch

from reconciler.adapters.peers.view import parse_view
from reconciler.decide.hearing import PeersView
from reconciler.pulse import process
from reconciler.pulse.ring import in_order
from reconciler.pulse.settings import Configuration, PathSettings

INTERVAL, MISSES = 0.05, 4


class _Wire:
    """Stands for `Paths` and for its one path."""

    name = "private"
    settings: PathSettings

    def __init__(self, network: "Network", server: str) -> None:
        self._network, self._server = network, server
        self.errors: dict[str, int] = {}
        self.waiting: list[tuple[bytes, float]] = []
        self.listens = True

    def __iter__(self) -> Iterator["_Wire"]:
        yield self

    def due(self, _now: float) -> "_Wire":
        return self

    def bind(self, wanted: dict[str, PathSettings], _cluster: str) -> dict[str, str]:
        self.settings = wanted[self.name]
        return {}

    def listen(self, *, wanted: bool) -> None:
        self.listens = wanted

    def mailbox_due_at(self) -> None:
        return None

    def mailboxes(self) -> list[Any]:
        return []

    taken_back = mailboxes

    def send(self, peer: str, datagram: bytes) -> None:
        network = self._network
        network.sent += 1
        if peer in network.pulses and network.carries(self._server, peer):
            network.wires[peer].waiting.append((datagram, network.now))

    def drain(self, _now: float, _realtime: float) -> list[tuple[bytes, float]]:
        arrived, self.waiting = self.waiting, []
        return arrived


class Network:
    """`ring` names the servers in the order of the ring. Deleting one from `pulses` kills it."""

    def __init__(self, servers: int, neighbours: int, seed: int = 0) -> None:
        self.ring = in_order(f"n{number + 1}" for number in range(servers))
        self.now, self.sent = 100.0, 0
        self.carries: Callable[[str, str], bool] = lambda _sender, _hearer: True
        self.pulses: dict[str, process.Pulse] = {}
        self.wires: dict[str, _Wire] = {}
        self.unproven: set[str] = set()
        self.suspected: set[str] = set()  # by anybody, ever
        self.unlinked_at: dict[str, float] = {}
        self.send_s: dict[str, float] = {}  # what a datagram costs a slow server
        self.busy_until: dict[str, float] = {}
        self._rng = random.Random(seed)
        for name in self.ring:
            self.start(name, neighbours)

    def start(self, name: str, neighbours: int) -> None:
        wire = self.wires[name] = _Wire(self, name)
        with patch.multiple(
            process,
            LinkServer=lambda _: Mock(connections=[]),
            Paths=lambda _: wire,
            selectors=Mock(),
            time=Mock(monotonic=lambda: self.now),
        ):
            self.pulses[name] = process.Pulse("", None)
        self.configure(name, neighbours)
        self.pulses[name]._tick_at += self._rng.random() * INTERVAL

    def configure(self, name: str, neighbours: int) -> None:
        peers = {other: ("", 0) for other in self.ring if other != name}
        paths = {_Wire.name: PathSettings("", 0, peers)}
        keys = (b"k" * 32,)
        wanted = Configuration("c", name, "b", keys, INTERVAL, MISSES, 6.0, paths, 0.3, neighbours)
        with patch.object(process, "_log"):
            self.pulses[name]._configure(wanted, self.now)

    def run(self, seconds: float) -> None:
        for _ in range(round(seconds * 100)):
            self.now += 0.01
            for name, pulse in self.pulses.items():
                wire = self.wires[name]
                if self.now >= pulse._wake_at() or (wire.listens and wire.waiting):
                    self._wake(name, pulse)

    def _wake(self, name: str, pulse: process.Pulse) -> None:
        if self.now < self.busy_until.get(name, 0.0):
            return
        before, is_tick = self.sent, self.now >= pulse._tick_at
        pulse._work(self.now)
        if used_s := (self.sent - before) * self.send_s.get(name, 0.0):
            self.busy_until[name] = self.now + used_s
            pulse._slow_down(self.now, used_s, is_tick=is_tick)
        if name not in self.unproven and self.now >= (pulse._reported_at or 0) + 1:
            pulse._report({"store": "quorum", "proven_at": self.now}, self.now)
        self.suspected |= pulse._summary.told[1]
        if pulse._summary.linked is False:
            self.unlinked_at.setdefault(name, self.now)

    def datagrams_a_tick(self) -> int:
        before = self.sent
        self.run(2 * INTERVAL)
        return (self.sent - before) // 2

    def view(self, name: str) -> PeersView:
        """Return what the server's agent would get now."""
        message = json.dumps(self.pulses[name]._view(self.now))
        return parse_view(json.loads(message), pulse_alive=True)

    def silent_for(self, name: str) -> set[str]:
        return {other for other, peer in self.view(name).peers.items() if peer.silent}
