"""keepalived under the same crash: the same kind of lab, service and client. It fences nobody."""

import asyncio
import shlex
import shutil
import sys
from collections.abc import Iterator
from typing import Any

from clusterctl.demo.story import ADDRESS, PORT, Client, Lab
from tests.benchmarks import place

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
    if shutil.which("keepalived") is None:
        print("keepalived is not installed: no comparison", file=sys.stderr)
        return
    with place.lab_of("default", "", "--bare") as lab:
        for server in place.SERVERS:
            _start(lab, server)
        outages = asyncio.run(_crashes(lab, runs))
    yield from ({"benchmark": "keepalived", "value": ms} for ms in outages)


def _start(lab: Lab, server: str) -> None:
    service = shlex.join(place.service_command("0.0.0.0", PORT))
    script = f"""exec </dev/null >/dev/null 2>&1
printf %s "$0" >/run/keepalived.conf
setsid -f {service} && keepalived --vrrp -f /run/keepalived.conf"""
    priority = 200 - 50 * place.SERVERS.index(server)
    lab.lab("exec", server, "--", "sh", "-c", script, CONFIGURATION % priority)


def _holder(lab: Lab) -> str:
    return next(s for s in place.SERVERS if ADDRESS in lab.lab("exec", s, "--", "ip", "address"))


async def _crashes(lab: Lab, runs: int) -> list[float]:
    outages = []
    async with Client(lab) as client:
        for _ in range(runs):
            victim = _holder(lab)
            await asyncio.sleep(place.QUIET_S)
            seen = len(client.outages)
            lab.lab("crash", victim)
            outages.append((await client.next_outage(seen)).ms)
            lab.lab("power", victim, "off")
            lab.lab("power", victim, "on")
            _start(lab, victim)
    return outages
