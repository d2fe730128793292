"""Deleting several objects has the guards of deleting one, and is all or nothing."""

import pytest

from reconciler.decide.records import Ownership
from reconciler.plugin import Registry
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster, TestPdu

MONITOR = """\
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: web-check}
spec: {type: http, target: resource/web-server, url: "http://10.77.2.100/"}
"""
WEB = "---\n".join(SPECS.split("---\n")[4:])


@pytest.fixture(autouse=True)
def with_monitor_types(cluster: FakeCluster) -> None:
    real = Registry.discover()
    cluster.catalogue = Registry(real.resource_types(), real.monitor_types(), [TestPdu])


def names(cluster: FakeCluster) -> set[str]:
    return set(cluster.run("get", "groups,resources,monitors", "-o", "name").out.split())


def test_cascade_deletes_a_stopped_group_with_its_members(cluster: FakeCluster) -> None:
    assert cluster.online().run("apply", "-f", cluster.file("m.yaml", MONITOR)).code == 0
    before = names(cluster)
    running = cluster.run("delete", "web", "--cascade", "--yes")
    assert (running.code, running.err.splitlines()[-1]) == (5, "next: clusterctl stop group/web")
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=4))
    assert "--cascade" in cluster.run("delete", "web").err
    assert cluster.run("delete", "web", "--cascade", "--dry-run").out.count("(dry run)") == 4
    assert names(cluster) == before
    result = cluster.run("delete", "group", "web", "--cascade")
    assert result.out.splitlines() == [*(f"{name} deleted" for name in sorted(before)), "r3"]
    assert names(cluster) == set()


def test_files_name_what_is_deleted(cluster: FakeCluster) -> None:
    path = cluster.online().file("web.yaml", WEB)
    resources = cluster.file("resources.yaml", WEB.partition("---\n")[2])
    assert cluster.run("delete", "-f", path, "--yes").code == 5
    assert "is active on n1" in cluster.run("delete", "-f", resources, "--yes").err
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=4))
    assert cluster.run("delete", "-f", path, "-f", cluster.file("m.yaml", MONITOR)).code == 2
    assert cluster.run("delete", "web", "-f", path).code == cluster.run("delete").code == 2
    assert len(names(cluster)) == 3
    assert cluster.run("delete", "-f", path).code == 0
    assert names(cluster) == set()


def test_more_than_half_of_all_objects_needs_confirmation(cluster: FakeCluster) -> None:
    result = cluster.applied().run("delete", "-f", cluster.file("all.yaml", SPECS))
    assert result.code == 5
    assert "this removes 7 of 7 objects" in result.err


def test_cascade_leaves_objects_of_another_source_alone(cluster: FakeCluster) -> None:
    path = cluster.applied().file("m.yaml", MONITOR)
    assert cluster.run("apply", "-f", path, "--source", "team").code == 0
    result = cluster.run("delete", "web", "--cascade", "--yes")
    assert (result.code, len(names(cluster))) == (4, 4)
    assert "different sources" in result.err


@pytest.mark.parametrize("line", ["web --cascade", "web-server"])
def test_a_group_with_an_unreadable_record_may_be_running(cluster: FakeCluster, line: str) -> None:
    cluster.online().put(KEYS.group("web"), b"{")
    result = cluster.run("delete", *line.split(), "--yes")
    assert (result.code, len(names(cluster))) == (5, 3)
    assert "group/web may be running" in result.err


def test_a_file_without_objects_is_a_usage_error(cluster: FakeCluster) -> None:
    assert cluster.applied().run("delete", "-f", cluster.file("none.yaml", "# none\n")).code == 2
