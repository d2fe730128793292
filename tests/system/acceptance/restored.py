"""What the admin does for a database once the store has been restored."""

import contextlib
from collections.abc import Iterator

from tests.system.acceptance.cluster import Cluster
from tests.system.acceptance.rows.row import Row

RESTORE = "store-restore"


@contextlib.contextmanager
def keeping_primaries(cluster: Cluster) -> Iterator[None]:
    """In a restored store, the admin chooses the primary of a database that is created again."""
    rows = [row for row in cluster.rows if cluster.is_restored and RESTORE in row.more_columns]
    primaries = {row: cluster.owner(row) for row in rows}
    yield
    for row, server in primaries.items():
        choose_primary(cluster, row, server)


def choose_primary(cluster: Cluster, row: Row, server: str) -> None:
    group = f"group/{cluster.group(row)}"

    def why_not_blocked() -> list[str]:
        said = " ".join(cluster.ctl("why", group).stdout.split())
        return [] if "blocked" in said and "the last primary" in said else [said]

    def why_not_started() -> list[str]:
        done = cluster.ctl("start", group, "--to", server, "--accept-data-loss", check=False)
        return [done.stderr] if done.returncode else []

    cluster.wait(why_not_blocked)
    if row.after_restore:
        cluster.shell(server, row.after_restore)
        cluster.ctl("clear", group)
    cluster.wait(why_not_started)  # refused until the agent has reported a score or a primary
