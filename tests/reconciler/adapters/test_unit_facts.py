"""How a unit ended, out of what systemd says of it."""

from typing import Any

import pytest

from reconciler.adapters.linux.unit_facts import (
    cgroup_below,
    closest_service,
    ended,
    ended_with,
    last_words,
    state_of,
    was_asked_to_stop,
)
from reconciler.ports.units import UnitState


def facts(**changes: Any) -> dict[str, Any]:
    """A main process that exited by itself, with code 0."""
    return {
        "ActiveExitTimestampMonotonic": 200,
        "ExecMainExitTimestampMonotonic": 199,
        "ExecMainCode": 1,
        "ExecMainStatus": 0,
        "Result": "success",
        "RemainAfterExit": False,
        **changes,
    }


@pytest.mark.parametrize(
    ("active", "job", "state"),
    [
        ("active", "", UnitState.ACTIVE),
        ("active", "reload", UnitState.ACTIVE),
        ("reloading", "", UnitState.ACTIVE),
        ("active", "stop", UnitState.BUSY),
        ("active", "restart", UnitState.BUSY),
        ("activating", "start", UnitState.BUSY),
        ("deactivating", "", UnitState.BUSY),
        ("inactive", "", UnitState.INACTIVE),
        ("inactive", "start", UnitState.BUSY),
        ("failed", "restart", UnitState.BUSY),
        ("failed", "", UnitState.INACTIVE),
    ],
)
def test_a_job_counts_more_than_the_state(active: str, job: str, state: UnitState) -> None:
    assert state_of(active, job) is state


@pytest.mark.parametrize(
    ("changes", "asked"),
    [
        ({}, False),  # it exited, so the unit ended
        ({"ExecMainExitTimestampMonotonic": 250}, True),  # the unit was stopped, so it exited
        ({"ExecMainExitTimestampMonotonic": 0}, False),  # no main process: not known
        ({"ExecMainExitTimestampMonotonic": 0, "RemainAfterExit": True}, True),
        ({"ActiveExitTimestampMonotonic": 0}, False),  # it was never active
        ({"ExecMainExitTimestampMonotonic": 250, "Result": "watchdog"}, False),
        ({"ExecMainExitTimestampMonotonic": 250, "Result": "oom-kill"}, False),
        ({"RemainAfterExit": True, "Result": "start-limit-hit"}, False),
    ],
)
def test_a_stop_is_told_from_a_death(changes: dict[str, int], asked: bool) -> None:
    assert was_asked_to_stop(facts(**changes)) is asked


@pytest.mark.parametrize(
    ("gone_at", "together"), [(4_500_000, True), (9_000_000, True), (7, False)]
)
def test_only_a_need_that_ended_just_then_took_it_along(gone_at: int, together: bool) -> None:
    need = {"InactiveEnterTimestampMonotonic": gone_at}
    assert ended_with(need, facts(ActiveExitTimestampMonotonic=5_000_000)) is together


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, "exited with code 0"),
        ({"ExecMainStatus": 3, "Result": "exit-code"}, "exited with code 3"),
        ({"ExecMainCode": 2, "ExecMainStatus": 9, "Result": "signal"}, "was ended by SIGKILL"),
        ({"ExecMainCode": 2, "ExecMainStatus": 40, "Result": "signal"}, "was ended by signal 40"),
        (
            {"Result": "watchdog", "ExecMainCode": 3, "ExecMainStatus": 6},
            "missed its systemd watchdog",
        ),
        ({"ExecMainCode": 0, "Result": "success"}, ""),
        ({"ExecMainCode": 0, "Result": "something-new"}, "failed (something-new)"),
    ],
)
def test_how_it_ended_is_a_sentence(changes: dict[str, Any], words: str) -> None:
    assert ended(facts(**changes)).startswith(words)


@pytest.mark.parametrize(
    ("slice_name", "place"),
    [
        ("system.slice", "/system.slice/a.service"),
        ("system-app.slice", "/system.slice/system-app.slice/a.service"),
        ("a-b-c.slice", "/a.slice/a-b.slice/a-b-c.slice/a.service"),
        ("-.slice", "/a.service"),
    ],
)
def test_the_cgroup_is_known_before_the_start(slice_name: str, place: str) -> None:
    assert cgroup_below(slice_name, "a.service") == place


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("ngnix.service", "nginx.service"),
        ("postgres.service", "postgresql.service"),
        ("app.service", ""),
    ],
)
def test_only_a_service_with_a_similar_name_is_suggested(written: str, meant: str) -> None:
    assert (
        closest_service(written, {"procps.service", "nginx.service", "postgresql.service"}) == meant
    )


def test_the_last_words_hold_the_cause_and_the_summary() -> None:
    cause = '[emerg] unknown directive "oops" in /etc/nginx/conf.d/site.conf:1'
    summary = "nginx: configuration file /etc/nginx/nginx.conf test failed"
    assert last_words(f"started\n{cause}\n{summary}\n") == f"; its last words: {cause} / {summary}"
    assert last_words("no database\n") == "; its last words: no database"
    assert last_words("") == ""
