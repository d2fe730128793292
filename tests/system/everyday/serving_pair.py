"""A pair whose only group writes consecutive numbers to a mirror, and what a client saw of it."""

import json
from dataclasses import dataclass
from typing import NamedTuple

from tests.support.lab import pair_lab as pair
from tests.support.lab.lab_under_test import LabUnderTest, eventually
from tests.support.mirror.mirror_lab_setup import SPECS as MIRROR
from tests.support.mirror.mirror_lab_setup import WAIT_S

# It continues from the number on the mirror, so a lost write or a second writer repeats a number.
WRITER = """
import os, signal, socket, time
stops, counter = [], os.open("/srv/data/counter", os.O_CREAT | os.O_RDWR)
signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
told = os.open("/srv/acknowledged", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
number, run = int(os.pread(counter, 20, 0) or 0), os.urandom(8).hex()
while not stops:
    number += 1
    os.pwrite(counter, b"%020d" % number, 0)
    os.fsync(counter)
    os.write(told, f"{number} {socket.gethostname()} {run}\\n".encode())
    time.sleep(0.05)
print(run, file=open("/srv/stopped", "a"), flush=True)
"""
SPECS = f"""{MIRROR}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: writer}}
spec: {{group: db, type: application, command: {json.dumps(["python3", "-S", "-c", WRITER])}}}
"""


class Write(NamedTuple):
    number: int
    server: str
    run: str


@dataclass(frozen=True)
class ServingPair:
    lab: LabUnderTest

    def _lines(self, name: str) -> list[list[str]]:
        file = self.lab.directory / "shared" / name
        return [line.split() for line in file.read_text().split("\n")[:-1]] if file.exists() else []

    def writes(self) -> list[Write]:
        """Return all acknowledged writes, in the order of their acknowledgement."""
        return [Write(int(number), *rest) for number, *rest in self._lines("acknowledged")]

    def has_stopped_cleanly(self, run: str) -> bool:
        return [run] in self._lines("stopped")

    def serves_on(self, *servers: str) -> Write:
        """Wait for a new acknowledged write from one of these servers, and return it."""
        known = len(self.writes())
        eventually(
            lambda: any(one.server in servers for one in self.writes()[known:][-1:]),
            f"a write is acknowledged by {' or '.join(servers)}",
            WAIT_S,
        )
        return self.writes()[-1]

    def assert_nothing_lost(self) -> None:
        numbers = [write.number for write in self.writes()]
        assert numbers == sorted(set(numbers))
        assert pair.forked(self.lab) == []

    def power_history(self, server: str) -> list[str]:
        file = self.lab.plan.node_directory(server) / "power-history.jsonl"
        return [json.loads(line)["power"] for line in file.read_text().splitlines()]

    def boots(self) -> dict[str, int]:
        return {name: self.power_history(name).count("on") for name in pair.SERVERS}

    def wait_off(self, server: str) -> None:
        eventually(lambda: not pair.is_on(self.lab, server), f"{server} is off", WAIT_S)

    def wait_boot(self, server: str, before: dict[str, int]) -> None:
        """Wait until its agent runs again. multi-user.target would also wait for the quorum."""
        eventually(
            lambda: self.boots()[server] > before[server] and pair.is_on(self.lab, server),
            f"{server} boots",
            WAIT_S,
        )
        eventually(
            lambda: self.lab.run(server, "systemctl", "is-active", "clusterctl-agent")[0] == 0,
            f"the agent of {server} runs",
            WAIT_S,
        )
