"""A newly installed Redis is an empty primary. It must never replace the data of the real one."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import (
    LabUnderTest,
    clusterctl,
    eventually,
    in_process,
    needs_lab,
)
from tests.system.acceptance.regressions.redis_lab import (
    SERVERS,
    SOCKET,
    WAIT_S,
    needs_redis,
    redis,
)
from tests.system.acceptance.rows.stores import REDIS

pytestmark = [pytest.mark.timeout(900), *needs_lab, needs_redis, pytest.mark.long]

START_PRIMARY = f"""
install -d -o redis /run/redis
runuser -u redis -- /usr/bin/redis-server /etc/redis/redis.conf --unixsocket {SOCKET}
until redis-cli -e -s {SOCKET} replicaof no one; do sleep 0.2; done
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    shown = [("why", "group/redis"), ("events",)]
    options = ("--systemd", "--profile", "wan")
    with LabUnderTest.running(tmp_path / "lab", *options, shown=shown) as made:
        for server in SERVERS:
            made.output(server, "sh", "-ec", REDIS.install)
        yield made


def why() -> str:
    return " ".join(in_process("why", "group/redis")[1].split())


def wait_for_role(lab: LabUnderTest, server: str, role: str) -> None:
    def is_reported() -> bool:
        status = lab.records().group_status.get((server, f"redis@{server}"))
        return bool(status and status.phase == "online" and status.resources[0].role == role)

    eventually(is_reported, f"{server} runs a {role}", WAIT_S)


def test_the_primary_with_data_crashes_beside_an_empty_one(
    lab: LabUnderTest, tmp_path: Path
) -> None:
    for server in ("n1", "n2"):
        lab.output(server, "sh", "-ec", START_PRIMARY)
    redis(lab, "n2", "set", "row", "kept")
    # The resource agent points replicas to the primary that it has probed last.
    lab.output("n1", "pkill", "-STOP", "redis-server")
    (tmp_path / "redis.yaml").write_text(REDIS.more_specs)
    clusterctl("apply", "-f", str(tmp_path / "redis.yaml"))
    wait_for_role(lab, "n2", "primary")
    lab.output("n1", "pkill", "-CONT", "redis-server")
    eventually(lambda: "n1 and n2 are primaries" in why(), "both are found", WAIT_S)

    lab.output("n2", "pkill", "-KILL", "redis-server")
    wait_for_role(lab, "n2", "replica")
    assert redis(lab, "n2", "get", "row") == ["kept"]
    assert "--to SERVER --accept-data-loss" in why()

    redis(lab, "n1", "shutdown")
    wait_for_role(lab, "n1", "replica")
    force = ("start", "group/redis", "--to", "n2", "--accept-data-loss")
    assert "no promotion score" in clusterctl(*force, check=False).stderr
    redis(lab, "n2", "replicaof", "no", "one")
    wait_for_role(lab, "n2", "primary")
    clusterctl(*force)
    assert redis(lab, "n2", "append", "row", "-too") == ["8"]
    eventually(
        lambda: all(redis(lab, server, "get", "row") == ["kept-too"] for server in SERVERS),
        "the replicas follow the chosen primary",
        WAIT_S,
    )


def test_a_redis_that_ran_without_roles_keeps_its_keys_when_it_returns_with_them(
    lab: LabUnderTest, tmp_path: Path
) -> None:
    """A move drops the deleted resource's name, so `apply` takes it for a new one."""
    specs = tmp_path / "redis.yaml"
    specs.write_text(REDIS.more_specs.replace("primary-replica", "once"))
    clusterctl("apply", "-f", str(specs), "--wait")
    owner = lab.records().groups["redis"].owner
    other = next(server for server in SERVERS if server != owner)
    redis(lab, owner, "replicaof", "no", "one")
    assert redis(lab, owner, "set", "row", "kept") == ["OK"]
    clusterctl("stop", "resource/redis-server")
    clusterctl("delete", "resource/redis-server", "--yes")
    clusterctl("move", "redis", "--to", other)

    specs.write_text(REDIS.more_specs)
    clusterctl("apply", "-f", str(specs))
    wait_for_role(lab, other, "primary")
    # This advice is given only by a start that was refused after the promotion.
    refusal = re.compile(r"would discard the data in /var/lib/redis/\S+; move it aside")
    eventually(lambda: bool(refusal.search(why())), "the file with the keys is named", WAIT_S)
    assert not redis(lab, owner, "ping")
    assert "kept" in lab.output(owner, "grep", "-rhao", "kept", "/var/lib/redis/appendonlydir")
