"""What an administrator tries before going live. These columns run on the default timings."""

from itertools import combinations

from clusterctl.lab import faults, inside, plan
from tests.support.interruptions import interrupt
from tests.system.acceptance.cluster import PAIR, Cluster, other
from tests.system.acceptance.columns import Event, crash

STALL_S = 2.0
"""Half the default tolerance, so that a busy machine does not make it last longer than that."""
_UNITS = "clusterctl-agent clusterctl-etcd clusterctl-enrolment"


def stall(cluster: Cluster, server: str) -> None:
    """Owner and standby stall, and the owner loses its links. Nothing may restart or move."""
    with cluster.undisturbed():
        for name, is_stall in ((server, True), (other(server), True), (server, False)):
            cluster.say(f"  {'stall' if is_stall else 'link loss'}: {name}")
            interrupt(cluster.plan, name, STALL_S, stall=is_stall)
            cluster.settle()


def client_cable(cluster: Cluster, server: str) -> None:
    """The owner's cable to the clients is pulled, and stays out until the groups have moved."""
    if cluster.servers == PAIR:  # two servers cannot tell whose port drops traffic
        port = plan.port_name(cluster.plan.server(server), "public")
        inside.run_in_lab(cluster.plan, ["ip", "link", "set", port, "down"])
        cluster.serves()
        inside.run_in_lab(cluster.plan, ["ip", "link", "set", port, "up"])
        return
    faults.cut(cluster.plan, [faults.Cut(server, "public")])
    cluster.serves()
    faults.heal(cluster.plan)


def private_switch(cluster: Cluster, server: str) -> None:
    """The private switch dies, and later the owner."""
    with cluster.undisturbed():
        # Only between the servers: the observer reaches the store on this network.
        pairs = combinations(cluster.servers, 2)
        faults.cut(cluster.plan, [faults.Cut(one, "private", peer) for one, peer in pairs])
        cluster.wait(lambda: _unnoticed(cluster, "private"))
        cluster.serves()
    crash(cluster, server)
    cluster.serves()
    faults.heal(cluster.plan)


def _unnoticed(cluster: Cluster, network: str) -> list[str]:
    said = [item["text"] for item in cluster.status()["attention"]]
    return [] if any(network in text for text in said) else [f"status does not name {network}"]


def plug(cluster: Cluster, server: str) -> None:
    """The owner's plug is pulled, so its BMC is dead too. A mirror needs only a watchdog."""
    watchdog = "watchdog={device: /run/watchdog, timeout: 5s}"
    lines = [("set", f"server/{name}", watchdog) for name in PAIR]
    proofs = "proofs=[released, fenced, confirmed, expired]"
    diskless = (cluster.group(row) for row in cluster.rows if not row.mirror_mib)
    with cluster.undisturbed():
        cluster.ctl_each([*lines, *(("set", f"group/{name}", proofs) for name in diskless)])
        cluster.wait(lambda: _not_promised(cluster, server))
    _set_bmc(cluster, server, "dead")
    cluster.intend_shutdown(server, forced=True)
    cluster.press("off", server)
    cluster.serves()
    _set_bmc(cluster, server, "ok")
    cluster.press("on", server)


def _not_promised(cluster: Cluster, server: str) -> list[str]:
    said = cluster.ctl("events", "--name", "self_fencing_promised", "--server", server).stdout
    return [] if "self_fencing_promised" in said else [f"{server} does not rely on its watchdog"]


def _set_bmc(cluster: Cluster, server: str, mode: str) -> None:
    inside.ask_daemon(cluster.plan, {"do": "bmc", "server": server, "mode": mode})


def first_server(cluster: Cluster, server: str) -> None:
    """The server that ran `cluster init` dies with all its state, and a blank one joins."""
    cluster.move(cluster.rows, "n1")
    cluster.settle()
    disabled = "/etc/clusterctl/disabled"
    cluster.shell("n1", f"mkdir -p {disabled}; cd {disabled}; touch agent etcd enrolment; sync")
    boot = cluster.boot_id("n1")
    crash(cluster, "n1")
    cluster.serves()
    cluster.wait(lambda: ["n1 has not booted"] * (cluster.boot_id("n1") in (boot, "")))
    cluster.shell("n2", "clusterctl cluster token --server n1 --replace >/srv/token")
    addresses = " ".join(
        f"--address {cluster.plan.server('n1').addresses[name]}" for name in ("private", "public")
    )
    script = f"""
        until systemctl is-system-running --wait | grep -E 'running|degraded'; do sleep 0.2; done
        systemctl stop {_UNITS}
        find /var/lib/clusterctl -mindepth 1 -delete
        find /etc/clusterctl -mindepth 1 -maxdepth 1 ! -name secrets -exec rm -r {{}} +
        clusterctl cluster join - --server n1 {addresses} </srv/token
    """
    cluster.shell("n1", script)


SITE_COLUMNS: dict[str, Event] = {
    "stall": stall,
    "client-cable": client_cable,
    "private-switch": private_switch,
    "first-server": first_server,
    "plug": plug,
}
