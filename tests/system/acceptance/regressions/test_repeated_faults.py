"""Faults in quick succession, as in an evaluation, with no operator action in between."""

import time

import pytest

from tests.support.faults.cluster_under_test import ClusterUnderTest
from tests.support.lab.lab_under_test import needs_lab

pytestmark = [pytest.mark.timeout(600), pytest.mark.long, *needs_lab]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = ClusterUnderTest.start(tmp_path_factory.mktemp("repeated") / "lab")
    try:
        made.apply_group()
        made.wait_group(timeout_s=120)
        yield made
        made.assert_safe()
    finally:
        made.down()


def test_six_crashes_of_the_owner_cause_no_backoff(cluster):
    for _ in range(6):
        owner = cluster.owner()
        boot = cluster.status(f"server/{owner}")["bootId"]
        cluster.break_("crash", owner)
        cluster.wait_group(not_on=owner, timeout_s=120)
        cluster.wait_new_boot(owner, boot)
    reasons = [text for event in cluster.events("group_judged") for text in event["reasons"]]
    assert not [text for text in reasons if "next attempt" in text]
    assert cluster.events("group_owners_lost")


def test_status_recovers_after_all_links_were_cut(cluster):
    def all_heard():
        pairs = [(a, b) for a in cluster.servers for b in cluster.servers if a != b]
        return all(set(cluster.paths(a, b).values()) == {"heard"} for a, b in pairs)

    for server in cluster.servers:
        cluster.break_("cut", server, "--network", "all")
    time.sleep(8)  # the duration of the fault
    cluster.break_("heal")
    cluster.wait_servers()
    cluster.eventually(all_heard, "every server reports that it hears the others", 120)
    cluster.wait_group(timeout_s=120)
