"""Writes docs/evidence/benchmarks.md from the runs of one `make bench`."""

import os
import platform
from collections.abc import Sequence
from pathlib import Path

from tests.benchmarks import report

PATH = Path(__file__).parents[2] / "docs/evidence/benchmarks.md"
MEANINGS = {
    "crash": "The owner's server crashes, and is fenced first.",
    "crash-head": "The same, and it was the coordinator and led the store.",
    "keepalived": "The same crash under keepalived, with adverts every 0.1 s and no fencing.",
    "kill": "The service is killed.",
    "address": "The floating address is deleted by hand.",
    "move": "A planned move.",
    "own-start": "The service alone, from its start until it listens.",
    "apply": "200 resources, from typing `apply` until all are online.",
    "status": "A fresh `clusterctl status` on a server.",
    "status-alone": "The same without the status service.",
    "idle-cpu": "Agent, pulse and probe of each server, with 10 groups on n1 and 20 monitors.",
    "idle-memory": "PSS of agent and pulse. The servers of a lab share their libraries.",
    "idle-pulse": "The pulse alone.",
    "idle-echo": "A Python loop that only sends and receives as many datagrams as a pulse.",
    "idle-200-cpu": "As `idle-cpu`, with 190 more groups of one program on the three servers.",
    "idle-200-memory": "As `idle-memory`, with those groups.",
    "decide-full": "Processor time to plan 10,000 groups on 1,000 servers.",
    "decide-change": "The next decision, after one group has changed.",
    "decide-death": "The next one, after a server was fenced.",
    "decide-step": "The longest part of these during which no lease can be renewed.",
    "soak": "Suspicions of healthy servers under load.",
}
LIMITED_BY = {
    "crash": "Two missed heartbeats and the challenge come first. Fence, probe of the address and "
    "the service's start follow; under keepalived the service runs already.",
    "crash-head": "The challenge waits for etcd's election. etcd has no supported call that "
    "starts one early, so the store's leader is kept off servers with groups where possible.",
    "kill": "What is left of the program is ended, and a new holder is forked, before it starts.",
    "move": "Stop, release, grant and the probe of the address follow each other.",
    "apply": "The command and each agent parse the specs, and each program gets a holder. The "
    "three servers share the cores.",
    "idle-cpu": "Heartbeats, renewals, watches and the kill list are periodic on purpose.",
    "idle-200-cpu": "The right to run each group is checked four times a second, and the kill "
    "list once.",
    "decide-change": "Only the changed group is planned, but the inputs of all are compared.",
    "decide-step": "Fencing and the comparison of all groups' inputs are one step.",
}


def text(
    runs: Sequence[report.Run], arguments: str, failed: int, busy_percent: float, load: float
) -> str:
    """Return the page. Load and busy share are those from before the first benchmark."""
    names = {run["benchmark"] for run in runs}
    lines = [
        "# Benchmarks\n",
        (
            f'Written by `make bench ARGS="{arguments}"` on {os.cpu_count()} cores '
            f"({platform.machine()}), Python {platform.python_version()}. At first the cores "
            f"were {busy_percent:.0f} % busy, at load {load:g}. Three servers with TLS are in "
            "one lab. An outage is the time between two answers to a client that asks every 5 ms. "
            "Mirrors have [their own page](mirror-benchmarks.md)."
        ),
        *_block("Results", report.summary(runs)),
        "\n| Benchmark | What is measured |\n|---|---|",
        *(f"| `{name}` | {meaning} |" for name, meaning in MEANINGS.items() if name in names),
        *_block("Where the time goes: medians since the last answer", report.phases(runs)),
        *_block("Where the idle cost goes", report.where_it_goes(runs)),
    ]
    if missed := report.missed(runs):
        lines.append("\n## Goals that are missed\n")
        lines += [f"- `{name}`: {LIMITED_BY.get(name, 'No cause is known.')}" for name in missed]
    if absent := [f"`{name}`" for name in MEANINGS if name not in names]:
        lines.append(f"\nNot measured in this run: {', '.join(absent)}.")
    if failed:
        lines.append(f"\nRuns that failed, and are not in the tables: {failed}.")
    return "\n".join(lines) + "\n"


def _block(heading: str, rows: list[str]) -> list[str]:
    return [f"\n## {heading}\n\n```text", *rows, "```"] if rows else []
