"""`clusterctl config` on versions that a driver has published."""

import asyncio
import json
from types import SimpleNamespace
from typing import Any, cast

import pytest

from reconciler.decide.records import Session
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster
from tests.support.config_sync.servers import Servers
from tests.support.memory_store import MemoryStore
from tests.support.services.bed import resource


@pytest.fixture(autouse=True)
def two_versions(cluster: FakeCluster) -> None:
    servers = Servers(cluster.directory, MemoryStore(cluster.state))
    servers.write(open="one\n", closed="old secret\n")
    for name, mode in (("", 0o755), ("open", 0o644), ("closed", 0o600)):
        (servers.folder / name).chmod(mode)
    asyncio.run(servers.change(open="two\x1b[2J\n", closed="new secret\n"))


def test_a_diff_hides_what_not_everybody_may_read(cluster: FakeCluster) -> None:
    found = cluster.run("config", "diff", "resource/one")
    assert found.code == 1
    assert "  -one\n  +two [2J\n" in found.out
    assert "new secret" not in found.out
    assert "+new secret" in cluster.run("config", "diff", "one", "v1", "2", "--show-secrets").out
    assert cluster.run("config", "diff", "one", "2").code == 0


def test_a_restore_is_a_new_version_that_waits_for_a_server(cluster: FakeCluster) -> None:
    assert "+one" in cluster.run("config", "restore", "one", "--to", "1", "--dry-run").out
    assert "at the next start" in cluster.run("config", "restore", "one", "--to", "1").out
    newest = json.loads(cluster.run("config", "history", "one", "-o", "json").out)[0]
    assert (newest["version"], newest["restored"], newest["pending"]) == (3, 1, True)
    assert "as v1: " in cluster.run("config", "history", "one").out


def test_unknown_versions_and_forgotten_resources(cluster: FakeCluster) -> None:
    assert "only v1 to v2" in cluster.run("config", "restore", "one", "--to", "9").err
    assert cluster.run("config", "forget", "one").code == 0
    assert cluster.records(KEYS.config) == {}
    assert cluster.run("config", "history", "one").code == 2


@pytest.mark.parametrize(("head", "code"), [(b'{"versions": [', 0), (b'{"schema": 999}', 6)])
def test_a_damaged_history_can_be_forgotten_but_not_a_newer_one(
    cluster: FakeCluster, head: bytes, code: int
) -> None:
    cluster.put(KEYS.config_head("one"), cast("Any", SimpleNamespace(to_bytes=lambda: head)))
    assert ("config forget one" in cluster.run("config", "history", "one").err) == (not code)
    assert cluster.run("config", "forget", "one").code == code
    assert bool(cluster.records(KEYS.config)) == bool(code)


def test_forgetting_the_damaged_history_of_an_existing_resource_is_confirmed(
    cluster: FakeCluster,
) -> None:
    added = json.dumps(resource("config-sync", paths=[{"path": "/etc/shop"}]).to_json())
    assert cluster.run("apply", "-f", cluster.file("all.yaml", f"{SPECS}---\n{added}\n")).code == 0
    assert cluster.run("config", "forget", "one", "--yes-i-mean", "one").code == 5  # undamaged
    cluster.put(KEYS.config_head("one"), cast("Any", SimpleNamespace(to_bytes=lambda: b"{")))
    for said in ((), ("--yes-i-mean", "two")):
        refused = cluster.run("config", "forget", "one", *said)
        assert (refused.code, "--yes-i-mean one" in refused.err) == (5, True)
    assert cluster.records(KEYS.config)
    assert cluster.run("config", "forget", "one", "--yes-i-mean", "one").code == 0
    assert not cluster.records(KEYS.config)


def test_the_type_is_refused_while_an_agent_cannot_read_it(cluster: FakeCluster) -> None:
    added = json.dumps(resource("config-sync", paths=[{"path": "/etc/shop"}]).to_json())
    file = cluster.file("all.yaml", f"{SPECS}---\n{added}\n")
    cluster.put(KEYS.session("n2"), Session(server="n2", boot_id="b", incarnation="i", lease=1))
    assert "the agent of n2 is too old" in cluster.run("apply", "-f", file).err
    cluster.remove(KEYS.session("n2"))
    assert cluster.run("apply", "-f", file).code == 0
    assert cluster.run("config", "forget", "one").code == 5
