"""One incident gives one message, in events, notices and `status`."""

import asyncio
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from clusterctl.notices.delivery import Waiting
from clusterctl.notices.incidents import MAX_HOLD_S, ready_at
from clusterctl.notices.notice import Notice
from clusterctl.notices.routing import is_selected, item_of
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.health import cluster_health
from clusterctl.views.monitor import monitor_view
from clusterctl.views.stored import StoredRecords
from reconciler.decide.hearing import PathView
from reconciler.decide.records import (
    CauseCode,
    FailoverReport,
    FenceOutcome,
    FenceRecord,
    GroupStatus,
    MonitorState,
    MonitorStatus,
    Phase,
    Proof,
    Session,
)
from reconciler.loops.facts import DAY_S, FactsLoop
from reconciler.loops.incidents import PATH_LOST_S, IncidentLoop
from reconciler.ports.store import MemberHealth
from tests.clusterctl.notices.delivery_setup import SCRIPT, folded
from tests.support.cli.fixtures import KEYS, WALL
from tests.support.decide.build import Scene
from tests.support.notices.given import connection, event, notifier
from tests.support.resources.places import Recorder

SENTENCE = (
    "web failed over from n2 to n1 in 4 s; n2 was fenced; its mirror has only one current copy"
)


def watching(scene, adopted=None):
    state = SimpleNamespace(
        snapshot=scene.snapshot,
        new_wake=asyncio.Event,
        wake=lambda: None,
        local_state=SimpleNamespace(started_groups=lambda: adopted or {}),
        events=Recorder(),
        failovers={},
    )
    return IncidentLoop(state), state.events.events


def test_the_new_owner_reports_a_failover_once():
    scene = Scene().mirrored().copies("n1").own("n2").silence("n2", since=1.0)
    loop, events = watching(scene)
    loop.check()
    # The fenced server is back before the group has started.
    scene.at(3).hear("n2", boot_id="new").own("n1", epoch=2, previous_owner="n2", proof="fenced")
    loop.check()
    assert events == []
    scene.local("web", Phase.ONLINE, 2)
    loop.check()
    loop.check()
    assert ["; ".join(fields["summary"]) for _, fields in events] == [SENTENCE]
    restarted, events = watching(scene, {"web": {"epoch": 2}})
    restarted.check()
    assert events == []


@pytest.mark.parametrize(
    ("code", "told"),
    [
        (CauseCode.DRAINED, []),
        (CauseCode.OTHER, []),
        (CauseCode.FAILED, [["web failed over from n2 to n1", "why"]]),
        (CauseCode.CUT_OFF, [["web failed over from n2 to n1", "why"]]),
    ],
)
def test_a_release_is_a_failover_only_after_a_fault(code, told):
    moved = {"previous_owner": "n2", "proof": Proof.RELEASED, "cause": "why", "cause_code": code}
    loop, events = watching(Scene().own("n1", **moved).local("web", Phase.ONLINE))
    loop.check()
    assert [fields["summary"] for _, fields in events] == told


def test_a_path_is_reported_when_it_stays_lost_while_another_works():
    scene = Scene().silence("n3")
    loop, events = watching(scene)

    def hear(missed, after_s):
        scene.at(after_s)
        paths = {"private": PathView(1.0, missed), "public": PathView(scene.now, 0)}
        scene.peers["n2"] = replace(scene.peers["n2"], paths=paths)
        loop.check()
        return [(name, fields["peer"], fields["path"]) for name, fields in events]

    assert hear(9, 0) == hear(0, PATH_LOST_S - 1) == hear(9, 1) == hear(9, 1) == []
    assert hear(9, PATH_LOST_S) == hear(9, 99) == [("heartbeat_path_lost", "n2", "private")]
    assert hear(0, 1)[1:] == [("heartbeat_path_restored", "n2", "private")]


def test_a_certificate_is_reported_once_a_day_in_its_last_month():
    state = SimpleNamespace(events=Recorder(), clock=SimpleNamespace())
    loop = FactsLoop(state, SimpleNamespace(certificates=lambda: {"agent": 40 * DAY_S}))
    for day in (9, 10.2, 10.7, 11.2):
        state.clock.wall = lambda day=day: day * DAY_S
        loop.warn_of_expiry()
    assert [fields["days"] for _, fields in state.events.events] == [29, 28]


SILENT = (0.0, event("server_silent", server="n2"))
SUSPECTED = (0.0, event("server_suspected", server="n2"))
CUT_OFF = (0.0, event("address_cut_off", group="web"))
LEAVES = (0.0, event("group_release_requested", group="web", server="n2"))
GRANTED = (4.0, event("group_granted", group="web", previous_owner="n2", proof="fenced"))
DONE = (
    9.0,
    event("failover_completed", group="web", previous_owner="n2", summary=SENTENCE.split("; ")),
)


