"""A server that is alone: behind a BMC that lies its services stand still before another one serves
for long; when all networks were only away for a moment, they go on as if nothing had been."""

import json
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from clusterctl.lab import inside
from tests.support.faults import marks
from tests.support.faults.cluster_under_test import ADDRESS, ClusterUnderTest, now_wall
from tests.support.faults.history import runs
from tests.system.faults import conversation

pytestmark = marks.long
LONGEST_TOGETHER_S = 1.0
OUTAGE_S = 2.0
PORT = 8400
SERVICE = f"""\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: web-talk}}
spec:
  group: web
  type: application
  command: [{sys.executable}, -S, {conversation.__file__}, serve, "{PORT}"]
  startedWhen: {{port: {PORT}}}
"""


@pytest.fixture
def alone(module_cluster: ClusterUnderTest) -> Iterator[ClusterUnderTest]:
    """Not `cluster`: that one allows no moment in which two owners run."""
    module_cluster.make_whole()
    module_cluster.beats_on(module_cluster.owner())
    yield module_cluster
    module_cluster.break_("heal")
    for server in module_cluster.servers:
        module_cluster.break_("bmc", server, "ok")


def test_behind_a_bmc_that_lies_two_owners_do_not_serve_together(alone: ClusterUnderTest) -> None:
    owner = alone.owner()
    boot = alone.status(f"server/{owner}")["bootId"]
    alone.break_("bmc", owner, "says-off")
    began = now_wall()
    alone.break_("cut", owner, "--network", "all")
    alone.wait_group(not_on=owner)
    alone.beats_on(alone.owner())
    alone.beats_for(1.0)
    old, new = runs(alone.history())[-2:]
    assert (old.server, new.server != owner) == (owner, True), alone.story()
    assert old.ended - new.began < LONGEST_TOGETHER_S, alone.story()
    assert alone.events("group_frozen", since=began)
    alone.break_("heal")
    alone.break_("bmc", owner, "ok")
    alone.wait_new_boot(owner, boot)
    assert runs(alone.history())[-1].server == new.server, "it went on nowhere else"


def make_doubt(cluster: ClusterUnderTest, server: str) -> None:
    """Make the agent remember a revision that the store lacks, as after a restore by hand."""
    path, began = cluster.state_directory(server) / "store.json", now_wall()
    cluster.break_("pause", f"{server}/agent")
    path.write_text(json.dumps(json.loads(path.read_text()) | {"revision": 1_000_000}))
    cluster.break_("kill", f"{server}/agent")
    cluster.wait_event("store_doubted", began, by=server)
    path.unlink()  # so that the next boot can join; this agent has it in memory


@pytest.fixture
def never_frozen(alone: ClusterUnderTest) -> Iterator[ClusterUnderTest]:
    alone.apply_group(group="whenAlone: run")
    yield alone
    alone.break_("heal")
    alone.wait_group()
    alone.apply_group()


def test_a_server_that_doubts_the_store_obeys_its_fence_record(never_frozen) -> None:
    cluster, began = never_frozen, now_wall()
    owner = cluster.owner()
    boot = cluster.status(f"server/{owner}")["bootId"]
    make_doubt(cluster, owner)
    cluster.beats_on(owner)
    cluster.break_("bmc", owner, "says-off")
    cluster.break_("cut", owner, "--network", "all")
    cluster.wait_group(not_on=owner)
    new = cluster.owner()
    cluster.break_("heal")
    cluster.wait_event("machine_reset", began, by=owner, reason="this server has been fenced")
    cluster.break_("bmc", owner, "ok")
    cluster.wait_new_boot(owner, boot)
    cluster.beats_on(new)


def talking(cluster: ClusterUnderTest) -> "subprocess.Popen[str]":
    """A client whose one connection began before the outage."""
    lab = cluster.lab.plan
    argv = [sys.executable, "-S", conversation.__file__, "talk", ADDRESS, str(PORT)]
    return inside.start_on(lab, lab.node("client"), argv)


def test_a_switch_that_restarts_costs_no_service_its_life(alone: ClusterUnderTest) -> None:
    path = alone.lab.directory / "talk.yaml"
    path.write_text(SERVICE)
    applied = now_wall()
    alone.ctl("apply", str(path))
    alone.wait_event("resource_started", applied, resource="web-talk")
    life, began = alone.last_run(), now_wall()
    with talking(alone) as client:
        assert client.stdout is not None
        first = json.loads(client.stdout.readline())
        for server in alone.servers:
            alone.break_("cut", server, "--network", "all")
        owner = alone.last_run().server
        alone.wait_event("group_frozen", began, by=owner)
        time.sleep(OUTAGE_S)  # how long the fault lasts, not what is waited for
        alone.break_("heal")
        healed = time.monotonic()
        alone.wait_event("group_thawed", began, by=owner)
        alone.beats_on(owner)
        said = first
        while said["t"] < healed:
            said = json.loads(client.stdout.readline())
        client.terminate()
    assert said["pid"] == first["pid"], "the same connection to the same process"
    assert alone.last_run().pid == life.pid
    begun = ("resource_started", "resource_drifted", "group_granted", "group_stopped")
    assert not alone.events(*begun, since=began)
