"""The columns of the table: events, each of which hits all rows of a lab at once.

An event gets a healthy cluster and the server that it happens to. When it returns, the runner waits
for the cluster to recover by itself, and asks the judge.
"""

from collections.abc import Callable

from tests.system.acceptance.cluster import Cluster, Failed, other
from tests.system.acceptance.restored import keeping_primaries

Event = Callable[[Cluster, str], None]

_STOPPING = ("--stop", "--yes", "--wait-timeout", "4m")
_FILLER = "/var/lib/clusterctl/filler"
_UNRELATED = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: unrelated}
spec: {startup: manual}
"""


def crash(cluster: Cluster, server: str) -> None:
    """The kernel panics. The cluster must fence the server and switch it on again."""
    cluster.intend_shutdown(server, forced=True)
    cluster.press("crash", server)


def move(cluster: Cluster, server: str) -> None:
    cluster.move(cluster.rows, other(server))


def reboot(cluster: Cluster, server: str) -> None:
    """Somebody reboots the server without telling the cluster."""
    boot = cluster.boot_id(server)
    cluster.intend_shutdown(server, forced=False)
    # The timer lets this shell end before the shutdown kills it.
    cluster.shell(
        server, "systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot"
    )
    cluster.wait(lambda: [f"{server} has not rebooted"] * (cluster.boot_id(server) in (boot, "")))


def package_upgrade(cluster: Cluster, server: str) -> None:
    """The packages of the workloads and of the cluster are upgraded, on the standby first."""
    for name in (other(server), server):
        for row in cluster.rows:
            cluster.shell(name, row.upgrade)
        cluster.shell(name, f"sh {cluster.plan.source}/packaging/deb/postinst configure 0.2.0")


def pause(cluster: Cluster, server: str) -> None:
    """During a pause, workloads are stopped, restarted or switched to the standby by hand."""
    cluster.ctl("pause", "--timeout", "4m")
    for row in cluster.rows:
        owner = cluster.owner(row)
        for name, script in zip((owner, other(owner)), row.by_hand, strict=True):
            cluster.shell(name, script)
    cluster.ctl("resume", "--yes")


def rename(cluster: Cluster, server: str) -> None:
    """Groups, resources and monitors get new names while each mirror's secondary is stale."""
    _isolate_secondaries(cluster)
    with keeping_primaries(cluster):
        cluster.suffix = f"-r{cluster.status()['revision']}"
        cluster.apply(cluster.all_specs(), "--prune", *_STOPPING)
    _rejoin_secondaries(cluster)


def rollback(cluster: Cluster, server: str) -> None:
    """A mistaken `apply` removes all groups while the secondaries are stale, and is rolled back."""
    _isolate_secondaries(cluster)
    with keeping_primaries(cluster):
        cluster.apply(_UNRELATED, "--prune", *_STOPPING)
        cluster.ctl("rollback", *_STOPPING)
    _rejoin_secondaries(cluster)


def full_disk(cluster: Cluster, server: str) -> None:
    """The disk with the agent's state, etcd and the mirror files fills up; the groups leave."""
    # Like a runaway log, the writer also takes whatever space is freed later.
    writer = f"while :; do cat /dev/zero >>{_FILLER} 2>/dev/null; touch /run/full; sleep 1; done"
    cluster.shell(server, f"rm -f /run/full; systemd-run --unit filler sh -c '{writer}'")
    cluster.shell(server, "until test -e /run/full; do sleep 0.2; done")
    cluster.serves()
    # The full disk may end a member, and a pair has no store until that server yields.
    cluster.move(cluster.rows, other(server), is_repeated=len(cluster.servers) == 2)
    cluster.serves()
    cluster.shell(server, f"systemctl stop filler; rm {_FILLER}")


def power_loss(cluster: Cluster, server: str) -> None:
    """All servers lose power at once. When it returns, this server boots last."""
    for name in cluster.servers:
        cluster.intend_shutdown(name, forced=True)
    cluster.press("off", *cluster.servers)
    cluster.press("on", *(name for name in cluster.servers if name != server))
    cluster.press("on", server)


def resync(cluster: Cluster, server: str) -> None:
    """The secondaries miss writes, as during a backup, and catch up."""
    _isolate_secondaries(cluster)
    _rejoin_secondaries(cluster)


def key_rotation(cluster: Cluster, server: str) -> None:
    """A step is refused until all servers use the previous keys; do what the refusal advises."""

    def refresh() -> None:
        for name in cluster.servers[1:]:
            cluster.shell(name, "clusterctl cluster refresh")

    def refusals() -> list[str]:
        try:
            cluster.shell("n1", "clusterctl cluster rotate-key")
        except Failed as refusal:
            return [str(refusal)]
        finally:
            refresh()
        return []

    for _ in range(2):
        cluster.wait(refusals)


def _isolate_secondaries(cluster: Cluster) -> None:
    cluster.ctl_each([("mirror", "isolate", mirror) for mirror in cluster.mirrors])
    cluster.serves()


def _rejoin_secondaries(cluster: Cluster) -> None:
    cluster.serves()
    cluster.ctl_each([("mirror", "rejoin", mirror) for mirror in cluster.mirrors])


# The history leaves the groups on n2. Rename and rollback come first, because a group that forgets
# its past returns to its preferred server n1, which then has the stale data.
COLUMNS: dict[str, Event] = {
    "rename": rename,
    "rollback": rollback,
    "crash": crash,
    "package-upgrade": package_upgrade,
    "pause": pause,
    "full-disk": full_disk,
    "reboot": reboot,
    "power-loss": power_loss,
    "move": move,
}
HARMLESS = ("resync", "key-rotation")
"""Events that must not restart any workload."""
HISTORY: dict[str, Event] = {"resync": resync, "key-rotation": key_rotation, "crash": crash}
