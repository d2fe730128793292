"""What a crash costs on two servers, beside three servers and two-node Pacemaker."""

import asyncio
import time
from collections.abc import Iterator, Sequence

from clusterctl.client.connection import CliContext
from clusterctl.client.settings import Choice
from clusterctl.lab import plan
from clusterctl.lab.demo.story import Client, Lab
from clusterctl.views.cluster_state import parse_kinds
from clusterctl.views.pair import PairState, protection
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import EventRecord, FenceOutcome
from tests.benchmarks import faults, peers, place
from tests.benchmarks.faults import Parts, Run
from tests.benchmarks.observer import Observer, observing

SERVERS = place.SERVERS[:2]
IDLE_S = 20.0
COMMITS = ("fence_confirmed", "group_granted")
"""Events that follow a commit. The first is missing if the answer to its commit came too late."""


def measure(runs: int) -> Iterator[Run]:
    with place.lab_of("default", place.web_specs(SERVERS), servers=len(SERVERS)) as lab:
        place.settle(lab, "web")
        yield {"benchmark": "pair-idle-log", "value": _idle_log_kib_a_day(lab)}
        yield from asyncio.run(_on_two(lab, runs))
    with place.lab_of("default", place.web_specs()) as lab:
        place.settle(lab, "web")
        yield from asyncio.run(_on_three(lab, runs))
    yield from peers.two_node_pacemaker(runs)


def _idle_log_kib_a_day(lab: Lab) -> int:
    folders = [plan.load(lab.directory).node_directory(server) / "log" for server in SERVERS]

    def size() -> int:
        return sum(path.stat().st_size for folder in folders for path in folder.glob("*.log"))

    place.quiet()
    before = size()
    time.sleep(IDLE_S)
    return round((size() - before) / 1024 * 86400 / IDLE_S)


async def _on_three(lab: Lab, runs: int) -> list[Run]:
    async with Client(lab) as client, observing(lab) as cluster:
        found = [await faults.crash(cluster, client) for _ in range(runs)]
    return [{"benchmark": "crash-of-three", "value": run.pop("ms"), **run} for run in found]


async def _on_two(lab: Lab, runs: int) -> list[Run]:
    async with Client(lab) as client, observing(lab) as cluster:
        return [run for _ in range(runs) for run in await _crash(cluster, client)]


async def _crash(cluster: Observer, client: Client) -> list[Run]:
    stored = await cluster.repository.read()
    specs = parse_kinds(stored, ("Server", "Group"), CliContext(Choice()).types())

    def is_protected(records: StoredRecords) -> bool:
        found = protection(specs, records)
        return found is not None and found.state is PairState.PROTECTED

    victim = await faults.owner_of(cluster)
    boot = (await cluster.records(is_protected)).sessions[victim].boot_id
    told = await faults.machine_before()
    seen, began = len(client.outages), time.time()
    await asyncio.to_thread(place.press, cluster.lab, victim, "crash")
    outage = await client.next_outage(seen)
    await cluster.records(lambda r: is_protected(r) and r.sessions[victim].boot_id != boot)
    protected_at = time.time()
    await asyncio.to_thread(place.wait_online, cluster.lab, f"on-{victim}")
    events = await cluster.events(began, "agent_started")
    started_at = next(event.at_wall for event in events if event.name == "agent_started")
    about = {"server": victim}
    parts: Parts = {
        "stall tolerance and fence delay": ("fence_requested", about),
        "the BMC switches off": ("power_off", {}),
        "reading that back, and probe of the address": ("fence_executed", about),
        "waking the spare, and the first commit": ("fence_confirmed", about),
        **faults.TAKEOVER,
    }
    power = faults.power_events(cluster.lab, victim)
    spent = faults.divide(outage, [*events, *power], parts, faults.SERVICE)
    return [
        {"benchmark": "pair-crash", "value": outage.ms, "spent": spent, **told},
        {"benchmark": "pair-crash-to-pacemaker", "value": outage.ms},
        {"benchmark": "pair-writable", "value": writable_ms(events)},
        {"benchmark": "pair-protected", "value": round((protected_at - started_at) * 1000)},
    ]


def writable_ms(events: Sequence[EventRecord]) -> float:
    """Return the time from the proof to the first commit after it. The events are in order."""
    proof = next(
        event.at_wall
        for event in events
        if event.name == "fence_executed" and event.fields["outcome"] == FenceOutcome.CONFIRMED_OFF
    )
    commit = next(e.at_wall for e in events if e.name in COMMITS and e.at_wall >= proof)
    return round((commit - proof) * 1000, 1)
