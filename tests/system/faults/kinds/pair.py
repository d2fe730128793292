"""What only a pair meets: a server that stays away, and faults that wait for an operator."""

import random

from tests.system.faults.bed import PATIENCE_S, Bed
from tests.system.faults.kinds.kind import Fault, kind

HOLD_S = (8.0, 15.0)


def _set_programs(bed: Bed, server: str, *, enabled: bool) -> None:
    for program in ("agent", "etcd"):
        bed.program(server, program, enabled=enabled)


@kind(
    "peer-stays-away",
    "a server dies, and boots without its agent and etcd",
    HOLD_S,
    pair_only=True,
    survived=True,
)
def stays_away(bed: Bed, rng: random.Random) -> Fault:
    server = bed.pick(rng)
    _set_programs(bed, server, enabled=False)
    bed.crash(server)

    def heal() -> None:
        _set_programs(bed, server, enabled=True)
        bed.power_on(server)

    return Fault((server,), heal, server)


@kind("one-boots-alone", "both servers go off, and one boots", HOLD_S, alone=True, pair_only=True)
def boots_alone(bed: Bed, rng: random.Random) -> Fault:
    """It cannot know that its peer wrote nothing more."""
    first, second = rng.sample(bed.servers, 2)
    handle = bed.cut(*((server, "--network", "management") for server in bed.servers))
    for server in bed.servers:
        bed.cluster.break_("power", server, "off")
    bed.uncut(handle)
    bed.power_on(first)
    why = "it may be stale"
    return Fault(bed.servers, lambda: bed.power_on(second), first, why, waits=True)


@kind(
    "stale-boots-alone",
    "the survivor dies too, and the server that missed its writes is back",
    HOLD_S,
    alone=True,
    pair_only=True,
)
def stale(bed: Bed, rng: random.Random) -> Fault:
    away = stays_away(bed, rng)
    (survivor,) = bed.others(*away.targets)
    for group in bed.groups:
        bed.cluster.wait_group(on=survivor, name=group, timeout_s=PATIENCE_S)
    bed.cluster.eventually(lambda: bed.running(*away.targets), "the other boots", PATIENCE_S)
    bed.crash(survivor)
    away.heal()
    return Fault(bed.servers, lambda: bed.power_on(survivor), away.detail, "it is stale", True)


@kind("plug-pulled", "a server and its BMC lose their power", HOLD_S, alone=True, pair_only=True)
def plug(bed: Bed, rng: random.Random) -> Fault:
    server = bed.pick(rng)
    (survivor,) = bed.others(server)
    bed.cluster.break_("bmc", server, "dead")
    bed.cluster.break_("power", server, "off")

    def confirm() -> None:
        words = ("fence", "confirm", server, "--yes-i-mean", server, "--reason", "no plug")
        answer = bed.cluster.break_("exec", survivor, "--", "clusterctl", *words, check=False)
        assert answer.status == 0, f"fence confirm: {answer.out}{answer.err}"

    def heal() -> None:
        bed.cluster.break_("bmc", server, "ok")
        bed.power_on(server)

    return Fault((server,), heal, server, "the BMC does not answer", waits=True, remedy=confirm)
