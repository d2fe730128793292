"""Runs one lab: its rows get data and a history, and then go through events.

python -m tests.system.acceptance.scenario DIAGNOSTICS SCENARIO_AS_JSON
"""

import json
import random
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support import stacks
from tests.support.lab.lab_under_test import SOURCE
from tests.system.acceptance.cluster import PAIR, Cluster, Failed
from tests.system.acceptance.columns import COLUMNS, HARMLESS, HISTORY
from tests.system.acceptance.installation import running
from tests.system.acceptance.pair_columns import PAIR_COLUMNS
from tests.system.acceptance.role_columns import ROLE_COLUMNS
from tests.system.acceptance.rolling_upgrade import rolling_upgrade, unpack_release
from tests.system.acceptance.rows import ROWS
from tests.system.acceptance.site_columns import SITE_COLUMNS

UPGRADE = "rolling-upgrade"
EVENTS = {**COLUMNS, **SITE_COLUMNS, **PAIR_COLUMNS, **ROLE_COLUMNS, **HISTORY}
EVENTS[UPGRADE] = rolling_upgrade


@dataclass(frozen=True, slots=True)
class Scenario:
    """After `columns` in their order, events are drawn from `seed` for `minutes`."""

    name: str
    rows: Sequence[str]
    columns: Sequence[str] = ()
    minutes: float = 0.0
    seed: int = 0
    servers: int = 3
    history: bool = True


def random_steps(
    seed: int, rows: Sequence[str], servers: int = 3
) -> Iterator[tuple[str, str, list[str]]]:
    """Yield an event, its server, and the rows that move there first; the others stay."""
    dice = random.Random(seed)
    events = sorted({*COLUMNS, *HISTORY, *(PAIR_COLUMNS if servers == 2 else ())})
    while True:
        gathered = [row for row in rows if dice.random() < 0.4]
        yield dice.choice(events), dice.choice(PAIR), gathered


@contextmanager
def lab_folder() -> Iterator[Path]:
    """Provide a temporary folder. It is kept while its lab exists, so `lab down` can be retried."""
    # Not $TMPDIR: a lab cannot lie in /var or /run.
    folder = Path(tempfile.mkdtemp(prefix="acceptance-", dir="/tmp"))
    try:
        yield folder
    finally:
        if (folder / "lab/lab.json").exists():
            print(f"the lab was not removed; next: clusterctl lab down --dir {folder / 'lab'}")
        else:
            shutil.rmtree(folder)


def run(scenario: Scenario, diagnostics: Path) -> None:
    with lab_folder() as folder:
        source = unpack_release(folder / "release") if UPGRADE in scenario.columns else SOURCE
        rows = [ROWS[name] for name in scenario.rows]
        cluster = Cluster(folder / "lab", rows, source, scenario.servers)
        on_defaults = not SITE_COLUMNS.keys().isdisjoint(scenario.columns)
        with running(cluster, diagnostics, on_defaults=on_defaults):
            cluster.settle()
            for event in HISTORY if scenario.history else ():
                _step(cluster, event, "n1", ())
            for event in scenario.columns:
                # A row may have failed over to the third server, where the others cannot follow.
                owners = [one for one in map(cluster.owner, cluster.rows) if one in PAIR]
                server = statistics.mode(owners or PAIR)
                _step(cluster, event, server, scenario.rows)
            end = time.monotonic() + 60 * scenario.minutes
            steps = random_steps(scenario.seed, scenario.rows, scenario.servers)
            while time.monotonic() < end:
                _step(cluster, *next(steps))
            if cluster.mirrors and (scenario.minutes or "move" not in scenario.columns[-1:]):
                _read_secondaries(cluster)


def _read_secondaries(cluster: Cluster) -> None:
    """Let each mirror's other side serve: it may be wrongly reported as in sync."""
    cluster.say("reading the secondaries")
    owners = {row: cluster.owner(row) for row in cluster.rows if row.mirror_mib}
    for server in PAIR:
        cluster.move([row for row, owner in owners.items() if owner != server], server)
    cluster.settle()


def _step(cluster: Cluster, event: str, server: str, gathered: Sequence[str]) -> None:
    for row in cluster.rows:
        if why := dict(row.skips).get(event):
            print(f"SKIPPED {event} with {row.name}: {why}")
            return
    cluster.say(f"{event} on {server}")
    cluster.event, cluster.repaired = event, set()
    if elsewhere := [ROWS[name] for name in gathered if cluster.owner(ROWS[name]) != server]:
        cluster.move(elsewhere, server)
        cluster.settle()
        cluster.repaired.clear()
    if event in HARMLESS:
        with cluster.undisturbed():
            EVENTS[event](cluster, server)
    else:
        EVENTS[event](cluster, server)
        cluster.settle()
    cluster.say(f"{event}: passed")


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    stacks.offer()
    try:
        run(Scenario(**json.loads(sys.argv[2])), Path(sys.argv[1]))
    except Failed as failure:
        sys.exit(f"FAILED: {failure}")
