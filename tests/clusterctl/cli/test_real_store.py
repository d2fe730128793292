"""The installed program against three real etcd members with mutual TLS, one of which freezes."""

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.clusterctl.cli.real_store_setup import clusterctl, context
from tests.support.cli.fixtures import SPECS
from tests.support.lab.etcd_cluster import EtcdCluster, find_program

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(find_program("etcd") is None, reason="etcd is not installed"),
]


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[EtcdCluster]:
    cluster = EtcdCluster.start(tmp_path / "etcd")
    try:
        asyncio.run(cluster.ready())
        cluster.etcdctl("user", "add", "root", "--no-password")
        cluster.etcdctl("user", "grant-role", "root", "root")
        cluster.etcdctl("auth", "enable")
        yield cluster
    finally:
        cluster.stop()


def test_apply_see_and_lose_quorum(tmp_path: Path, etcd: EtcdCluster) -> None:
    path = context(tmp_path, etcd, etcd.admin)
    specs = tmp_path / "specs.yaml"
    specs.write_text("\n".join(line for line in SPECS.splitlines() if "fencing" not in line) + "\n")

    assert clusterctl(path, "apply", "-f", str(specs)).stdout.endswith("r1\n")
    assert clusterctl(path, "diff", "-f", str(specs)).returncode == 0

    etcd.members[0].freeze()
    groups = clusterctl(path, "get", "groups", "-o", "json")
    assert groups.returncode == 0, groups.stderr
    assert json.loads(groups.stdout)[0]["metadata"]["name"] == "web"
    status = clusterctl(path, "status", "-o", "json")
    assert status.returncode == 0, status.stderr
    reachable = [member["reachable"] for member in json.loads(status.stdout)["store"]["members"]]
    assert sorted(reachable) == [False, True, True]

    etcd.members[1].freeze()
    lost = clusterctl(path, "--timeout", "2s", "get", "groups")
    assert lost.returncode == 3
    assert "Traceback" not in lost.stderr
    assert "next: " in lost.stderr
    assert clusterctl(path, "--timeout", "2s", "status", "--check").returncode == 2


def test_a_certificate_without_rights_is_not_permitted(tmp_path: Path, etcd: EtcdCluster) -> None:
    nobody = context(tmp_path, etcd, etcd.authority.issue("nobody"))
    refused = clusterctl(nobody, "status")
    assert refused.returncode == 8, refused.stderr
    assert "denied permission" in refused.stderr
