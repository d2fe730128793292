"""Outages as a client sees them: what is broken, and what the cluster did until it was answered.

Each fault prepares the roles that it needs, waits until the machine is quiet, breaks one thing, and
returns one run. Its `spent` divides the outage by the events of that run.
"""

import asyncio
import json
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from clusterctl.lab import faults, inside, plan
from clusterctl.lab.demo.story import ADDRESS, Client, Lab, Outage
from reconciler.decide.records import EventRecord
from tests.benchmarks import machine, place
from tests.benchmarks.observer import Observer
from tests.support.lab.etcd_leader import make_leader

Run = dict[str, Any]
Fault = Callable[[Observer, Client], Awaitable[Run]]
WINDOW_S = 0.5
RECONNECTED_S = 15.0

# Each part ends at the first event with this name and these fields.
Parts = Mapping[str, tuple[str, Mapping[str, str]]]
WEB = {"group": "web"}
ADDRESS_UP = ("resource_started", {"resource": "web-address"})
TAKEOVER: Parts = {"grant": ("group_granted", WEB), "address": ADDRESS_UP}
MOVE: Parts = {"stop": ("group_stopped", WEB), "release": ("group_released", WEB), **TAKEOVER}
NOTICE: Parts = {"noticing": ("resource_drifted", WEB)}
SERVICE = "launch and the service's start"


async def crash(cluster: Observer, client: Client, button: str = "crash") -> Run:
    """The owner's server; neither the store's leader nor the coordinator."""
    coordinator = await _coordinator(cluster)
    victim = next(s for s in (await owner_of(cluster), *place.SERVERS) if s != coordinator)
    return await _crash(cluster, client, victim, coordinator, button)


async def power_loss(cluster: Observer, client: Client) -> Run:
    """The same server loses its power, and its BMC says so."""
    return await crash(cluster, client, "off")


async def cable(cluster: Observer, client: Client) -> Run:
    """The owner's cable to the clients."""
    lab, owner, told = (
        plan.load(cluster.lab.directory),
        await owner_of(cluster),
        await machine_before(),
    )
    seen, began = len(client.outages), time.time()
    faults.cut(lab, [faults.Cut(owner, "public")])
    try:
        outage = await client.next_outage(seen)
    finally:
        faults.heal(lab)
    events = await cluster.events(began, "group_online")
    await asyncio.sleep(RECONNECTED_S)
    parts = {"stall tolerance": ("resource_stopped", WEB), **MOVE}
    return _run(outage, events, parts, SERVICE) | told


def with_slow_bmc(fault: Fault) -> Fault:
    async def measure(cluster: Observer, client: Client) -> Run:
        lab = plan.load(cluster.lab.directory)

        def set_mode(mode: str) -> None:
            for server in place.SERVERS:
                inside.ask_daemon(lab, {"do": "bmc", "server": server, "mode": mode})

        await asyncio.to_thread(set_mode, "slow-off")
        try:
            return await fault(cluster, client)
        finally:
            await asyncio.to_thread(set_mode, "ok")

    return measure


async def crash_head(cluster: Observer, client: Client) -> Run:
    """The owner's server, which is the coordinator and leads the store too."""
    coordinator = await _coordinator(cluster)
    return await _crash(cluster, client, coordinator, coordinator)


async def _crash(
    cluster: Observer, client: Client, victim: str, head: str, button: str = "crash"
) -> Run:
    await cluster.leader()
    await make_leader(cluster.store, head)
    if await owner_of(cluster) != victim:
        await _command(cluster, "move", "web", "--to", victim)
    boot = (await cluster.records()).sessions[victim].boot_id
    told = await machine_before()
    roles = {"leader": await cluster.leader(), "coordinator": await _coordinator(cluster)}
    if set(roles.values()) != {head}:
        told["roles"] = {role: server == victim for role, server in roles.items()}
    seen, began = len(client.outages), time.time()
    await asyncio.to_thread(place.press, cluster.lab, victim, button)
    outage = await client.next_outage(seen)
    if button == "off":
        await asyncio.to_thread(place.press, cluster.lab, victim, "on")
    await cluster.records(lambda r: victim in r.sessions and r.sessions[victim].boot_id != boot)
    await asyncio.to_thread(place.wait_online, cluster.lab, f"on-{victim}")
    about = {"server": victim}
    parts: Parts = {
        "two missed heartbeats": ("server_suspected", about),
        "the other heartbeats, the election, and the challenge": ("server_challenged", about),
        "time for an answer": ("fence_requested", about),
        "the BMC switches off": ("power_off", {}),
        "reading that back, and probe of the address": ("fence_executed", about),
        **TAKEOVER,
    }
    if button == "off":
        parts = {
            "until the simulated BMC reports off": ("power_off", {}),
            "suspicion, challenge, and reading the BMC": ("fence_requested", about),
            "reading it again, and probe of the address": ("fence_executed", about),
            **TAKEOVER,
        }
    events = [*await cluster.events(began, "group_online"), *power_events(cluster.lab, victim)]
    return _run(outage, events, parts, SERVICE) | told


