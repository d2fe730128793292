"""`python -m tests.benchmarks.notices`: how soon a notice leaves, and what the sidecars cost.

A script notes when it is called. Then 10,000 different warnings are stored, 500 a second.
"""

import asyncio
import json
import os
import statistics
import tempfile
import time
from datetime import datetime
from pathlib import Path

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.settings import Choice
from reconciler.ports.store import Put, Transaction
from tests.support.lab.lab_under_test import LabUnderTest, eventually
from tests.support.notices.given import document, event
from tests.support.notices.lab_setup import ctl, notices, shared, sidecars

RUNS, FLOOD, BATCH, IDLE_S = 10, 10_000, 50, 20
SCRIPT = r'"#!/bin/sh\ndate +%s.%N >>/srv/times; cat >>/srv/all\n"'
SPECS = document("Listener", "local", "{}") + document(
    "Notifier",
    "all",
    f"{{groupInterval: 2s, routes: [{{events: ['*_posted']}}], script: {{text: {SCRIPT}}}}}",
)


def usage(lab: LabUnderTest) -> dict[str, tuple[float, int]]:
    """Return the seconds of processor time and the resident MiB of each sidecar of n1."""
    found = {}
    for pid in sidecars(lab, "n1"):
        stat = lab.output("n1", "cat", f"/proc/{pid}/stat").split()
        name = lab.output("n1", "cat", f"/proc/{pid}/cmdline").split("\0")[3]
        ticks, size = int(stat[13]) + int(stat[14]), int(stat[23]) * os.sysconf("SC_PAGE_SIZE")
        found[name] = (ticks / os.sysconf("SC_CLK_TCK"), size >> 20)
    return found


def delay(lab: LabUnderTest, text: str) -> float:
    time.sleep(2)
    ctl("event", "post", text)
    eventually(lambda: notices(lab, text), "the notice")
    at = datetime.fromisoformat(notices(lab, text)[0]["events"][0]["at"]).timestamp()
    return float(shared(lab, "times").read_text().split()[-1]) - at


async def flood(lab: LabUnderTest) -> None:
    async with connected(CliContext(Choice(context=str(lab.directory / "context.yaml")))) as to:
        for first in range(0, FLOOD, BATCH):
            events = [event("warning_posted", time.time(), message=first + n) for n in range(BATCH)]
            puts = tuple(Put(to.keys.event(one.id), one.to_bytes()) for one in events)
            await to.store.commit(Transaction((), puts), timeout_s=20)
            await asyncio.sleep(0.1)


def main() -> None:
    with LabUnderTest.running(Path(tempfile.mkdtemp(prefix="clusterctl-bench-"))) as lab:
        shared(lab, "specs.yaml").write_text(SPECS)
        ctl("apply", str(shared(lab, "specs.yaml")))
        ctl("notify", "test")
        delays = [delay(lab, f"run {number}.") for number in range(RUNS)]
        print(json.dumps({"median_s": statistics.median(delays), "worst_s": max(delays)}))
        print(json.dumps({"started": usage(lab), "load": os.getloadavg()[0]}))
        time.sleep(IDLE_S)
        print(json.dumps({f"after {IDLE_S} s of rest": usage(lab)}))
        asyncio.run(flood(lab))

        def counts() -> list[int]:
            return [len(one["events"]) + one["more"] for one in notices(lab, "warning posted")]

        eventually(lambda: sum(counts()) >= FLOOD, "all events are told of", 60)
        print(json.dumps({"flooded": usage(lab), "notices": len(counts()), "told": sum(counts())}))


if __name__ == "__main__":
    main()
