"""Past failovers are found in the events and divided into stages."""

from dataclasses import astuple

from clusterctl.views.failover import changes_of_owner, failover_of
from clusterctl.web.console.pages.failover import drawing_of
from reconciler.decide.records import EventRecord
from tests.support.console.shop import CRASH, GRANT, event

SPANS = [
    ("detect", "n2", 0, 0.25),
    ("fence", "n2", 0.25, 0.375),
    ("decide", "n3", 0.375, 0.5),
    ("start", "n1", 0.5, 1),
]


def spans(*more: EventRecord) -> list[tuple[object, ...]]:
    events = sorted((*CRASH, *more), key=lambda one: one.id)
    return [astuple(span) for span in failover_of(GRANT, events).spans()]


def test_a_crash_has_four_stages() -> None:
    assert spans() == SPANS


def test_the_end_of_an_earlier_move_is_not_its_beginning() -> None:
    done = event("operation_finished", -29, kind="move", target="group/web")
    assert spans(event("group_online", -30, group="web"), done) == SPANS


def test_a_suspicion_that_passed_is_not_its_beginning() -> None:
    passed = event("server_suspected", -9, server="n2"), event("server_heard", -8, server="n2")
    assert spans(*passed) == SPANS


def test_many_resources_do_not_hide_its_beginning() -> None:
    assert spans(*(event("resource_started", 0.6, group="web") for _ in range(30))) == SPANS


def test_a_failed_start_does_not_borrow_the_success_of_the_next_server() -> None:
    again = event("group_granted", 0.75, group="web", server="n3", previous_owner="n1")
    events = [*CRASH[:-1], again, CRASH[-1]]
    assert [failover_of(one, events).came_online for one in changes_of_owner(events)] == [
        True,
        False,
    ]


def test_a_grant_whose_other_events_are_gone_is_still_drawn() -> None:
    drawing = drawing_of(failover_of(GRANT, [GRANT]))
    assert (drawing.spans, drawing.x(0)) == ([], "0.00%")


def test_a_long_wait_for_the_fence_is_shown_whole() -> None:
    tries = (event("fence_requested", n - 300, server="n2", attempt=n) for n in range(1, 40))
    found = spans(event("server_suspected", -300, server="n2"), *tries)
    assert found[:2] == [("detect", "n2", 0, 1), ("fence", "n2", 1, 300.375)]


def test_a_move_stops_the_group_though_its_operation_is_reported_second() -> None:
    events = [
        event("group_release_requested", 0, group="web", server="n2"),
        event("operation_started", 0, target="group/web"),
        event("group_released", 0.25, "n2", group="web"),
        GRANT,
    ]
    assert astuple(next(failover_of(GRANT, events).spans())) == ("stop", "n2", 0, 0.25)