def power_events(lab: Lab, server: str) -> list[EventRecord]:
    history = plan.load(lab.directory).node_directory(server) / "power-history.jsonl"
    return [
        EventRecord(id="", name=f"power_{line['power']}", server=server, at_wall=line["wall"])
        for line in map(json.loads, history.read_text().splitlines())
    ]


async def kill_service(cluster: Observer, client: Client) -> Run:
    """SIGKILL to the program."""
    record = "/run/clusterctl/runners/web-server/runner.json"
    text = place.run_on(cluster.lab, await owner_of(cluster), "cat", record)
    kill = ("kill", "-9", str(json.loads(text)["main"]["pid"]))
    return await _in_place(cluster, client, kill, NOTICE, SERVICE)


async def delete_address(cluster: Observer, client: Client) -> Run:
    """The floating address, removed by hand."""
    delete = ("ip", "address", "del", f"{ADDRESS}/24", "dev", "eth1")
    parts = {**NOTICE, "probe and adding of the address": ADDRESS_UP}
    return await _in_place(cluster, client, delete, parts, "the client's next request")


async def _in_place(
    cluster: Observer, client: Client, command: Sequence[str], parts: Parts, rest: str
) -> Run:
    owner, told = await owner_of(cluster), await machine_before()
    seen, began = len(client.outages), time.time()
    place.run_on(cluster.lab, owner, *command)
    await asyncio.sleep(WINDOW_S)
    events = await cluster.events(began, "resource_drift_ended")
    ms = await _longest(client, seen, began)
    outage = next((each for each in client.outages[seen:] if each.ms == ms), None)
    return (_run(outage, events, parts, rest) if outage else {"ms": ms}) | told


async def move(cluster: Observer, client: Client) -> Run:
    """The group to another server, as an operator asks."""
    told = await machine_before()
    seen, began = len(client.outages), time.time()
    await _command(cluster, "move", "web")
    outage = await client.next_outage(seen)
    return _run(outage, await cluster.events(began, "group_online"), MOVE, SERVICE) | told


FAULTS: dict[str, Fault] = {
    "crash": crash,
    "crash-head": crash_head,
    "crash-slow-bmc": with_slow_bmc(crash),
    "power-loss": power_loss,
    "power-loss-slow-bmc": with_slow_bmc(power_loss),
    "cable": cable,
    "kill": kill_service,
    "address": delete_address,
    "move": move,
}


def _run(outage: Outage, events: Sequence[EventRecord], parts: Parts, rest: str) -> Run:
    return {"ms": outage.ms, "spent": divide(outage, events, parts, rest)}


def divide(
    outage: Outage, events: Sequence[EventRecord], parts: Parts, rest: str
) -> dict[str, float]:
    """Return the milliseconds of each part. One without an event counts towards the next."""
    spent, at = {}, outage.began
    for part, (name, fields) in parts.items():
        fitting = (e for e in events if e.name == name and fields.items() <= e.fields.items())
        if event := next((e for e in fitting if e.at_wall >= outage.began), None):
            end = min(max(at, event.at_wall), outage.ended)
            spent[part], at = end - at, end
    spent[rest] = outage.ended - at
    return {part: round(seconds * 1000, 1) for part, seconds in spent.items()}


async def machine_before() -> Run:
    busy = await asyncio.to_thread(machine.busy_percent, place.QUIET_S)
    return {"busy_percent": busy, "load": machine.load()}


async def _longest(client: Client, seen: int, began: float) -> float:
    """Milliseconds of the longest outage so far: a loaded machine leaves small gaps of its own."""
    await asyncio.sleep(WINDOW_S)
    found = [outage.ms for outage in client.outages[seen:] if outage.ended >= began]
    return max(found, default=float(client.gap_ms))


async def _command(cluster: Observer, *words: str) -> None:
    """Run it in a thread, so that the client's reports are read meanwhile."""
    await asyncio.to_thread(cluster.lab.clusterctl, *words)


async def owner_of(cluster: Observer) -> str:
    return (await cluster.records(lambda r: r.groups["web"].owner)).groups["web"].owner or ""


async def _coordinator(cluster: Observer) -> str:
    coordinator = (await cluster.records(lambda r: r.coordinator)).coordinator
    assert coordinator is not None
    return coordinator.server
