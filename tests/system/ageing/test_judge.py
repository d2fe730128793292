"""The judge of `make ageing` accepts what levels off, and rejects what keeps growing."""

import json
import random
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.system.ageing.__main__ import conclude
from tests.system.ageing.day import DAILY
from tests.system.ageing.judge import (
    FEWEST_DAYS,
    AsAtFirst,
    Ceiling,
    Level,
    Rule,
    Unchanged,
    judge,
    verdicts,
)
from tests.system.ageing.rules import ALLOCATION_RULES, KIB, MIB, RULES

YEAR = 365


def passes(value: Callable[[int], float], rule: Rule, days: int = YEAR) -> bool | None:
    return judge("it", [value(day) for day in range(1, days + 1)], rule).passed


@pytest.mark.parametrize(
    "value",
    [
        pytest.param(lambda _: 100, id="constant"),
        pytest.param(lambda day: min(day, 120) * 10, id="a history that fills"),
        pytest.param(lambda day: 100 + day % 30 * 50, id="a log that is rotated"),
        pytest.param(lambda day: 100 + 900 * (day == YEAR), id="a peak"),
    ],
)
def test_what_levels_off_passes(value: Callable[[int], float]) -> None:
    assert passes(value, Level(2))


@pytest.mark.parametrize(
    "value",
    [
        pytest.param(lambda day: 100 + day, id="linear"),
        pytest.param(lambda day: 100 + day // 30, id="once a month"),
        pytest.param(lambda day: 100 + max(0, day - 250), id="beginning late"),
        pytest.param(lambda day: day + day % 30 * 50, id="under a log that is rotated"),
        pytest.param(lambda day: day + random.Random(day).uniform(0, 500), id="under noise"),
    ],
)
def test_a_leak_fails(value: Callable[[int], float]) -> None:
    assert not passes(value, Level(2))


@pytest.mark.parametrize("kind", ["processes", "descriptors", "cgroups", "keys", "leases", "files"])
def test_a_month_finds_one_more_each_day(kind: str) -> None:
    assert not passes(lambda day: 50 + day, RULES[kind], 30)


@pytest.mark.parametrize(
    ("kind", "usual", "daily"),
    [
        ("memory", 60 * MIB, 36 * KIB),
        ("web memory", 90 * MIB, 52 * KIB),
        ("etcd memory", 60 * MIB, 200 * KIB),
        ("disk", 100 * KIB, 200),
        ("stored bytes", 100 * KIB, 60),
        ("status bytes", 20 * KIB, 100),
    ],
)
def test_a_year_finds_a_small_leak(kind: str, usual: int, daily: int) -> None:
    assert passes(lambda _: usual, RULES[kind])
    assert not passes(lambda day: usual + daily * day, RULES[kind])


def test_known_growth_is_allowed_and_no_more() -> None:
    for rule in (Level(1, daily=3), Ceiling(0, daily=3)):
        assert passes(lambda day: 3 * day, rule)
        assert not passes(lambda day: 4 * day, rule)


def test_a_history_is_judged_once_it_can_have_filled() -> None:
    rule = Level(2, fills_in=20)
    assert passes(lambda day: day, rule, 49) is None
    assert passes(lambda day: day, rule, 50) is False
    assert None not in {passes(lambda _: 0, one) for one in RULES.values()}


def test_a_ceiling_holds_on_every_day() -> None:
    assert passes(lambda day: day, Ceiling(YEAR))
    assert not passes(lambda day: 1000 * (day == 100), Ceiling(YEAR))


def test_a_cost_is_compared_with_the_early_one_on_any_machine() -> None:
    for speed in (1, 100):
        assert passes(lambda day, speed=speed: speed * (1 + day % 3), AsAtFirst(1.5))
        assert not passes(lambda day, speed=speed: speed * (1 + (day > 100)), AsAtFirst(1.5))


def test_a_process_that_was_replaced_fails() -> None:
    assert not passes(lambda day: 7 + (day > 300), Unchanged())


def test_what_appears_late_is_judged() -> None:
    days = [{"keys: old": 1} | ({"keys: new": day} if day > 30 else {}) for day in range(50)]
    found = {one.name: one.passed for one in verdicts(days, {"keys": Level(4)})}
    assert found == {"keys: old": True, "keys: new": False}


def test_nothing_passes_for_lack_of_samples_or_rules() -> None:
    days = [{"keys: run": 1.0}] * FEWEST_DAYS
    with pytest.raises(ValueError, match="at least"):
        list(verdicts(days[1:], {"keys": Level(0)}))
    with pytest.raises(ValueError, match="never measured: memory"):
        list(verdicts(days, {"keys": Level(0), "memory": Level(0)}))
    with pytest.raises(KeyError):
        list(verdicts(days, {}))


@pytest.mark.parametrize(
    ("days", "leak", "logins", "said"),
    [
        (40, 0, 1000, "ageing: passed: 40 days"),
        (39, 0, 1000, "FAILED: only 39 of 40 days"),
        (40, 1, 1000, "; descriptors"),
        (40, 0, 5, "; too few logins"),
    ],
)
def test_a_run_passes_only_with_all_its_work_and_no_growth(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], days: int, leak: int, logins: int, said: str
) -> None:
    done = {name: daily * days for name, daily in DAILY.items()} | {"logins": logins}
    samples = (dict.fromkeys(RULES, 1) | {"descriptors": leak * day} for day in range(days))
    path = tmp_path / "samples.jsonl"
    path.write_text(
        "\n".join(json.dumps({"sample": s, "done": done, "seconds": 1}) for s in samples)
    )
    assert conclude(path, 40) == (0 if "passed" in said else 1)
    assert said in capsys.readouterr().out.splitlines()[-1]


@pytest.mark.parametrize(
    ("daily", "said"),
    [
        ({}, "ageing: passed"),
        ({"allocated": 2 * KIB}, "; allocated"),
        ({"etcd allocated": 8 * KIB}, "; etcd allocated"),
    ],
)
def test_a_year_of_allocations_finds_a_smaller_leak(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], daily: dict[str, int], said: str
) -> None:
    done = {name: count * YEAR for name, count in DAILY.items()}
    level = dict.fromkeys(RULES | ALLOCATION_RULES, 1)
    samples = (level | {name: size * day for name, size in daily.items()} for day in range(YEAR))
    path = tmp_path / "samples.jsonl"
    path.write_text(
        "\n".join(json.dumps({"sample": s, "done": done, "seconds": 1}) for s in samples)
    )
    assert conclude(path, YEAR) == bool(daily)
    assert said in capsys.readouterr().out.splitlines()[-1]
