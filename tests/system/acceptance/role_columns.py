"""Events for rows with a primary and replicas. A row names them in `more_columns`."""

import os
import signal

from tests.support.processes import pids_of
from tests.system.acceptance.cluster import Cluster, Failed, other
from tests.system.acceptance.columns import Event
from tests.system.acceptance.rows.row import Row


def _instance(cluster: Cluster, row: Row, server: str) -> set[str]:
    found = pids_of(cluster.plan, f"(?P<row>{row.main_process})")
    return {pid for _, on, pid in found if on == server}


def kill_primary(cluster: Cluster, server: str) -> None:
    """The main process is killed, as when memory runs out. Its server must not be reset."""
    killed = {row: _instance(cluster, row, server) for row in cluster.rows}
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


ROLE_COLUMNS: dict[str, Event] = {"kill-primary": kill_primary, "kill-replica": kill_replica}