@pytest.mark.parametrize(
    ("events", "settings", "at"),
    [
        ([SILENT], {}, MAX_HOLD_S - 1),
        ([SILENT, GRANTED, (5.0, event("server_heard", server="n2"))], {}, MAX_HOLD_S - 1),
        ([SILENT, GRANTED, DONE], {}, 9),
        ([SUSPECTED], {}, MAX_HOLD_S - 1),
        ([SUSPECTED, (28.0, SILENT[1]), (29.0, GRANTED[1]), (40.0, DONE[1])], {}, 40),
        ([SILENT, (28.0, event("server_silent", server="n3"))], {}, MAX_HOLD_S - 1),
        ([LEAVES, CUT_OFF, DONE], {}, 9),
        ([CUT_OFF], {}, 0),
        ([SILENT, DONE], {"routes": [{"severity": "error"}]}, 9),
        ([SILENT, (2.0, event("server_heard", server="n2"))], {}, 2),
        ([SILENT, (5.0, event("fence_failed", server="n2"))], {}, 5),
        ([SILENT, (6.0, event("group_judged", group="web", phase="blocked"))], {}, 6),
        ([SILENT], {"routes": [{"events": ["server_*"]}]}, 0),
        ([(0.0, event("monitor_warned", monitor="m"))], {}, 0),
    ],
)
def test_a_notice_waits_for_the_outcome(events, settings, at):
    spec = notifier(script=SCRIPT, groupWait=1, **settings)
    items = [(seen_at, item_of(one)) for seen_at, one in events]
    queue = [Waiting(item, is_selected(item, spec, {}), 0, seen_at) for seen_at, item in items]
    assert ready_at(queue, spec) == at + 1


def test_the_failover_is_the_title_and_the_first_line():
    notice = Notice("demo", "n3", folded(SILENT[1], GRANTED[1], DONE[1]).items)
    assert notice.title == f"[demo] ERROR {SENTENCE}"
    assert notice.text.splitlines()[0].endswith(SENTENCE)
    assert len(notice.to_json()["events"]) == 3


def test_retries_are_no_news_and_titles_end_between_words():
    first, again = (
        event("group_failed", group="web", epoch=n, reason="word " * 99) for n in (1, 2)
    )
    told = folded(first)
    assert Notice("demo", "n3", told.items).title.endswith(" word ...")
    assert folded(again, after=told).items == ()


def test_status_tells_the_failover_in_place_of_its_aftermath(cluster):
    cluster.online()
    report = FailoverReport(previous_owner="n2", epoch=3, proof="fenced", seconds=4, at_wall=WALL)
    status = GroupStatus(group="web", server="n1", epoch=3, phase=Phase.ONLINE, failover=report)
    cluster.put(KEYS.group_status("n1", "web"), status)
    sentence = SENTENCE.rpartition(";")[0]
    assert f"ago: {sentence}\n" in cluster.run("status").out
    assert cluster.run("status", "--check").code == 0
    fence = FenceRecord(
        server="n2", covers=("boot-n2",), outcome=FenceOutcome.CONFIRMED_OFF, executor="n1"
    )
    cluster.put(KEYS.fence("n2"), fence)
    shown = cluster.run("status").out
    assert shown.count(sentence) == 1
    assert "server/n2:" not in shown
    assert "next: clusterctl fence on n2" in shown
    found = json.loads(cluster.run("status", "-o", "json").out)
    assert [one["text"] for one in found["incidents"]] == [sentence]
    assert "server/n2" in [one["object"] for one in found["attention"]]


@pytest.mark.parametrize(("answers", "step"), [(False, "fence on"), (True, "describe")])
async def test_a_server_whose_store_member_answers_is_not_switched_on(cluster, answers, step):
    await asyncio.to_thread(cluster.online)
    off = FenceRecord(server="n2", covers=("boot-n2",), outcome="confirmed-off", executor="n1")
    cluster.put(KEYS.fence("n2"), off)
    state = await read_cluster_state(connection(cluster.state))
    health = cluster_health(state, [MemberHealth("n2", "", answers, False, 0.0)])
    (item,) = (one for one in health.attention if one.subject == "server/n2")
    assert step in item.next_command


@pytest.mark.parametrize(
    ("absent", "present", "shown"),
    [
        (MonitorState.HEALTHY, MonitorState.HEALTHY, MonitorState.HEALTHY),
        (MonitorState.OFFLINE, MonitorState.OFFLINE, MonitorState.OFFLINE),
        (MonitorState.HEALTHY, MonitorState.OFFLINE, MonitorState.UNKNOWN),
    ],
)
def test_an_absent_server_does_not_hide_a_monitors_result(absent, present, shown):
    reports = {"n1": absent, "n2": present}
    records = StoredRecords(
        sessions={"n2": Session(server="n2", boot_id="b", incarnation="i", lease=1)},
        monitor_status={
            (server, "m"): MonitorStatus(monitor="m", server=server, state=state)
            for server, state in reports.items()
        },
    )
    assert monitor_view("m", records).state is shown
