"""200 resources from `apply` to online."""

import asyncio
import json
import os
import time
from itertools import pairwise
from typing import Any

from clusterctl.lab import plan
from clusterctl.lab.demo.story import Lab
from tests.benchmarks import machine, place
from tests.benchmarks.observer import observing

GROUPS, EACH = 20, 10
QUIET_LOOKS, QUIET_PERCENT = 15, 25


def specs() -> str:
    """Groups with one address and programs that only wait, spread over the servers."""
    texts = []
    for number in range(GROUPS):
        name = f"g{number:02}"
        servers = [place.SERVERS[(number + turn) % 3] for turn in range(3)]
        texts.append(_object("Group", name, {"servers": servers}))
        address = f"10.77.2.{101 + number}/24"
        ip = {"group": name, "type": "floating-ip", "address": address}
        texts.append(_object("Resource", f"{name}-address", ip))
        for program in range(EACH - 1):
            spec = {"group": name, "type": "application", "command": ["sleep", "infinity"]}
            texts.append(_object("Resource", f"{name}-p{program}", spec))
    return "---\n".join(texts)


def small_groups(count: int) -> str:
    """Groups `s0`, `s1` … of one program that only waits, spread over the servers."""
    texts = []
    for number in range(count):
        name = f"s{number}"
        spec = {"group": name, "type": "application", "command": ["sleep", "infinity"]}
        texts.append(_object("Group", name, {"servers": [place.SERVERS[number % 3]]}))
        texts.append(_object("Resource", name, spec))
    return "---\n".join(texts)


def apply_to_online(lab: Lab, text: str = "") -> dict[str, Any]:
    for _ in range(QUIET_LOOKS):  # a new lab is still starting its helpers
        if (busy := machine.busy_percent(place.QUIET_S)) < QUIET_PERCENT:
            break
    told = {"busy_percent": busy, "load": machine.load()}
    return asyncio.run(_apply(lab, text or specs())) | told


async def _apply(lab: Lab, text: str) -> dict[str, Any]:
    async with observing(lab) as cluster:
        began, servers_s, command_s = time.time(), used_s(lab), _children_s()
        await asyncio.to_thread(place.apply, lab, text)
        stored = (await cluster.repository.read()).info
        events = await cluster.events(began, "group_online", GROUPS)
    assert stored is not None
    last = {event.name: event.at_wall for event in events}
    marks = (began, stored.time, last["specs_read"], last["group_online"])
    parts = ("the command, until the revision is stored", "agents read it", "grants and starts")
    return {
        "ms": round((marks[-1] - began) * 1000, 1),
        "spent": {
            p: round((b - a) * 1000) for p, (a, b) in zip(parts, pairwise(marks), strict=True)
        },
        "because": f"The command computed for {_children_s() - command_s:.1f} s and the three "
        f"servers for {used_s(lab) - servers_s:.1f} s, on {os.cpu_count()} cores in all.",
    }


def _children_s() -> float:
    return os.times().children_user + os.times().children_system


def used_s(lab: Lab) -> float:
    """Return the processor time that the servers have used."""
    cgroup = plan.load(lab.directory).cgroup
    stats = ((cgroup / server / "cpu.stat").read_text().split() for server in place.SERVERS)
    return sum(int(words[words.index("usage_usec") + 1]) for words in stats) / 1e6


def _object(kind: str, name: str, spec: dict[str, Any]) -> str:
    return (
        json.dumps(
            {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        )
        + "\n"
    )
