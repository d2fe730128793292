"""Maintenance beside agents of the first release, which know nothing of it."""

import pytest

from tests.support.faults.rolling_upgrade_setup import UpgradedCluster
from tests.support.faults.rolling_upgrade_setup import cluster as cluster
from tests.support.lab.lab_under_test import SOURCE, needs_lab

pytestmark = [pytest.mark.timeout(900), *needs_lab, pytest.mark.long]


@pytest.mark.skipif(SOURCE.is_relative_to("/tmp"), reason="servers of a lab have their own /tmp")
def test_an_old_agent_refuses_a_pause_and_is_named_during_one(cluster: UpgradedCluster) -> None:
    cluster.apply_group()
    cluster.wait_group()
    cluster.beats_on(cluster.owner())
    for server in ("n1", "n2", "n3"):
        refused = cluster.ctl("pause", check=False)
        assert (refused.status, "n3 is too old" in refused.err) == (5, True)
        cluster.upgrade(server)
    cluster.eventually(lambda: cluster.ctl("pause", check=False).status == 0, "a pause", 90)
    cluster.downgrade("n3")
    named = "server/n3: its agent is too old"
    cluster.eventually(lambda: named in cluster.ctl("status").out, "n3 is named", 90)
    cluster.ctl("resume", "--yes")
    cluster.move("web", "n3")
    cluster.assert_safe()
