"""A cluster in memory with something for every page, and ways to break it."""

import itertools
from typing import Any

import pytest

from reconciler.decide import records
from reconciler.decide.records.maintenance import FEATURE
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.ulid import ulid
from reconciler.monitors.http import Http
from reconciler.plugin import Registry, installed
from reconciler.ports.store import NoLeader
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, TestPdu
from tests.support.memory_store.faults import Fate, NoFaults

MARKUP = '"><script>alert(1)</script>\n\nevent: ended'
MORE = """\
apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec: {servers: [n2, n3]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: db-data}
spec: {group: db, type: mirror-disk, file: /srv/db.img, size: 8GiB, mountPoint: /db, port: 7790}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: web-answers}  # <script>alert(1)</script>
spec: {type: http, target: group/web, url: "http://10.77.2.100/"}
"""
_numbers = itertools.count()
_made: dict[str, bytes] = {}


def event(name: str, second: float, by: str = "n3", **fields: Any) -> records.EventRecord:
    wall = WALL - 600 + second
    made = ulid(wall, next(_numbers).to_bytes(10))
    return records.EventRecord(id=made, name=name, server=by, at_wall=wall, fields=fields)


GRANT = event(
    "group_granted",
    0.5,
    group="web",
    server="n1",
    previous_owner="n2",
    epoch=3,
    reason="n2 was fenced",
)
CRASH = (
    event("server_suspected", 0, server="n2"),
    event("fence_requested", 0.25, server="n2", executor="n3", why="silent", attempt=1),
    event("fence_confirmed", 0.375, server="n2"),
    GRANT,
    event("group_online", 1, "n1", group="web", duration_ms=500),
)
OPERATION = records.Operation(
    id=ulid(WALL - 60, bytes(10)),
    kind="clear",
    target="group/web",
    who="alice",
    phase="done",
    created_wall=WALL - 60,
)
PAGES = {
    "/": "2 of 2 groups online",
    "/groups": "web-answers",
    "/group/web": "given to n1 at epoch 3",
    "/resource/web-ip": "floating-ip",
    "/server/n1": "10.77.1.11",
    "/monitor/web-answers": "12 ms",
    "/mirror/db-data": "has all data",
    "/events": "n2 is proven off",
    f"/event/{CRASH[0].id}": "load or use longer timeouts",
    f"/failover/{GRANT.id}": "It took 1 s from",
    "/operations": "clear group/web",
    f"/operation/{OPERATION.id}": "Requested by",
    "/act/move?target=group/web": "web stops on n1 and starts on n2.",
    "/act/shutdown?target=cluster": "Type demo to confirm",
    "/report?": "Review the archive",
    "/health": "Checks that passed",
    "/simulator?kill=n1": "n1 → n2",
    "/fleet": "this cluster",
}
"""Each page, and something that it says of the shop."""


class Quorum(NoFaults):
    is_lost = False

    def fate(self, operation: str, key: str) -> Fate:
        return Fate(error=NoLeader("no leader") if self.is_lost else None)

    def watch_cut(self, prefix: str) -> str | None:
        return "no leader" if self.is_lost else None


def report(shop: FakeCluster, phase: str, *reasons: str) -> None:
    """Let n1 say this of group web."""
    said = records.GroupStatus(group="web", server="n1", epoch=3, phase=phase, reasons=reasons)
    shop.put(KEYS.group_status("n1", "web"), said)


def lose_n1(shop: FakeCluster) -> None:
    """Silence n1. Its session has not expired yet."""
    for name in ("n2", "n3"):
        said = records.ServerStatus.from_bytes(shop.state.get(KEYS.server_status(name)).value)
        heard = {**said.heartbeats, "n1": {"private": "silent", "public": "silent"}}
        shop.put(KEYS.server_status(name), said.model_copy(update={"heartbeats": heard}))


def probe(shop: FakeCluster, state: str, text: str = "") -> None:
    said = records.MonitorStatus(
        monitor="web-answers", server="n1", state=state, reason=text, output=text, took_ms=12
    )
    shop.put(KEYS.monitor_status("n1", "web-answers"), said)


def mirror(shop: FakeCluster, holders: tuple[str, ...], **said: Any) -> None:
    shared: dict[str, Any] = {"resource": "db-data", "generation": "a", "epoch": 1}
    shop.put(KEYS.mirror("db-data"), records.MirrorRecord(servers=holders, **shared))
    for name, peer in (("n2", "n3"), ("n3", "n2")):
        side = {"server": name, "peer": peer, "boot_id": f"boot-{name}", "serving": name == "n2"}
        status = MirrorStatus(connected=True, size=2**33, **side, **shared, **said)
        shop.put(KEYS.mirror_status(name, "db-data"), status)


def trouble(shop: FakeCluster, text: str) -> None:
    """Put this text wherever programs and people can write one."""
    report(shop, "failed", text)
    probe(shop, "faulty", text)
    mirror(shop, ("n2",), stage="joining", copied=2**31, to_copy=3 * 2**31, rate=2**27)
    posted = event("warning_posted", 500, text, message=text, group="web", output=text)
    for one in (posted, GRANT.model_copy(update={"fields": GRANT.fields | {"reason": text}})):
        shop.put(KEYS.event(one.id), one)
    texts = dict.fromkeys(("who", "why", "result", "next_command"), text)
    shop.put(KEYS.operation(OPERATION.id), OPERATION.model_copy(update=texts))


def _build(shop: FakeCluster) -> None:
    result = shop.run("apply", "-f", shop.online().file("more.yaml", MORE))
    assert result.code == 0, result.err
    for key, value in shop.records(KEYS.session("")).items():
        session = records.Session.from_bytes(value)
        shop.put(key, session.model_copy(update={"features": (FEATURE,)}))
    owned = records.Ownership(group="db", epoch=1, owner="n2", boot_id="boot-n2", incarnation="i2")
    disk = records.ResourceStatus(name="db-data", type="mirror-disk", state="active")
    said = records.GroupStatus(
        group="db", server="n2", epoch=1, phase="online", resources=(disk,), since_wall=WALL - 10**6
    )
    shop.put(KEYS.group("db"), owned)
    shop.put(KEYS.group_status("n2", "db"), said)
    shop.put(KEYS.operation(OPERATION.id), OPERATION)
    mirror(shop, ("n2", "n3"), stage="both")
    probe(shop, "healthy")
    for one in CRASH:
        shop.put(KEYS.event(one.id), one)


@pytest.fixture
def shop(cluster: FakeCluster) -> FakeCluster:
    """All is well: web runs on n1 since n2 crashed, and db with its mirror on n2."""
    known = installed()
    cluster.catalogue = Registry(
        resources=known.resource_types(), monitors=[Http], fences=[TestPdu]
    )
    if not _made:
        _build(cluster)
        _made.update(cluster.records(KEYS.root))
    for key, value in _made.items():
        cluster.put(key, value)
    return cluster
