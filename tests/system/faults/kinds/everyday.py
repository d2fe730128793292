"""What people and their tools do to a cluster on ordinary days. Most of it must cost no server."""

import random
import time

from clusterctl.lab import plan
from tests.system.faults.bed import Bed
from tests.system.faults.kinds.controllers import with_bmc
from tests.system.faults.kinds.kind import Fault, kind

PREFIX = 24
TAKING_OFF = "/run/taking-off"
TYPO = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: typo-{number}}}
spec: {{group: {group}, type: {spec}}}
---
"""
SCRIPT = '{{text: "#!/bin/sh\\nexec appctl {0}\\n"}}'
TYPOS = (
    "application, command: [/usr/bin/pyhton3, -m, exporter]",
    "floating-ip, address: 10.77.2.177/24, interface: ehtl",
    f"script, start: {SCRIPT.format('start')}, stop: {SCRIPT.format('stop')}",
)


@kind(
    "network-restarted", "addresses of a network are set anew, others lost", (0.1, 3), serves=True
)
def network(bed: Bed, rng: random.Random) -> Fault:
    """The way of network managers: they take off what they did not set themselves."""
    server = bed.owner(rng.choice(bed.groups))
    name = rng.choice(("public", "public", "private"))
    own, interface = bed.plan.server(server).addresses[name], plan.INTERFACES[name]
    steps = f"address flush dev {interface} scope global"
    if name == "public" and len(bed.plan.servers) > 2:
        # The lab has no stall tolerance, so a longer loss of this network rightly moves the groups.
        steps += f"\naddress replace {own}/{PREFIX} dev {interface}"
    flush = ("sh", "-c", 'echo "$1" | ip -batch -', "sh", steps)
    assert bed.on(server, *flush), f"{interface} of {server} can not be flushed"

    def heal() -> None:
        if bed.running(server):
            bed.on(server, "ip", "address", "replace", f"{own}/{PREFIX}", "dev", interface)

    return Fault((server,), heal, f"{server} {name}")


@kind("address-taken-off", "an address is removed by hand again and again", (5, 15), serves=True)
def address(bed: Bed, rng: random.Random) -> Fault:
    group = rng.choice(bed.groups)
    server, own = bed.owner(group), f"{bed.addresses[group]}/{PREFIX}"
    once = f"ip address del {own} dev {plan.INTERFACES['public']}"
    loop = f"while test -e {TAKING_OFF}; do {once}; sleep {rng.uniform(1.2, 4.0):.1f}; done"
    start = f"touch {TAKING_OFF}; setsid -f sh -c '{loop}' <&- >&- 2>&-"
    assert bed.on(server, "sh", "-c", start), f"nothing can be started on {server}"

    def heal() -> None:
        if bed.running(server):
            bed.on(server, "rm", "-f", TAKING_OFF)

    return Fault((server,), heal, f"{server} {own}")


@kind("dependency-away", "what a program needs is away: it starts nowhere", (2, 25), spares=True)
def dependency(bed: Bed, rng: random.Random) -> Fault:
    """Of the group that was longest without it: who fails again and again, with no good run in
    between, is tried ever more slowly, and that is right."""
    group = min(rng.sample(bed.groups, len(bed.groups)), key=lambda name: bed.took_away[name])
    bed.took_away[group] = time.monotonic()
    switch = bed.dependency(group)
    switch.touch()
    blocked = "the program can start nowhere"
    return Fault(bed.servers, lambda: switch.unlink(missing_ok=True), group, blocked)


@kind(
    "switched-off",
    "somebody switches a server off; its BMC lives and says so",
    (2, 12),
    survived=True,
)
def switched_off(bed: Bed, rng: random.Random) -> Fault:
    return _switch_off(bed, bed.pick(rng))


def _switch_off(bed: Bed, server: str) -> Fault:
    """The cluster may have switched it on again before anybody can look."""
    bed.cluster.break_("power", server, "off")
    return Fault((server,), lambda: bed.power_on(server), server)


@kind("switched-off-bmc-slow", "the same, and its BMC takes 3 s a command", (6, 20))
def switched_off_slow(bed: Bed, rng: random.Random) -> Fault:
    server = bed.pick(rng)
    bed.cluster.break_("bmc", server, "slow")
    fault = _switch_off(bed, server)
    return with_bmc(bed, "slow", server, fault, "the BMC is slower than the time-out")


@kind(
    "two-typos", "two new resources that can start nowhere, taken back later", (5, 20), serves=True
)
def typos(bed: Bed, rng: random.Random) -> Fault:
    chosen = rng.sample(TYPOS, 2)
    groups = rng.choices(bed.groups, k=2)
    refs = [f"resource/typo-{number}" for number in range(2)]
    texts = [
        TYPO.format(number=number, group=group, spec=spec)
        for number, (group, spec) in enumerate(zip(groups, chosen, strict=True))
    ]
    bed.apply("".join(texts), *refs)
    return Fault(bed.servers, lambda: bed.take_back(*refs), " ".join(groups))
