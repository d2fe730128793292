"""Which events are sent, by whom, and what survives which failure."""

from datetime import datetime
from typing import Any

import pytest

from clusterctl.notices import delivery, outbox
from clusterctl.notices.channels import PartlySent
from clusterctl.notices.delivery import after_failure, after_success
from clusterctl.notices.notice import Notice
from clusterctl.notices.routing import ENDS, is_selected, item_of, matches
from reconciler.decide.records import EventRecord
from reconciler.decide.records.notices import Delivery
from reconciler.events import CATALOGUE
from tests.clusterctl.notices.delivery_setup import SCRIPT, SPEC, Senders, folded
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster
from tests.support.notices.given import SERVERS, event, notifier, until

NIGHT = {"days": ["fri"], "hours": "22:00-06:00"}


def at(time: str) -> EventRecord:
    return event("group_failed", datetime.fromisoformat(f"2027-01-{time}+09:00").timestamp())


@pytest.mark.parametrize(
    ("route", "given", "selected"),
    [
        ({}, event("group_online"), False),
        ({}, event("group_granted", proof="released"), False),
        ({}, event("group_granted", proof="fenced"), True),
        ({"severity": "error"}, event("group_judged", phase="blocked"), True),
        ({"severity": "error"}, event("monitor_faulted"), False),
        ({"events": ["group_on*"]}, event("group_online"), True),
        ({"exceptEvents": ["group_*"]}, event("group_failed"), False),
        ({"groups": ["web"]}, event("monitor_faulted", target="resource/ip"), True),
        ({"groups": ["db"]}, event("monitor_faulted", target="resource/ip"), False),
        ({"servers": ["n1"]}, event("server_silent", server="n2"), False),
        (NIGHT, at("01T22:00"), True),
        (NIGHT, at("02T05:59"), True),
        (NIGHT, at("02T06:00"), False),
        (NIGHT, at("01T05:00"), False),
    ],
)
def test_routes(route: dict[str, Any], given: EventRecord, selected: bool) -> None:
    spec = notifier(script=SCRIPT, routes=[route], timeZone="Asia/Tokyo")
    assert is_selected(item_of(given), spec, {"ip": "web"}) is selected


def test_good_news_and_what_it_ends_are_in_the_catalogue() -> None:
    patterns = {one for name, ended in ENDS.items() for one in (name, *ended)}
    assert [p for p in patterns if not any(matches(name, (p,)) for name in CATALOGUE)] == []


def test_trouble_is_told_once_until_it_ends_or_gets_old() -> None:
    silent, heard = event("server_silent", server="n3"), event("server_heard", server="n3")
    first = folded(heard, silent, event("server_silent", by="n2", server="n3"))
    assert [(item.event, item.count) for item in first.items] == [(silent, 2)]
    assert not folded(silent, event("server_heard", server="n2"), after=first).items
    assert folded(event("server_silent", WALL + 900, server="n3"), after=first).items
    again = folded(heard, silent, heard, silent, after=first)
    assert [(item.event, item.resolves) for item in again.items] == [(heard, True), (silent, False)]


def test_a_group_is_well_again_on_whichever_server() -> None:
    first = folded(event("group_judged", group="web", phase="blocked"))
    assert folded(event("group_online", by="n3", group="web"), after=first).told == {}


def test_a_fence_test_that_passes_elsewhere_resolves_nothing() -> None:
    first = folded(event("fence_test_failed", server="n3", level=1))
    for by, level, resolves in (("n2", 1, False), ("n1", 2, False), ("n1", 1, True)):
        passed = event("fence_test_passed", by=by, server="n3", level=level)
        assert bool(folded(passed, after=first).items) is resolves


def test_another_warning_is_news_and_another_figure_is_not() -> None:
    reasons = ("at 95 C", "at 96 C", "at 96 C; /var is read-only")
    found = folded(*(event("monitor_warned", monitor="m", reason=one) for one in reasons))
    assert [item.count for item in found.items] == [2, 1]


