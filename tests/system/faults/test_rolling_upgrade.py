"""A cluster that was installed with the first release goes to this one, server by server, and back,
while a client uses its groups.

An upgrade replaces the files of a server and restarts its agent, as the package does. In a lab that
is a mount of this tree over the old one, for one server alone; a reboot takes it away again.
"""

import pytest

from tests.support.faults.rolling_upgrade_setup import MIRRORED, PATIENCE_S, UpgradedCluster
from tests.support.faults.rolling_upgrade_setup import cluster as cluster
from tests.support.lab.lab_under_test import SOURCE, needs_lab
from tests.support.mirror.pair import usable


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.skipif(SOURCE.is_relative_to("/tmp"), reason="servers of a lab have their own /tmp")
@pytest.mark.skipif(usable() is not None, reason=usable() or "")
def test_server_by_server_to_this_release_and_back(cluster: UpgradedCluster) -> None:
    cluster.apply_group()
    (cluster.lab.directory / "db.yaml").write_text(MIRRORED)
    cluster.ctl("apply", str(cluster.lab.directory / "db.yaml"), "--yes")  # blank disks
    cluster.wait_group(name="db", timeout_s=PATIENCE_S)

    for server in ("n3", "n2", "n1"):  # releases work side by side, also as owner and standby
        cluster.upgrade(server)
        cluster.move("web", server)
        cluster.move("db", cluster.settled_secondary())
        cluster.rows_go_on()
    takes_over_from_a_crash(cluster)

    for server in ("n2", "n3", "n1"):
        if server in cluster.upgraded:
            cluster.downgrade(server)
        cluster.move("web", server)
        cluster.rows_go_on()
    # The first release counts the crash above as a failure of the group, and avoids that server.
    cluster.ctl("clear", "group/db")
    takes_over_from_a_crash(cluster)
    cluster.assert_safe()


def takes_over_from_a_crash(cluster: UpgradedCluster) -> None:
    """The owner of the rows crashes, and comes back with the first release."""
    cluster.settled_secondary()
    owner = cluster.owner("db")
    cluster.break_("kill", owner)
    cluster.upgraded.discard(owner)
    cluster.wait_group(name="db", not_on=owner, timeout_s=PATIENCE_S)
    cluster.rows_go_on()
    cluster.break_("power", owner, "on", check=False)
    cluster.wait_servers(timeout_s=PATIENCE_S)


pytestmark = needs_lab
