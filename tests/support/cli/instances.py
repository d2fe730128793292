"""A fake cluster with the group `db`: `pg` is a primary on n1, and a replica on n2 and n3."""

from typing import Any

from reconciler.decide.records import (
    Failure,
    GroupStatus,
    Ownership,
    Phase,
    ResourceStatus,
    Verdict,
)
from reconciler.decide.records.agent_metadata import Attributes
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster

SERVERS = ("n1", "n2", "n3")
DB = """\
apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec: {servers: [n1, n2, n3]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: pg}
spec:
  group: db
  type: ocf
  agent: heartbeat:pgsqlms
  runs: primary-replica
  parameters: {pgdata: /a}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: db-ip}
spec: {group: db, type: floating-ip, address: 10.77.2.101/24}
"""


def _own(cluster: FakeCluster, group: str, server: str, epoch: int, **more: Any) -> None:
    record = Ownership(
        group=group,
        epoch=epoch,
        owner=server,
        boot_id=f"boot-{server}",
        incarnation=f"i{server[1]}",
        since_wall=WALL - 600,
        **more,
    )
    cluster.put(KEYS.group(group), record)


def instance(
    cluster: FakeCluster, server: str, role: str, epoch: int = 1, state: str = "active", **more: Any
) -> None:
    name = f"db@{server}"
    _own(cluster, name, server, epoch, follows="db")
    pg = ResourceStatus(name=f"pg@{server}", type="ocf", state=state, role=role)
    fields = {"phase": Phase.ONLINE, "resources": (pg,), **more}
    status = GroupStatus(group=name, server=server, epoch=epoch, **fields)
    cluster.put(KEYS.group_status(server, name), status)


def score(cluster: FakeCluster, server: str, points: str) -> None:
    cluster.put(KEYS.attributes(server), Attributes(kept={"master-pg": points}))


def fail(cluster: FakeCluster, server: str, epoch: int = 1) -> None:
    """The instance has failed, and waits for its next try."""
    name, reason = f"db@{server}", f"pg@{server} failed to start: no data directory"
    cluster.put(KEYS.group(name), Ownership(group=name, epoch=epoch, follows="db"))
    failure = Failure(server=server, epoch=epoch, reason=reason, at_wall=WALL, spec="old")
    verdict = Verdict(
        group=name,
        phase=Phase.FAILED,
        reasons=(reason,),
        failures=(failure,),
        next_command=f"clusterctl clear group/{name}",
    )
    cluster.put(KEYS.verdict(name), verdict)


def with_db(cluster: FakeCluster) -> FakeCluster:
    # No fake server answers a request for the agent's metadata.
    cluster.monkeypatch.setattr("clusterctl.client.agent_inquiry.REPLY_TIMEOUT_S", 0.01)
    cluster.applied()
    result = cluster.run("apply", "-f", cluster.file("db.yaml", DB))
    assert result.code == 0, result.err
    cluster.online()
    for server, points in zip(SERVERS, ("1001", "990", "1000"), strict=True):
        instance(cluster, server, "primary" if server == "n1" else "replica")
        score(cluster, server, points)
    _own(cluster, "db", "n1", 1)
    resources = (
        ResourceStatus(name="pg", type="primary-role", state="active"),
        ResourceStatus(name="db-ip", type="floating-ip", state="active"),
    )
    status = GroupStatus(
        group="db",
        server="n1",
        epoch=1,
        phase=Phase.ONLINE,
        resources=resources,
        proven={"pg": "digest"},
    )
    cluster.put(KEYS.group_status("n1", "db"), status)
    return cluster