def test_ten_thousand_events_are_one_notice_with_the_worst() -> None:
    flood = (event("warning_posted", message=str(number)) for number in range(10_000))
    found = folded(*flood, event("group_failed", group="web"))
    assert (len(found.items), found.more, found.items[-1].subject) == (50, 9951, "group/web")
    assert len(found.told) == delivery.REMEMBERED


def test_a_burst_is_followed_by_pauses_whatever_the_clock_does() -> None:
    record, pauses = Delivery(), []
    for wall in (0, 0, 0, 0, 0, 30, -9999, 9999):
        record = after_success(record, SPEC, "n1", WALL + wall)
        pauses.append(record.pause_s)
    assert pauses == [0, 0, 0, 0, 30, 30, 30, 0]


def test_a_wrong_password_is_tried_twice_and_then_rarely() -> None:
    first = after_failure(Delivery(), "n3", SERVERS, "no", login=True)
    second = after_failure(first, "n1", SERVERS, "no", login=True)
    assert [(r.sender, r.pause_s) for r in (first, second)] == [("n1", 0.25), ("n2", 300)]


async def test_one_server_sends_and_the_next_when_it_is_dead(cluster: FakeCluster) -> None:
    senders = Senders(cluster)
    async with senders.run("n2", "n3"):
        async with senders.run("n1"):
            await senders.fail("a")
        for agent in senders.agents.values():
            agent.sees(online=("n2", "n3"))
        await senders.fail("b")
    assert senders.told == ["n1 group/a", "n2 group/b"]


async def test_a_server_whose_process_hangs_is_passed_over(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr(delivery, "TAKEOVER_MARGIN_S", 0.05 - SPEC.timeout)
    senders = Senders(cluster)
    async with senders.run("n2"):
        await senders.fail("a")
    assert senders.told == ["n2 group/a"]


async def test_a_notice_outlives_its_sender_and_takes_another_way(cluster: FakeCluster) -> None:
    senders = Senders(cluster)
    senders.cut.add("n1")
    async with senders.run("n1"):
        senders.store(event("group_failed", group="a"))
        await until(lambda: senders.record.waiting == 1)
    cluster.put(KEYS.head, b"{ }")
    senders.store(event("notifier_failed", notifier="ops"))
    async with senders.run(*SERVERS):
        await until(lambda: senders.record.sent)
    assert senders.told == ["n2 group/a"]
    events = [agent.events for agent in senders.agents.values()]
    assert events == [["notifier_failed"], ["notifier_recovered"], []]


async def test_what_the_store_does_not_take_is_sent_once_by_its_server(
    cluster: FakeCluster,
) -> None:
    senders, lost = Senders(cluster), event("session_lost", by="n3")
    async with senders.run(*SERVERS):
        senders.agents["n3"].sees(unstored=(lost,))
        await until(lambda: senders.got)
        assert senders.agents["n3"].heard[0]["ids"] == [lost.id]
        senders.store(lost.model_copy(update={"fields": {"notified": ["ops"]}}))
        await senders.fail("a")
    assert senders.told == ["n3 server/n3", "n1 group/a"]
    assert "only its own events" in senders.got[0].text


async def test_a_password_that_a_program_printed_is_not_sent(cluster: FakeCluster) -> None:
    senders = Senders(cluster)
    senders.store(event("group_failed", group="a", reason="no postgres://me:s3cret@db"))
    async with senders.run("n1"):
        await until(lambda: senders.got)
    assert "me:[removed]@db" in senders.got[0].text
    assert "s3cret" not in str(senders.got[0].to_json())


async def test_refused_recipients_make_no_loop(cluster: FakeCluster) -> None:
    async def send(_spec: object, _notice: Notice) -> None:
        raise PartlySent("550")

    senders = Senders(cluster)
    cluster.monkeypatch.setattr(outbox, "send", send)
    async with senders.run("n1"):
        await senders.fail("a")
        senders.store(event("recipient_refused", notifier="other"))
        await until(lambda: senders.record.sent == 2)
    assert senders.agents["n1"].events == ["recipient_refused"]
