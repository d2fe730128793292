"""A lab with one group of instances at a time, and what can be seen of it from outside."""

import contextlib
import json
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from time import monotonic, sleep
from typing import Any

from clusterctl.lab import power
from tests.support.lab import groups
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, in_process
from tests.support.lab.paf import SERVERS

QUIET_S = 10.0
"""How long a test watches that nothing happens: several monitor intervals."""


def stays(look: Callable[[], object], wanted: object, for_s: float = QUIET_S) -> None:
    end = monotonic() + for_s
    while monotonic() < end:
        assert look() == wanted
        sleep(0.5)
    assert look() == wanted


def told(*command: str) -> str:
    """Return what a command prints, without its line breaks."""
    _, output, errors = in_process(*command)
    return " ".join((output + errors).split())


def until_told(text: str, *command: str) -> None:
    groups.until(lambda: text in told(*command), f"`{' '.join(command)}` says {text!r}")


@contextlib.contextmanager
def at_most_one(primaries: Callable[[], set[str]]) -> Iterator[None]:
    """Check throughout the block that no two servers are primaries at once."""
    seen: set[frozenset[str]] = set()
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(0.05):
            # The servers are read one by one, so a handover can show both in a single reading.
            found = primaries()
            seen.add(frozenset(found & primaries() if len(found) > 1 else found))

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        watcher.join()
    assert max(map(len, seen)) == 1, seen


def _boots(lab: LabUnderTest) -> dict[str, int]:
    def count(server: str) -> int:
        history = (lab.plan.node_directory(server) / "power-history.jsonl").read_text()
        return [json.loads(line)["power"] for line in history.splitlines()].count("on")

    return {server: count(server) for server in SERVERS}


def _events(name: str) -> list[dict[str, Any]]:
    """Unlike `groups.events`, fail if the store does not answer: absence is a verdict here."""
    return list(json.loads(clusterctl("events", "--name", name, "-o", "json").stdout))


@dataclass(frozen=True)
class GroupInLab:
    lab: LabUnderTest
    name: str
    boots: dict[str, int]
    earlier_fences: list[dict[str, Any]]

    @classmethod
    @contextlib.contextmanager
    def named(cls, lab: LabUnderTest, name: str) -> Iterator["GroupInLab"]:
        """Begin with a healthy cluster, and remove the group that the block applies."""
        groups.until_well()
        try:
            yield cls(lab, name, _boots(lab), _events("fence_requested"))
        finally:
            for command in (("status",), ("why", f"group/{name}"), ("events", "--group", name)):
                print(in_process(*command)[1])
            for server in SERVERS:
                lab.lab("bmc", server, "ok")
                if not lab.lab("power", server, "status")["running"]:
                    lab.lab("power", server, "on")
            clusterctl("stop", name)
            clusterctl("delete", f"group/{name}", "--cascade", "--yes")

    @property
    def ref(self) -> str:
        return f"group/{self.name}"

    def shell(self, server: str, script: str) -> str:
        return self.lab.output(server, "sh", "-ec", script).strip()

    def apply(self, specs: str) -> None:
        file = self.lab.directory / "roles.yaml"
        file.write_text(specs)
        clusterctl("apply", "-f", str(file), "--yes", "--no-wait")

    def root(self, server: str) -> Path:
        """Return the server's root directory, which cannot be read while the server is off."""
        return Path(f"/proc/{power.read(self.lab.plan.node_directory(server)).init}/root")

    def holders(self, address: str) -> list[str]:
        return [one for one in SERVERS if address in self.lab.run(one, "ip", "-o", "address")[1]]

    def status(self) -> dict[str, Any]:
        """Return the group's status; nothing while the store elects its leader."""
        code, output, _ = in_process("get", self.ref, "-o", "json")
        return {} if code else dict(json.loads(output)[0]["status"])

    def instance(self, server: str) -> dict[str, Any]:
        found = (one for one in self.status().get("instances", ()) if one["server"] == server)
        return next(found, {})

    def servers_with(self, event: str) -> list[str]:
        """Return the server of each event with this name about the group."""
        return [one["server"] for one in _events(event) if one["fields"]["group"] == self.name]

    def fence_targets(self) -> set[str]:
        new = (one for one in _events("fence_requested") if one not in self.earlier_fences)
        return {one["fields"]["server"] for one in new}

    def switch_off(self, server: str) -> None:
        """Take the power from a server and its BMC, so that no fence can power it on."""
        self.lab.lab("bmc", server, "dead")
        self.lab.lab("power", server, "off")

    def confirm_off(self, server: str) -> None:
        confirm = ("fence", "confirm", server, "--yes-i-mean", server)
        groups.until(lambda: in_process(*confirm)[0] == 0, f"the session of {server} has ended")

    def until_online(self, server: str) -> None:
        """Wait for the agent of a server that has lost power during the test."""
        groups.until(lambda: _boots(self.lab)[server] > self.boots[server], f"{server} boots")
        wait = ("wait", f"server/{server}", "--for", "online", "--timeout", "5s")
        groups.until(lambda: in_process(*wait)[0] == 0, f"{server} is online")

    def assert_unharmed_but(self, *lost: str) -> None:
        """Check that each lost server has booted once, and that no other was reset or fenced."""
        assert _boots(self.lab) == {one: self.boots[one] + (one in lost) for one in SERVERS}
        assert all(power.read(self.lab.plan.node_directory(one)).running for one in SERVERS)
        assert self.fence_targets() <= {*lost}
