"""Events that are harder on two servers, because the store then loses its quorum."""

import time

from clusterctl.lab import faults, inside, power
from tests.system.acceptance.cluster import PAIR, Cluster, other
from tests.system.acceptance.columns import Event, crash
from tests.system.acceptance.evidence import Intended

REVENGE_S = 8.0
"""Time for a rebooted loser to fence the winner, if it wrongly would: twice the stall tolerance."""


def standby_crash(cluster: Cluster, server: str) -> None:
    """The standby's kernel panics. Writes may wait for the fence, but no workload restarts."""
    with cluster.undisturbed():
        crash(cluster, other(server))


def partition(cluster: Cluster, server: str) -> None:
    """All links between the servers are cut, and stay cut until the loser has booted again.

    Delays choose the winner, so a busy machine may let either win, or both shots land. But each
    server goes down at most once: the judge counts a second time as a needless reset.
    """
    boots = {name: cluster.boot_id(name) for name in PAIR}
    began = time.monotonic()

    def losers() -> list[str]:
        return [name for name in PAIR if cluster.boot_id(name) != boots[name]]

    cluster.say("  cut: all links between the servers")
    cuts = [faults.Cut(server, network, other(server)) for network in ("private", "public")]
    faults.cut(cluster.plan, cuts)
    cluster.wait(lambda: [] if losers() else ["neither server is fenced"])
    loser = losers()[0]
    cluster.say(f"  {loser} is fenced")
    cluster.log.append(Intended(loser, began, forced=True))
    cluster.wait(lambda: [] if cluster.boot_id(loser) or _all_off(cluster) else [f"{loser} is off"])
    if _all_off(cluster):
        cluster.say("  both shots landed, which takes an operator")
        cluster.log.append(Intended(other(loser), began, forced=True))
        cluster.press("on", *PAIR)
    else:
        cluster.serves()
        cluster.wait(lambda: _agent_missing(cluster, loser))
        time.sleep(REVENGE_S)
        cluster.serves()
    faults.heal(cluster.plan)


def _all_off(cluster: Cluster) -> bool:
    return not any(power.read(cluster.plan.node_directory(name)).on for name in PAIR)


def _agent_missing(cluster: Cluster, server: str) -> list[str]:
    running = inside.processes(power.read(cluster.plan.node_directory(server)))
    return [] if running["pulse"] else [f"the agent of {server} has not started"]


PAIR_COLUMNS: dict[str, Event] = {"standby-crash": standby_crash, "partition": partition}

NEED_THREE = {
    "plug": "a pair accepts no proof `expired`; behind a dead BMC it waits for `fence confirm`",
}
"""Columns that a pair is not meant to pass, with the reason."""
