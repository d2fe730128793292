"""Events for rows with a primary and replicas. A row names them in `more_columns`."""

import os
import signal

from tests.support.processes import pids_of
from tests.system.acceptance.cluster import PAIR, Cluster, Failed, other
from tests.system.acceptance.columns import Event
from tests.system.acceptance.observer import lacks_replica
from tests.system.acceptance.restored import RESTORE, choose_primary
from tests.system.acceptance.rows.row import Row

_BACKUP = "/srv/store.backup"


def _instance(cluster: Cluster, row: Row, server: str) -> set[str]:
    found = pids_of(cluster.plan, f"(?P<row>{row.main_process})")
    return {pid for _, on, pid in found if on == server}


def _concerned(cluster: Cluster) -> list[Row]:
    """Return the rows that name the present column. Others may share their lab."""
    return [row for row in cluster.rows if cluster.event in row.more_columns]


def kill_primary(cluster: Cluster, server: str) -> None:
    """The main process is killed, as when memory runs out. Its server must not be reset."""
    killed = {row: _instance(cluster, row, server) for row in _concerned(cluster)}
    for row, pids in killed.items():
        if not pids:
            raise Failed(f"{row.name} has no process on {server}")
        cluster.say(f"  kill -KILL: {row.name} on {server}")
        for pid in pids:
            os.kill(int(pid), signal.SIGKILL)

    def obstacles() -> list[str]:
        # Until the next monitor action, `status` is still green.
        cluster.repair()
        down = (row for row, pids in killed.items() if _instance(cluster, row, server) <= pids)
        return [f"{row.name} is not back on {server}" for row in down]

    cluster.wait(obstacles)


def kill_replica(cluster: Cluster, server: str) -> None:
    """The same happens to a replica. No primary may restart."""
    with cluster.undisturbed():
        kill_primary(cluster, other(server))


def store_restore(cluster: Cluster, server: str) -> None:
    """The store is restored from a backup that is older than the last switchover."""
    cluster.shell("n1", f"rm -f {_BACKUP}; clusterctl backup save {_BACKUP} --with-secrets")
    primary = other(server)
    cluster.move(cluster.rows, primary)
    cluster.settle()
    for name in cluster.servers:
        cluster.shell(name, "systemctl stop clusterctl-etcd")
    cluster.shell("n1", f"clusterctl backup restore {_BACKUP}")
    for name in cluster.servers[1:]:
        own = cluster.plan.server(name).addresses
        options = f"--server {name} --address {own['private']} --address {own['public']}"
        cluster.shell("n1", "clusterctl cluster token >/srv/token")
        cluster.shell(name, f"clusterctl cluster join - --discard-store {options} </srv/token")
    cluster.shell("n1", "clusterctl store restored --yes-i-mean demo")
    cluster.is_restored = True
    for row in _concerned(cluster):
        choose_primary(cluster, row, primary)
    for name in (server, primary) if cluster.servers == PAIR else ():
        _drill(cluster, name)


def _drill(cluster: Cluster, server: str) -> None:
    """A backup does not keep the fence drills, without which a pair is not protected."""
    cluster.settle(is_drilled=False)
    cluster.repaired.clear()
    cluster.ctl("drain", server)
    cluster.wait(lambda: _without_warning(cluster))
    cluster.intend_shutdown(server, forced=True)
    cluster.ctl("fence", "drill", server, "--yes-i-mean", server)
    cluster.ctl("undrain", server)


def _without_warning(cluster: Cluster) -> list[str]:
    """Commits may wait for the drained replica. A short drill hides that from the judge."""
    attention = cluster.status()["attention"]
    warned = {one["object"] for one in attention if lacks_replica(one)}
    groups = (f"group/{cluster.group(row)}" for row in _concerned(cluster))
    return [f"{group} has no replica, and no warning" for group in groups if group not in warned]


ROLE_COLUMNS: dict[str, Event] = {
    "kill-primary": kill_primary,
    "kill-replica": kill_replica,
    RESTORE: store_restore,
}
