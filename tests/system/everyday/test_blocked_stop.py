"""A resource that cannot be stopped causes no reset while the store is down."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from specs.cluster import DEAD_MAN_S
from tests.support.faults import marks
from tests.support.faults.cluster_under_test import now_wall
from tests.support.faults.fixtures import lab_of
from tests.system.everyday.documents import group, script
from tests.system.everyday.everyday_cluster import PATIENCE_S, EverydayCluster

pytestmark = marks.long

TOLERANCE_S = 14.0  # half of deadMan is then 10 s, far more than the stall on a slow machine
PAST_DEAD_MAN_S = DEAD_MAN_S + TOLERANCE_S + 8.0
STALL_S = 2.0
BUSY = {
    "start": "touch /run/job /run/job.busy",
    "stop": "test ! -e /run/job.busy && rm -f /run/job",
    "status": "test -e /run/job || exit 3",
}


@pytest.fixture(scope="module")
def module_cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[EverydayCluster]:
    with lab_of(
        EverydayCluster, request, tmp_path_factory, "--stall-tolerance", str(TOLERANCE_S)
    ) as made:
        yield made


@contextmanager
def store_outage(cluster: EverydayCluster) -> Iterator[None]:
    for server in cluster.servers:
        cluster.break_("pause", f"{server}/etcd")
    try:
        yield
    finally:
        for server in cluster.servers:
            cluster.break_("resume", f"{server}/etcd", check=False)  # it may have been reset


def test_a_store_outage_with_a_stall_and_an_agent_restart_resets_no_server(
    calm: EverydayCluster,
) -> None:
    owner = calm.owner()
    calm.apply(group("job", owner), script("job-step", "job", **BUSY))
    calm.wait_group(name="job")
    calm.ctl("stop", "group/job", "--timeout", "5s", check=False)
    calm.wait_reason("cannot stop", name="job")

    with store_outage(calm):
        calm.beats_for(PAST_DEAD_MAN_S)
        calm.break_("pause", owner)
        time.sleep(STALL_S)
        calm.break_("resume", owner)
        calm.beats_for(PAST_DEAD_MAN_S)
        killed_at = now_wall()
        calm.break_("kill", f"{owner}/agent")
        calm.wait_event("agent_started", killed_at, by=owner)
        calm.beats_for(PAST_DEAD_MAN_S)

    calm.wait_servers()
    calm.wait_reason("cannot stop", name="job")
    calm.on(owner, "rm", "/run/job.busy")
    calm.wait_group("offline", name="job", timeout_s=PATIENCE_S)
    assert "job" not in calm.on(owner, "ls", "/run").split()
