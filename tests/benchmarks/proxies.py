"""A planned move of an address between running HAProxys, beside that of a bare address.

Both groups live in one lab and take turns, so that they meet the same machine. The same HAProxys
answer on both addresses, but the group `bare` knows nothing of them.
"""

import asyncio
import shutil
import time
from collections.abc import Iterator

from clusterctl.lab.demo.story import ADDRESS, PORT, Client, Lab
from clusterctl.lab.plan import LabError
from tests.benchmarks import faults, place
from tests.benchmarks.faults import Parts, Run
from tests.benchmarks.observer import Observer, observing

GROUPS = {"bare": "10.77.2.99", "proxies": ADDRESS}
MOVES_PER_RUN = 4
"""The client asks every 5 ms, which is much of such an outage, so a median needs more moves."""
GAP_MS = 5
_SETTINGS = f"""frontend web
    mode http
    timeout client 5s
    bind :{PORT}
    http-request return status 200 content-type text/plain lf-string "%[hostname]"
"""
_GROUP = """apiVersion: clusterctl/v1
kind: Group
metadata: {{name: {0}}}
spec: {{}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {0}-address}}
spec: {{group: {0}, type: floating-ip, address: {1}/24}}
---
"""
_PROXY = """apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: haproxy}}
spec:
  group: proxies
  type: application
  command: [{0}, -db, -f, /srv/haproxy.cfg]
  runs: everywhere
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {{name: haproxy-answers}}
spec: {{type: http, target: resource/haproxy, url: "http://127.0.0.1:{1}/", interval: 5s}}
"""


def measure(runs: int) -> Iterator[Run]:
    if (program := shutil.which("haproxy", path="/usr/sbin")) is None:
        raise LabError("haproxy is not installed; next: sh packaging/tools/setup.sh bench")
    with place.lab_of("default", "") as lab:
        (lab.directory / "shared/haproxy.cfg").write_text(_SETTINGS)
        groups = "".join(_GROUP.format(*one) for one in GROUPS.items())
        place.apply(lab, groups + _PROXY.format(program, PORT))
        place.settle(lab, *GROUPS)
        yield from asyncio.run(_take_turns(lab, runs * MOVES_PER_RUN))


async def _take_turns(lab: Lab, moves: int) -> list[Run]:
    async with observing(lab) as cluster:
        targets = (place.SERVERS[(number + 1) % len(place.SERVERS)] for number in range(moves))
        return [await _move(cluster, group, target) for target in targets for group in GROUPS]


async def _move(cluster: Observer, group: str, target: str) -> Run:
    async with Client(cluster.lab, GAP_MS, GROUPS[group]) as client:
        told, began = await faults.machine_before(), time.time()
        await asyncio.to_thread(cluster.lab.clusterctl, "move", group, "--to", target)
        outage = await client.next_outage(0)
    about = {"group": group}
    parts: Parts = {
        "stop": ("group_stopped", about),
        "release": ("group_released", about),
        "grant": ("group_granted", about),
    }
    spent = faults.divide(outage, await cluster.events(began, "group_online"), parts, "address")
    return {"benchmark": f"move-{group}", "value": outage.ms, "spent": spent, **told}
