"""A Redis replica connects only if it is told of the promotion, and reads who was promoted."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.crm_tools import client
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.system.acceptance.regressions.redis_lab import SERVERS, WAIT_S, needs_redis, redis
from tests.system.acceptance.rows.row import write_file
from tests.system.acceptance.rows.stores import REDIS

pytestmark = [pytest.mark.timeout(900), *needs_lab, needs_redis, pytest.mark.long]

CLIENT, HOLD, HELD = "/usr/local/bin/held-redis-cli", "/run/hold", "/run/held"
HELD_CLIENT = f"""#!/bin/sh
/usr/bin/redis-cli "$@"
case "$*" in *"slaveof no one") while [ -e {HOLD} ]; do touch {HELD}; sleep 0.1; done ;; esac
"""


def all_follow(lab: LabUnderTest, primary: str) -> bool:
    linked = {f"master_host:{primary}", "master_link_status:up"}
    replicas = (server for server in SERVERS if server != primary)
    return all(linked <= set(redis(lab, server, "info", "replication")) for server in replicas)


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    shown = [("why", "group/redis"), ("events",)]
    options = ("--systemd", "--profile", "wan")
    with LabUnderTest.running(tmp_path / "lab", *options, shown=shown) as made:
        install = REDIS.install + write_file(CLIENT, HELD_CLIENT) + f"chmod +x {CLIENT}"
        for server in SERVERS:
            made.output(server, "sh", "-ec", install)
        specs = REDIS.more_specs.replace("{'wait", f"{{'client_bin': '{CLIENT}', 'wait")
        (tmp_path / "redis.yaml").write_text(specs)
        clusterctl("apply", "-f", str(tmp_path / "redis.yaml"), "--wait")
        yield made


def hold_a_promotion(lab: LabUnderTest) -> str:
    """Begin a move, and return its target once the promote action waits there."""
    owner = lab.records().groups["redis"].owner
    target = next(server for server in SERVERS if server != owner)
    eventually(lambda: all_follow(lab, owner), "the replicas are connected", WAIT_S)
    lab.output(target, "touch", HOLD)
    clusterctl("move", "redis", "--to", target, "--no-wait")
    eventually(lambda: lab.run(target, "test", "-e", HELD)[0] == 0, "it is promoted", WAIT_S)
    return target


def process_of(lab: LabUnderTest, server: str) -> str:
    return next(line for line in redis(lab, server, "info", "server") if "run_id:" in line)


def test_the_store_stalls_during_a_promotion(lab: LabUnderTest) -> None:
    target = hold_a_promotion(lab)
    process = process_of(lab, target)
    for server in SERVERS:
        lab.lab("pause", f"{server}/etcd")
    lab.output(target, "rm", HOLD)
    time.sleep(client.TIMEOUT_S + 5)
    for server in SERVERS:
        lab.lab("resume", f"{server}/etcd")

    eventually(lambda: all_follow(lab, target), "the replicas follow the new primary", WAIT_S)
    assert process_of(lab, target) == process


def test_the_agent_crashes_during_a_promotion(lab: LabUnderTest) -> None:
    target = hold_a_promotion(lab)
    process = process_of(lab, target)
    lab.lab("kill", f"{target}/agent")
    lab.output(target, "rm", HOLD)

    eventually(lambda: all_follow(lab, target), "the replicas follow the new primary", WAIT_S)
    assert process_of(lab, target) == process
