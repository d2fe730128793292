"""Processor time of the coordinator's decisions in a large cluster. It needs no lab."""

import gc
import time
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Any

from reconciler.decide.decide import decide_in_steps, decide_locally
from reconciler.decide.memo import with_memo
from reconciler.decide.owner_index import OwnerIndex
from reconciler.decide.servers.expiry import must_hold
from reconciler.decide.settled import Settled
from reconciler.decide.snapshot import Snapshot
from tests.support.decide.large import large


def measure(runs: int, servers: int = 1000, groups: int = 10_000) -> Iterator[dict[str, Any]]:
    scene = large(servers, groups)
    calm = scene.snapshot()
    calm.specs.build_indexes()  # an agent does this in a thread
    changed = replace(scene.status("n1", 2, group="g00000").snapshot(), specs=calm.specs)
    death = replace(scene.silence("n2").fenced("n2").snapshot(), specs=calm.specs)
    for _ in range(runs):
        gc.collect()
        settled, owners = Settled(), OwnerIndex()
        cases = {"full": calm, "change": changed, "death": death}
        longest = {}
        for name, snapshot in cases.items():
            local, took = _local_ms(snapshot, owners), _steps_ms(snapshot, settled)
            spent = {"finding what to plan": took[0], "plans and writes": sum(took[1:])}
            spent["the server's own groups"] = local
            value = round(sum(spent.values()), 1)
            yield {"benchmark": f"decide-{name}", "value": value, "spent": spent}
            longest[name] = max(local, *took)
        because = ", ".join(f"{name} {ms:.0f}" for name, ms in longest.items())
        value = round(max(longest.values()), 1)
        yield {"benchmark": "decide-step", "value": value, "because": f"By decision: {because}."}


def _local_ms(snapshot: Snapshot, owners: OwnerIndex) -> float:
    began, snapshot = time.process_time(), with_memo(snapshot)
    owners.follow(snapshot)
    decide_locally(snapshot)
    must_hold(snapshot)
    return (time.process_time() - began) * 1000


def _steps_ms(snapshot: Snapshot, settled: Settled) -> list[float]:
    now = time.process_time
    marks = [now(), *(now() for _ in decide_in_steps(snapshot, settled)), now()]
    return [(after - before) * 1000 for before, after in pairwise(marks)]
