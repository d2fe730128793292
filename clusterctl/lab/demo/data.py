"""Runs `clusterctl demo --data`: PostgreSQL on a mirrored disk survives a power loss.

A client inserts rows all the time, and counts them after each outage. Each step is a command that a
user could type. Called by `commands/demo.py`.
"""

import asyncio
import json
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clusterctl.client.connection import CliContext
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.lab.demo import rows as rows_program
from clusterctl.lab.demo.lab_program import LabProgram
from clusterctl.lab.demo.live import live_table
from clusterctl.lab.demo.story import Lab, events_since
from clusterctl.lab.examples import EXAMPLES
from clusterctl.render.mirrors import mark
from clusterctl.render.progress import amount
from clusterctl.render.timeline import Step, failover_steps, timeline_lines
from clusterctl.text.notes import say
from clusterctl.text.style import Style
from clusterctl.text.table import table
from clusterctl.views.cluster_state import ClusterState
from clusterctl.views.mirrors import KINDS, mirrors_of
from reconciler.decide.records import EventRecord

ADDRESS, PORT = "10.77.2.101", 5432
GROUP, MIRROR = "db", "db-data"
EXAMPLE = EXAMPLES / "03-postgres-mirror"
STEP_S = 180.0
EVENTS_S = 20.0
"""How long to wait for events to appear in the store.

All other writes take priority over events.
"""


@dataclass(frozen=True, slots=True)
class RowOutage:
    """A period in which no insert was acknowledged, and the row counts after that period.

    `missing` counts rows that were acknowledged but are lost. `unanswered` counts rows that exist
    although the client received no acknowledgement.
    """

    ms: float
    began: float
    ended: float
    acknowledged: int
    missing: int
    unanswered: int


class RowClient(LabProgram):
    """Runs the program that inserts rows inside the lab.

    `acknowledged` is the number of acknowledged rows that the program last reported.
    """

    def __init__(self, lab: Lab) -> None:
        super().__init__(lab.directory, [rows_program.__file__, ADDRESS, str(PORT)], STEP_S)
        self.acknowledged = 0
        self.missing: int | None = None
        self.outages: list[RowOutage] = []

    def hear(self, event: str, said: dict[str, Any]) -> None:
        if event == "outage":
            self.outages.append(RowOutage(**said))
        else:
            self.acknowledged = int(said["acknowledged"])
            self.missing = said.get("missing", self.missing)

    async def next_outage(self, seen: int) -> RowOutage:
        """Wait until more than `seen` outages were reported, and return the first new outage.

        Raises `Failure` on timeout.
        """
        await self.until(lambda: len(self.outages) > seen, "the database did not accept rows again")
        return self.outages[seen]

    async def more(self, count: int) -> None:
        """Wait until `count` more rows are acknowledged."""
        wanted = self.acknowledged + count
        await self.until(lambda: self.acknowledged >= wanted, f"{count} more inserts timed out")


