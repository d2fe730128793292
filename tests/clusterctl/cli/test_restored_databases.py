"""In a store that was once restored, `apply` says that a new database waits for a choice."""

import pytest

from tests.clusterctl.cli.databases_setup import APP, REDIS, restore
from tests.support.cli import instances
from tests.support.cli.fixtures import SPECS, FakeCluster

RENAMED = REDIS.replace("name: db}", "name: sql}").replace("group: db", "group: sql")
CHOICE = "the store was once restored, so pg starts by itself only if"


@pytest.mark.parametrize("generation", [0, 1])
def test_the_rename_of_a_running_group_says_so(cluster: FakeCluster, generation: int) -> None:
    cluster.monkeypatch.setattr(instances, "DB", REDIS)
    restore(instances.with_db(cluster), generation)
    file = cluster.file("all.yaml", f"{SPECS}---\n{RENAMED}")
    planned = cluster.run("plan", file, "--prune", "--stop").out
    assert planned.count(CHOICE) == generation
    assert planned.count("group/sql: starts on n1") == 1 - generation
    if generation:
        told = cluster.run("apply", file, "--prune", "--stop")
        assert told.code == 5
        assert f"group/sql: {CHOICE}" in told.err
        assert "--yes" in told.err


def test_an_unchanged_database_is_not_mentioned(cluster: FakeCluster) -> None:
    restore(instances.with_db(cluster), 1)
    changed = instances.DB.replace("10.77.2.101", "10.77.2.102")
    told = cluster.run("plan", cluster.file("db.yaml", changed))
    assert "db-ip" in told.out
    assert CHOICE not in told.out


def test_a_running_group_must_stop_for_the_choice(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    cluster.applied().online()
    restore(cluster, 1)
    database = REDIS.split("---\n")[1].replace("group: db", "group: web")
    told = cluster.run("apply", cluster.file("db.yaml", database))
    assert (told.code, told.err.count(CHOICE)) == (5, 1)
    assert "otherwise stop the group and run" in told.err
    # `--wait` follows the resources that an effect names.
    assert (
        "group/web: pg starts on n1" in cluster.run("plan", cluster.file("db.yaml", database)).out
    )


def test_a_new_group_needs_no_confirmation(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    restore(cluster.applied(), 1)
    told = cluster.run("apply", cluster.file("db.yaml", REDIS))
    assert (told.code, (told.out + told.err).count(CHOICE)) == (0, 1)


@pytest.mark.parametrize("generation", [0, 1])
def test_a_colocated_group_waits_for_the_choice(cluster: FakeCluster, generation: int) -> None:
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    cluster.applied().online()
    restore(cluster, generation)
    planned = cluster.run("plan", cluster.file("db.yaml", f"{REDIS}---\n{APP}")).out
    assert planned.count("group/app: starts on n1") == 1 - generation
    assert planned.count("group/app: starts where the primary runs or is chosen") == generation
