"""Stalls and link losses that are shorter than the stall tolerance must harm nothing."""

import random
import time
from collections.abc import Iterator
from typing import Any

from clusterctl.lab import plan, power
from clusterctl.lab.demo.story import Lab
from tests.benchmarks import machine, place
from tests.support.interruptions import interrupt
from tests.support.processes import pids_of

SERIES = {"default": (100, 3.5), "virtual": (10, 25.0)}
"""By profile: how many faults, and the longest one in seconds."""
RECOVERY_S = 3.0


def measure(profile: str) -> Iterator[dict[str, Any]]:
    """Yield one run for each fault; its value is 1 if a server or a workload was restarted."""
    count, longest_s = SERIES[profile]
    dice = random.Random(1)
    with place.lab_of(profile, place.web_specs()) as lab:
        harmed = True
        for number in range(count):
            if harmed:
                place.settle(lab, "web", *(f"on-{server}" for server in place.SERVERS))
            # Half of each kind have the full length.
            seconds = longest_s if number % 4 < 2 else round(dice.uniform(0.2, longest_s), 2)
            server, kind = place.SERVERS[number % 3], ("stall", "link loss")[number % 2]
            before = _alive(lab)
            interrupt(plan.load(lab.directory), server, seconds, stall=kind == "stall")
            time.sleep(RECOVERY_S + dice.random())
            harmed = _alive(lab) != before
            run = {"benchmark": "stalls", "profile": profile, "value": int(harmed)}
            because = f"A {kind} of {server} for {seconds:g} s." if harmed else ""
            yield run | {"because": because, "load": machine.load()}


def _alive(lab: Lab) -> tuple[object, ...]:
    found = plan.load(lab.directory)
    boots = [power.read(found.node_directory(server)).boot_id for server in place.SERVERS]
    return boots, pids_of(found, rf"(?P<web>.*{place.SERVICE.name})|(?P<pinned>sleep infinity)")