def require_postgres() -> None:
    """Raise `Failure` if PostgreSQL is not installed."""
    if not any(Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        text = "the servers of the lab need PostgreSQL, which is not installed on this machine"
        raise Failure(text, ExitCode.FAILED, "apt-get install postgresql")


def build(lab: Lab) -> None:
    """Start a lab, apply the example specs, and wait until the mirrored disk is in sync."""
    say("Three servers on this machine, each with its own network, processes, disk and BMC.")
    step("clusterctl lab up --servers 3 --detach")
    began = time.monotonic()
    lab.up(3, lambda line: say(f"  {line}"))
    say(f"  up in {time.monotonic() - began:.0f} s")
    step("clusterctl apply -f examples/03-postgres-mirror")
    say(indented(lab.clusterctl("apply", "-f", str(EXAMPLE))))
    lab.wait_servers(3)
    lab.clusterctl("wait", f"group/{GROUP}", "--for", "online", "--timeout", "120s")
    wait_in_sync(lab)
    step(f"clusterctl mirror status {MIRROR}")
    say(indented(lab.clusterctl("mirror", "status", MIRROR)))


def wait_in_sync(lab: Lab, timeout_s: float = STEP_S) -> None:
    """Wait until both copies of the mirrored disk have all data."""
    deadline = time.monotonic() + timeout_s
    while (state := status(lab)["state"]) != "in-sync":
        if time.monotonic() > deadline:
            raise Failure(f"{MIRROR} is {state}", ExitCode.TIMEOUT)
        time.sleep(0.2)


def status(lab: Lab) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(lab.clusterctl("mirror", "status", MIRROR, "-o", "json"))
    return found


async def tell(cli: CliContext, lab: Lab) -> None:
    """Run all steps of the demo. Raises `Failure` if an acknowledged row is lost."""
    async with RowClient(lab) as client:
        say(f"\nA client inserts numbered rows at {ADDRESS}:{PORT}, one after the other.")
        await client.more(200)
        lost, victim = await _power_loss(cli, lab, client)
        await _way_back(cli, lab, client, victim)
        moved = await _move(cli, lab, client, victim)
    _report(client, ((f"power loss of {victim}", lost), (f"planned move to {victim}", moved)))


async def _power_loss(cli: CliContext, lab: Lab, client: RowClient) -> tuple[RowOutage, str]:
    victim = await asyncio.to_thread(lab.owner, GROUP)
    seen = len(client.outages)
    step(f"clusterctl lab power {victim} off        # the owner loses its power")
    async with _shown(cli, client):
        await asyncio.to_thread(lab.lab, "power", victim, "off")
        outage = await client.next_outage(seen)
        while await asyncio.to_thread(lab.owner, GROUP) == victim:
            # This outage was only a slow answer before the power loss.
            outage = await client.next_outage(len(client.outages))
        await client.more(50)
    say(_described(outage))
    say("\nThe failover, in milliseconds after the last acknowledged row:")
    say(indented("\n".join(_timeline(lab, outage, victim))))
    return outage, victim


def _timeline(lab: Lab, outage: RowOutage, victim: str) -> list[str]:
    """Return the failover timeline: cluster actions, resource starts, and the first new row."""
    deadline = time.monotonic() + EVENTS_S
    while True:
        events = [EventRecord.model_validate(one) for one in events_since(lab, outage.began)]
        steps = failover_steps(events, group=GROUP, victim=victim, start_wall=outage.began)
        fenced = next((step.at_ms for step in steps if step.name == "fenced"), None)
        if fenced is not None and any(step.name == "activated" for step in steps):
            break
        if time.monotonic() > deadline:
            raise Failure("the failover was not preceded by a fence", ExitCode.FAILED)
        time.sleep(0.5)
    found = [step for step in steps if step.name != "activated"]
    for event in events:
        at_ms = (event.at_wall - outage.began) * 1000
        mine = event.name == "resource_started" and event.fields.get("group") == GROUP
        if mine and event.server != victim and fenced <= at_ms:
            found.append(Step(str(event.fields["resource"]), at_ms, event.server, event.name))
    found.append(Step("row", outage.ms, "client", "client_answered"))
    return timeline_lines(sorted(found, key=lambda step: step.at_ms), width=32)


async def _way_back(cli: CliContext, lab: Lab, client: RowClient, victim: str) -> None:
    """Wait until the failed server, which is powered on again after fencing, has resynchronised."""
    say(f"\n{victim} boots again. Its mirror is resynchronised while rows are being inserted:")
    async with _shown(cli, client):
        await asyncio.to_thread(lab.wait_servers, 3, STEP_S)
        await asyncio.to_thread(wait_in_sync, lab)
    found = await asyncio.to_thread(status, lab)
    copied, size = amount(found["copiedBytes"]), amount(found["sizeBytes"])
    say(f"  {victim} has all data again: {copied} of {size} were copied")
    step(f"clusterctl mirror verify {MIRROR}")
    say(indented(await asyncio.to_thread(lab.clusterctl, "mirror", "verify", MIRROR)))


async def _move(cli: CliContext, lab: Lab, client: RowClient, to: str) -> RowOutage:
    seen = len(client.outages)
    step(f"clusterctl move {GROUP} --to {to}")
    async with _shown(cli, client):
        said = await asyncio.to_thread(lab.clusterctl, "move", GROUP, "--to", to)
        outage = await client.next_outage(seen)
        await client.more(50)
    say(indented(said))
    say(_described(outage))
    return outage


def _of(outage: RowOutage) -> str:
    found = f"all {outage.acknowledged} are there"
    if outage.missing:
        found = f"{outage.missing} of {outage.acknowledged} are missing"
    more = f", plus {outage.unanswered} whose acknowledgement was lost" if outage.unanswered else ""
    return found + more


def _described(outage: RowOutage) -> str:
    length = f"  no row was acknowledged for {outage.ms / 1000:.2f} s"
    return f"{length}\n  of the acknowledged rows {_of(outage)}"


def _report(client: RowClient, outages: tuple[tuple[str, RowOutage], ...]) -> None:
    say("\nWhat the client saw:")
    rows = [(word, _of(outage), f"{outage.ms / 1000:.2f} s") for word, outage in outages]
    say(indented("\n".join(table(("EVENT", "ACKNOWLEDGED ROWS", "OUTAGE"), rows))))
    missing = sum(outage.missing for outage in client.outages) + (client.missing or 0)
    last = "none is missing" if not missing else f"{missing} are missing"
    say(f"  {client.acknowledged} rows were acknowledged in all; {last}")
    if missing:
        raise Failure(f"{missing} acknowledged rows are missing", ExitCode.FAILED)


@asynccontextmanager
async def _shown(cli: CliContext, client: RowClient) -> AsyncIterator[None]:
    def more(cluster: ClusterState, style: Style) -> tuple[str, ...]:
        cells = []
        for view in mirrors_of(cluster):
            found = f" {view.progress.percent:.0f} %" if view.progress else ""
            cells.append(f"{view.name} {mark(view, style)}{found}")
        return tuple(cells)

    def count() -> str:
        return f"{client.acknowledged} rows acknowledged"

    async with live_table(cli, kinds=KINDS, more=more, count=count):
        yield


def step(text: str) -> None:
    say(f"\n\x1b[1m$ {text}\x1b[0m" if sys.stdout.isatty() else f"\n$ {text}")


def indented(text: str) -> str:
    return "\n".join(f"  {line}" if line else "" for line in text.rstrip().splitlines())
