"""200 mixed resources from `apply` to online, and what they cost afterwards.

The cost is the processor time of the three servers' cgroups, less that of the same servers without
groups. So it includes the store, and programs that live for a moment only.
"""

import time
from collections.abc import Iterator
from typing import Any

from clusterctl.lab.demo.story import Lab
from tests.benchmarks import machine, place, scale
from tests.support.lab.groups import document

DUMMIES, PROGRAMS = 150, 30
RESOURCES = DUMMIES + PROGRAMS + scale.GROUPS
SETTLE_S = 5.0
SECONDS = 20.0
"""A multiple of the agent's own intervals, and of the 10 s of Dummy's monitor."""


def specs(**of_dummies: str) -> str:
    """Return groups with one address each; agents and programs are spread over them."""
    texts = []
    for number in range(scale.GROUPS):
        name, servers = f"g{number}", [place.SERVERS[(number + turn) % 3] for turn in range(3)]
        address = {"type": "floating-ip", "address": f"10.77.2.{101 + number}/24"}
        texts.append(document("Group", name, servers=servers))
        texts.append(document("Resource", f"{name}-address", group=name, **address))
    dummy = {"type": "ocf", "agent": "heartbeat:Dummy", **of_dummies}
    program = {"type": "application", "command": ["sleep", "infinity"]}
    for number, spec in enumerate([dummy] * DUMMIES + [program] * PROGRAMS):
        texts.append(document("Resource", f"r{number}", group=f"g{number % scale.GROUPS}", **spec))
    return "".join(texts)


def measure() -> Iterator[dict[str, Any]]:
    with place.lab_of("default", "") as lab:
        empty, before = _percent(lab), scale.used_s(lab)
        found = scale.apply_to_online(lab, specs())
        used = round(scale.used_s(lab) - before, 1)
        yield {"benchmark": "mixed-apply", "value": found.pop("ms"), "cpu_s": used, **found}
        yield _cost("mixed-monitored", lab, empty)
        place.apply(lab, specs(monitorInterval="24h"))
        yield _cost("mixed-idle", lab, empty)


def _cost(name: str, lab: Lab, empty: float) -> dict[str, Any]:
    percent = _percent(lab)
    told = {"percent": percent, "without_groups": empty, "load": machine.load()}
    return {"benchmark": name, "value": round((percent - empty) / RESOURCES * 100, 2), **told}


def _percent(lab: Lab) -> float:
    """Return how much of one core all servers use, once they have calmed down."""
    time.sleep(SETTLE_S)
    before, began = scale.used_s(lab), time.monotonic()
    time.sleep(SECONDS)
    return round(100 * (scale.used_s(lab) - before) / (time.monotonic() - began), 2)
