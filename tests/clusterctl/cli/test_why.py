"""why: short and honest text, and a document for programs."""

import json

from clusterctl.views.timeline import chain_of_group
from reconciler.decide.records import Candidate, Ownership
from tests.clusterctl.cli.see_setup import event
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster


def taken_over(cluster: FakeCluster) -> FakeCluster:
    cluster.online()
    stored = Ownership.from_bytes(cluster.records(KEYS.group("web"))[KEYS.group("web")])
    choice = (
        Candidate(server="n1", eligible=True, reason="preference 1"),
        Candidate(server="n2", eligible=False, reason="it is \x1b[31mfenced"),
    )
    cluster.put(KEYS.group("web"), stored.model_copy(update={"candidates": choice}))
    steps = [
        event(1, "server_suspected", server="n2"),
        event(2, "group_granted", group="web", server="n1", epoch=3, reason="n2 was fenced"),
        event(3, "group_online", group="web", epoch=3, duration_ms=31.2),
    ]
    for step in steps:
        cluster.put(KEYS.event(step.id), step)
    return cluster


def test_why_of_a_group_fits_a_screen(cluster: FakeCluster) -> None:
    result = taken_over(cluster).run("why", "group/web")
    assert result.code == 0, result.err
    assert result.out.splitlines() == [
        "group/web  ● online on n1",
        "  because  n2 was fenced",
        f"  decided  given to n1 at epoch 3, from n2, {_stamp()} by n2",
        "  proof    the group had no previous owner",
        "",
        "  SERVER  CHOICE    REASON AT 07:50:02 UTC",
        "  n1      ● chosen  preference 1",
        "  n2      ✖ no      it is  [31mfenced",
        "",
        "  MS    AFTER  BY  WHAT",
        "  0     +0     n2  n2 misses heartbeats",
        "  1000  +1000  n2  group web is given to n1 at epoch 3: n2 was fenced",
        "  2000  +1000  n2  group web is fully online (31 ms)",
    ]


def _stamp() -> str:
    from datetime import UTC, datetime

    return datetime.fromtimestamp(WALL - 598, UTC).strftime("%Y-%m-%d %H:%M:%S.000Z")


def test_why_as_json(cluster: FakeCluster) -> None:
    shown = json.loads(taken_over(cluster).run("why", "group/web", "-o", "json").out)
    assert shown["because"] == ["n2 was fenced"]
    assert [c["server"] for c in shown["candidates"]] == ["n1", "n2"]
    assert [s["ms"] for s in shown["timeline"]] == [0.0, 1000.0, 2000.0]


def test_why_of_every_kind_that_is_decided_about(cluster: FakeCluster) -> None:
    taken_over(cluster)
    for ref in ("group/web", "resource/web-ip", "server/n1"):
        result = cluster.run("why", ref)
        assert result.code == 0, (ref, result.err)
        assert result.out.startswith(ref)


def test_why_of_what_is_not_there_or_not_decided(cluster: FakeCluster) -> None:
    cluster.online()
    assert cluster.run("why", "group/wep").code == 2
    result = cluster.run("why", "cluster/demo")
    assert result.code == 2
    assert "`why` cannot explain cluster/demo" in result.err


def test_the_timeline_has_only_the_restarts_that_led_to_the_decision() -> None:
    owned = Ownership(group="web", epoch=3, owner="n1", previous_owner="n2")
    restart, repair = "resource_stopped resource_started", "resource_drifted resource_started"
    for unrelated, causes in (
        (restart, "server_suspected fence_confirmed"),
        (f"{repair} resource_drift_ended", "operation_started resource_stopped"),
        (restart, f"{repair} resource_drifted group_failed"),
        ("", "resource_stop_failed server_suspected"),
        ("", "group_granted resource_started server_suspected"),
    ):
        story = [*causes.split(), "group_granted", "resource_started", "group_online"]
        names = [*unrelated.split(), *story]
        events = [event(n, name, group="web", server="n2") for n, name in enumerate(names)]
        steps = chain_of_group("web", owned, events[-3].at_wall, False, events)
        assert [step.event for step in steps] == story
