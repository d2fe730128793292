"""keepalived and Pacemaker under the same crash, with the same kind of lab, service and client."""

import asyncio
import os
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from clusterctl.lab import plan, power
from clusterctl.lab.demo.story import ADDRESS, PORT, Client, Lab
from tests.benchmarks import idle, pacemaker, place

CONFIGURATION = f"""global_defs {{
  vrrp_version 3
}}
vrrp_instance web {{
  state BACKUP
  nopreempt
  interface eth1
  virtual_router_id 51
  priority %d
  advert_int 0.1
  virtual_ipaddress {{
    {ADDRESS}/24
  }}
}}
"""


def measure(runs: int) -> Iterator[dict[str, Any]]:
    with place.lab_of("default", "", "--bare") as lab:
        if _installed("keepalived"):
            for server in place.SERVERS:
                _start_keepalived(lab, server)
            outages = asyncio.run(_crashes(lab, runs, _start_keepalived))
            yield from ({"benchmark": "keepalived", "value": ms} for ms in outages)
        if _installed(*pacemaker.PROGRAMS):
            yield from _pacemaker(lab, runs, tuned=False)
            yield from _pacemaker(lab, runs, tuned=True)


def two_node_pacemaker(runs: int) -> Iterator[dict[str, Any]]:
    """Measure Pacemaker on two servers, with its defaults and corosync's `two_node`."""
    if not _installed(*pacemaker.PROGRAMS):
        return
    start = partial(pacemaker.start, tuned=False)
    with place.lab_of("default", "", "--bare", servers=2) as lab:
        for server in place.servers_of(lab):
            start(lab, server)
        pacemaker.configure(lab, tuned=False)
        pacemaker.settle(lab)
        outages = asyncio.run(_crashes(lab, runs, start, pacemaker.settle))
    yield from ({"benchmark": "pacemaker-two-node", "value": ms} for ms in outages)


def _pacemaker(lab: Lab, runs: int, *, tuned: bool) -> Iterator[dict[str, Any]]:
    start = partial(pacemaker.start, tuned=tuned)
    for server in place.SERVERS:
        place.press(lab, server, "reset")
    for server in place.SERVERS:
        start(lab, server)
    pacemaker.configure(lab, tuned=tuned)
    if not tuned:
        pacemaker.settle(lab)
        for percent in idle.whole_servers(lab, ("corosync", "pacemaker")):
            yield {"benchmark": "pacemaker-idle", "value": percent}
    name = "pacemaker" if tuned else "pacemaker-default"
    outages = asyncio.run(_crashes(lab, runs, start, pacemaker.settle))
    yield from ({"benchmark": name, "value": ms} for ms in outages)


def _installed(*programs: str) -> bool:
    path = os.pathsep.join([*os.get_exec_path(), "/usr/sbin"])
    missing = [program for program in programs if shutil.which(program, path=path) is None]
    if missing:
        print(f"not installed, so not compared: {', '.join(missing)}", file=sys.stderr)
    return not missing


def _start_keepalived(lab: Lab, server: str) -> None:
    service = shlex.join(place.service_command("0.0.0.0", PORT))
    script = f"""exec </dev/null >/dev/null 2>&1
printf %s "$0" >/run/keepalived.conf
setsid -f {service} && keepalived --vrrp -f /run/keepalived.conf"""
    priority = 200 - 50 * place.SERVERS.index(server)
    place.run_on(lab, server, "sh", "-c", script, CONFIGURATION % priority)


def _holder(lab: Lab) -> str:
    return next(
        s for s in place.servers_of(lab) if ADDRESS in place.run_on(lab, s, "ip", "address")
    )


async def _crashes(
    lab: Lab,
    runs: int,
    start: Callable[[Lab, str], None],
    settle: Callable[[Lab], None] | None = None,
) -> list[float]:
    """`settle` is for a peer that fences, which must then have switched the victim off."""
    outages = []
    async with Client(lab) as client:
        for _ in range(runs):
            if settle:
                settle(lab)
            await asyncio.sleep(place.QUIET_S)
            victim, seen = _holder(lab), len(client.outages)
            place.press(lab, victim, "crash")
            outages.append((await client.next_outage(seen)).ms)
            if settle and power.read(plan.load(lab.directory).node_directory(victim)).on:
                raise plan.LabError(f"{victim} was taken over without a fence")
            place.press(lab, victim, "off")
            place.press(lab, victim, "on")
            start(lab, victim)
    return outages
