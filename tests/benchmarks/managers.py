"""The same commands for a promotable resource under Pacemaker and under clusterctl."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol
from xml.etree.ElementTree import Element

from clusterctl.lab import plan, power
from clusterctl.lab.demo.story import Lab
from tests.benchmarks import pacemaker, place

KEPT_DOWN = "/etc/clusterctl/disabled/agent"


class Manager(Protocol):
    """A cluster manager. A crashed server stays out of its cluster until `rejoin`."""

    lab: Lab

    def start(self) -> None: ...
    def switch_over(self, server: str) -> None: ...
    def crash(self, server: str) -> None: ...
    def boot(self, server: str) -> None: ...
    def rejoin(self, server: str) -> None: ...
    def stop(self) -> None: ...
    def settle(self) -> None: ...


@dataclass
class Pacemaker:
    """Runs in a bare lab. `workload` adds the stopped clone to the configuration."""

    lab: Lab
    clone: str
    workload: Callable[[Element], None]
    tuned: bool

    def start(self) -> None:
        for server in place.SERVERS:
            self.rejoin(server)
        pacemaker.configure(self.lab, tuned=self.tuned, workload=self.workload)
        pacemaker.settle(self.lab)
        pacemaker.set_target(self.lab, self.clone, "Started")

    def switch_over(self, server: str) -> None:
        pacemaker.switch_over(self.lab, self.clone, server)

    def crash(self, server: str) -> None:
        place.press(self.lab, server, "crash")

    def boot(self, server: str) -> None:
        if power.read(plan.load(self.lab.directory).node_directory(server)).on:
            raise plan.LabError(f"{server} was taken over without a fence")
        place.press(self.lab, server, "on")

    def rejoin(self, server: str) -> None:
        pacemaker.start(self.lab, server, tuned=self.tuned)

    def stop(self) -> None:
        pacemaker.set_target(self.lab, self.clone, "Stopped")

    def settle(self) -> None:
        pacemaker.finish(self.lab)


@dataclass
class Clusterctl:
    lab: Lab
    group: str
    specs: str
    is_whole_between_faults: bool = False

    def start(self) -> None:
        place.apply(self.lab, self.specs)

    def switch_over(self, server: str) -> None:
        self.lab.clusterctl("move", self.group, "--to", server)

    def crash(self, server: str) -> None:
        place.run_on(self.lab, server, "install", "-D", "/dev/null", KEPT_DOWN)
        place.press(self.lab, server, "crash")

    def boot(self, server: str) -> None:
        """Wait until the fence has switched it on again."""
        place.run_until_success(self.lab, server, "test", "-e", KEPT_DOWN)

    def rejoin(self, server: str) -> None:
        place.run_on(self.lab, server, "rm", KEPT_DOWN)

    def stop(self) -> None:
        self.lab.clusterctl("stop", self.group)

    def settle(self) -> None:
        """Each command waits for its result, but an instance that rejoins takes its own time."""
        if self.is_whole_between_faults:
            self.lab.clusterctl("wait", f"group/{self.group}", "--for=healthy", "--timeout=60s")
