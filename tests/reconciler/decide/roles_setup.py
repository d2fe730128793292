"""Scenes in which the group web has the resource pg on every server."""

from typing import Any

from reconciler.decide.records import GroupStatus, Phase, ResourceStatus
from reconciler.decide.records.agent_metadata import Attributes
from specs.instances import instance_name
from tests.support.decide.build import Scene, boot

SERVERS = ("n1", "n2", "n3")


def attributes(scene: Scene, server: str, values: dict[str, str], boot_number: int = 1) -> Scene:
    record = Attributes(boot_id=boot(server, boot_number), passing=values)
    return scene.put("attributes", server, record)


def report(scene: Scene, server: str, role: str | None = "replica", **more: Any) -> Scene:
    """The server reports an online instance with this role."""
    group = instance_name("web", server)
    one = ResourceStatus(name=instance_name("pg", server), type="plain", state="active", role=role)
    fields = {"epoch": 1, "phase": Phase.ONLINE, "resources": (one,), **more}
    scene.group_status[server, group] = GroupStatus(group=group, server=server, **fields)
    return scene


def replicas(*scores: str | None, me: str = "n1") -> Scene:
    """Every server runs a replica with its score, and web has no owner."""
    scene = Scene(me).resource("pg", runs="primary-replica")
    for server, score in zip(SERVERS, scores or ("10",) * 3, strict=True):
        report(scene.own(server, instance_name("web", server)), server)
        scored = {} if score is None else {"master-pg": score}
        attributes(scene, server, {"found-primary-pg": "false", **scored})
    return scene


def primary_on(server: str, *scores: str | None, me: str = "n1") -> Scene:
    return report(replicas(*scores, me=me).own(server).status(server, 1), server, "primary")
