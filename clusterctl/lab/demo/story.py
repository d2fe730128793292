"""Controls a lab and its client for `clusterctl demo`, using commands that a user could type.

The benchmarks use `Lab` and `Client`, too.
"""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.lab import faults, plan
from clusterctl.lab.demo import client as client_program
from clusterctl.lab.demo.lab_program import LabProgram

ADDRESS, PORT = "10.77.2.100", 8080
STEP_S = 60.0


@dataclass(frozen=True, slots=True)
class Outage:
    """A period in which the client got no response. `began` and `ended` are Unix timestamps."""

    ms: float
    began: float
    ended: float
    before: str
    after: str


@dataclass(slots=True)
class Lab:
    """Controls the lab in a given directory by running clusterctl commands."""

    directory: Path
    say: bool = True

    def clusterctl(self, *words: str, timeout_s: float = 180.0, check: bool = True) -> str:
        """Run a clusterctl command, and return its output.

        If the command fails, raise `Failure` with the last lines of that output.
        """
        environment = {**os.environ, "CLUSTERCTL_CONTEXT": str(self.directory / "context.yaml")}
        done = subprocess.run(
            [sys.executable, "-m", "clusterctl", *words],
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        if check and done.returncode:
            lines = (done.stderr or done.stdout).strip().splitlines() or ["no output"]
            said = "\n".join(lines[-3:])
            raise Failure(f"clusterctl {' '.join(words)}: {said}", ExitCode.FAILED)
        return done.stdout

    def lab(self, *words: str, timeout_s: float = 180.0) -> str:
        verb, *rest = words
        directory = ("--dir", str(self.directory))
        return self.clusterctl("lab", verb, *directory, *rest, timeout_s=timeout_s)

    def up(self, servers: int, say: Callable[[str], None]) -> None:
        """Build the lab. `say` gets each line of the progress. Raises `Failure`."""
        command = [sys.executable, "-m", "clusterctl", "lab", "up", "--detach"]
        command += ["--dir", str(self.directory), "--servers", str(servers)]
        lines: list[str] = []
        with subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            text=True,
        ) as process:
            try:
                for line in process.stderr or ():
                    lines.append(line.rstrip())
                    say(lines[-1])
            except BaseException:  # includes Ctrl-C, which is raised again after the clean-up
                hear_no_more()
                process.wait(STEP_S)  # the process got the signal, too, and cleans up
                raise
        if process.returncode:
            said = "\n".join(lines[-3:]) or "no output"
            raise Failure(f"clusterctl lab up: {said}", ExitCode.FAILED)

    def stall(self, server: str, seconds: float) -> None:
        """Freeze a server for `seconds`.

        This does not use `clusterctl lab`, whose startup time would lengthen the freeze.
        """
        lab = plan.load(self.directory)
        faults.pause(lab, lab.server(server))
        try:
            time.sleep(seconds)
        finally:
            faults.resume(lab, lab.server(server))

    def owner(self, group: str = "web") -> str:
        found = json.loads(self.clusterctl("get", f"group/{group}", "-o", "json"))
        return str(found[0]["status"].get("owner") or "")

    def wait_servers(self, count: int, timeout_s: float = STEP_S) -> None:
        """Wait until `count` servers are online."""
        deadline = time.monotonic() + timeout_s
        while True:
            found = json.loads(self.clusterctl("get", "server", "-o", "json"))
            online = sum(server["status"].get("state") == "online" for server in found)
            if online >= count:
                return
            if time.monotonic() > deadline:
                raise Failure(f"only {online} of {count} servers are online", ExitCode.TIMEOUT)
            time.sleep(0.2)


class Client(LabProgram):
    """Runs the HTTP client inside the lab. `outages` lists the outages longer than `gap_ms`."""

    def __init__(self, lab: Lab, gap_ms: int = 50, address: str = ADDRESS) -> None:
        program = [client_program.__file__, address, str(PORT), str(gap_ms)]
        super().__init__(lab.directory, program, STEP_S)
        self.gap_ms = gap_ms
        self.outages: list[Outage] = []

    def hear(self, event: str, said: dict[str, Any]) -> None:  # noqa: ARG002
        self.outages.append(Outage(**said))

    async def next_outage(
        self, seen: int, *, same_server: bool = False, timeout_s: float = STEP_S
    ) -> Outage:
        """Wait for an outage after which a different server responds, and return that outage.

        The first `seen` outages are ignored. With `same_server`, the same server must respond after
        the outage. Raises `Failure` on timeout.
        """

        def found() -> list[Outage]:
            return [o for o in self.outages[seen:] if (o.before == o.after) is same_server]

        await self.until(lambda: bool(found()), "the service did not answer again", timeout_s)
        return found()[0]


ENDS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def hear_no_more() -> None:
    """Ignore further signals, so that they do not interrupt the cleanup."""
    for number in ENDS:
        signal.signal(number, signal.SIG_IGN)


def events_since(lab: Lab, wall: float) -> list[dict[str, Any]]:
    """Return the cluster's events since this wall time."""
    seconds = max(1, int(time.time() - wall) + 2)
    found = json.loads(lab.clusterctl("events", "--since", f"{seconds}s", "-o", "json"))
    return [event for event in found if event["at_wall"] >= wall - 1] if found else []
