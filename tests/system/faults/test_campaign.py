"""The campaign of real faults: its schedule, its arithmetic, its picture; and one short run."""

import itertools
import math
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from tests.support.faults import checks
from tests.support.faults.cluster_under_test import complete_events
from tests.support.faults.history import MACHINE, Line, told
from tests.support.lab.lab_under_test import missing
from tests.system.faults import campaign, recovery, report, timeline
from tests.system.faults.__main__ import run
from tests.system.faults.checks_setup import life, said
from tests.system.faults.kinds.controllers import with_bmc
from tests.system.faults.kinds.kind import Fault, all_kinds
from tests.system.faults.schedule import Planned, Round, rounds

KINDS = list(all_kinds().values())


def faulty_history() -> list[Line]:
    """n1 dies at 5, n2 takes over at 8; then n2's BMC is dead from 20 to 30 and it dies, too."""
    return sorted(
        [
            *life("n1", 1, 0, 5),
            said(5, "fault", round=1, index=0, kind="crash", targets=["n1"], detail=""),
            said(5, "power", server="n1", power="off"),
            said(7, "healed", round=1, index=0, kind="crash"),
            said(7, "power", server="n1", power="on"),
            *life("n2", 2, 8, 20),
            said(11, "whole", round=1),
            said(
                20,
                "fault",
                round=2,
                index=0,
                kind="bmc-dead",
                targets=["n2"],
                detail="",
                blocked="no BMC",
            ),
            said(30, "healed", round=2, index=0, kind="bmc-dead"),
            said(31, "power", server="n2", power="off"),
            *life("n1", 3, 32, 40),
            said(40, "whole", round=2),
        ],
        key=lambda line: line.t,
    )


@pytest.fixture(autouse=True)
def beats_are_a_second_apart(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery, "OUTAGE_S", 1.5)


def test_a_seed_decides_the_schedule() -> None:
    first = list(itertools.islice(rounds(7, KINDS, 3), 160))
    assert first == list(itertools.islice(rounds(7, KINDS, 3), 160))
    assert first != list(itertools.islice(rounds(8, KINDS, 3), 160))
    combined = [each for each in first if len(each.faults) > 1 or each.move_s is not None]
    assert 20 < len(combined) < 60
    alone = Counter(each.faults[0].kind for each in first if each not in combined)
    assert set(alone) == {kind.name for kind in KINDS if not kind.pair_only}
    assert max(alone.values()) - min(alone.values()) <= 1, "every kind as often as every other"
    assert all(0.0 < fault.hold_s <= 30.0 for each in first for fault in each.faults)


def test_faults_that_stand_alone_are_alone() -> None:
    alone = {kind.name for kind in KINDS if kind.alone}
    for each in itertools.islice(rounds(7, KINDS, 5), 200):
        names = [fault.kind for fault in each.faults]
        assert len(names) == 1 or not alone.intersection(names)


def test_a_bmc_that_says_off_meets_no_fault_that_silences_a_server() -> None:
    """It is still combined with faults that silence only the addresses or only the etcd member."""
    met = {
        (each.faults[0].kind, each.faults[1].kind)
        for servers in (2, 3)
        for each in itertools.islice(rounds(7, KINDS, servers, combined=1.0), 30_000)
        if len(each.faults) == 2
    }
    for other in ("crash", "bmc-slow", "partition-one", "server-paused", "switched-off"):
        assert not met & {("bmc-says-off", other), (other, "bmc-says-off")}
    for other in ("public-cut", "address-taken-off", "etcd-killed", "private-cut"):
        assert met >= {("bmc-says-off", other), (other, "bmc-says-off")}


def test_a_fault_excludes_only_faults_that_exist() -> None:
    excluded = {name for kind in KINDS for name in kind.excludes}
    assert excluded
    assert excluded <= {kind.name for kind in KINDS}


def test_outages_are_counted_from_the_fault_or_where_nothing_could_be_done_from_its_end() -> None:
    crash, dead = recovery.outages(faulty_history())
    assert (crash.kind, crash.seconds, crash.blocked) == ("crash", 3.0, False)
    assert (dead.kind, dead.seconds, dead.blocked) == ("bmc-dead", 2.0, True)
    (row,) = recovery.table(recovery.toll(faulty_history()), blocked=True)
    assert (row.kind, row.outages, row.p95_s) == ("bmc-dead", 1, 2.0)


def test_a_silence_of_the_whole_machine_is_no_outage() -> None:
    """The other process is silent from 5.1 to 7.9, too; but not from 20.5 to 22.5."""
    beats = [t / 20 for t in range(1000) if not 102 < t < 158]
    machine = [replace(said(t, "beat"), group=MACHINE) for t in beats]
    assert recovery.stalls(machine) == [(5.1, 7.9)]
    (left,) = recovery.outages([*faulty_history(), *machine])
    assert left.kind == "bmc-dead"


def test_campaigns_are_counted_together() -> None:
    paid = recovery.toll(faulty_history(), faulty_history())
    assert [(r.kind, r.rounds, r.outages) for r in recovery.table(paid, blocked=False)] == [
        ("bmc-dead", 2, 0),
        ("crash", 2, 2),
    ]
    assert recovery.total(paid, blocked=True).longest_s == 2.0
    assert "| crash | 2 | 2 | 3.00 | 3.00 | 3.00 |" in report.together(*[faulty_history()] * 2)


def test_rounds_with_two_faults_are_counted_apart() -> None:
    second = said(6, "fault", round=1, index=1, kind="lossy", targets=["n3"], detail="")
    assert recovery.kind_of([*faulty_history(), second])[1] == recovery.COMBINED


def test_the_percentile_is_the_nearest_rank() -> None:
    assert recovery.percentile([], 0.95) == 0.0
    assert recovery.percentile([5.0, 1.0], 0.95) == 5.0
    assert recovery.percentile([float(n) for n in range(100)], 0.95) == 95.0


def test_the_picture_shows_lives_faults_and_outages() -> None:
    text = timeline.draw(faulty_history(), ["n1", "n2", "n3"], "three <servers>")
    picture = ET.fromstring(text)  # noqa: S314 (our own)
    titles = [each.text for each in picture.iter("{http://www.w3.org/2000/svg}title")]
    assert "crash" in titles
    assert "web away for 3.00 s" in titles
    colours = [each.get("fill") for each in picture.iter("{http://www.w3.org/2000/svg}rect")]
    assert colours.count(timeline.COLOURS[0]) == 4, "three lives and the legend"


def test_the_report_says_what_was_broken_and_for_how_long() -> None:
    about = report.About(3, 7, "abc", "make faults", "picture.svg")
    page = report.write(about, faulty_history())
    assert "no violation" in page
    assert "| crash | 1 | 1 | 3.00 | 3.00 | 3.00 |" in page
    assert "Missed: crash 3.00 s." in page, "what had to wait for its healing does not count"
    assert "| 2 | 20 s | bmc-dead (n2) | web 2.00 after healing |" not in page, "no round_begun"
    bad = [*faulty_history(), said(50, "not_whole", round=3, patience_s=90.0, what="web is away")]
    assert "**1 violations**" in report.write(about, bad)


def test_events_are_read_past_a_line_that_a_full_disk_has_truncated(tmp_path: Path) -> None:
    file = tmp_path / "events.jsonl"
    file.write_bytes(b'{"name":"a"}\n{"name":"\xc3\n{"name":"b"}\n{"name":')
    assert complete_events(file) == [{"name": "a"}, {"name": "b"}]


@pytest.mark.parametrize(("help_s", "is_late"), [(30.0, False), (120.0, True)])
def test_the_operators_help_counts_towards_the_deadline(help_s, is_late, monkeypatch) -> None:
    helped = []
    clock = SimpleNamespace(monotonic=lambda: sum(helped), sleep=lambda _: None)
    monkeypatch.setattr(campaign, "time", clock)
    running = SimpleNamespace(
        bed=SimpleNamespace(is_pair=False),
        write=lambda _: None,
        _not_well=lambda _: "" if helped else "no quorum",
        _switch_on_idle_ones=lambda: None,
        _restore_the_quorum=lambda: helped.append(help_s),
    )
    assert ("no quorum" in campaign.Campaign._wait_whole(running, 90.0)) is is_late


@pytest.mark.parametrize(
    ("n1_off_at", "targets", "crashed", "switched_on"),
    [
        pytest.param(9.7, {"n1", "n2"}, {"n2": 1}, ["n2"], id="fence-then-crash"),
        pytest.param(10.3, {"n1", "n2"}, {"n2": 1}, [], id="crash-then-fence"),
        pytest.param(4.0, {"n1", "n2"}, {"n2": 1}, [], id="late-power-on"),
        pytest.param(9.7, {"n2"}, {"n2": 1}, [], id="healthy-server-fenced"),
        pytest.param(math.inf, {"n1", "n2"}, {"n2": 1}, [], id="only-a-crash"),
        pytest.param(9.7, {"n1"}, {}, [], id="no-crash"),
    ],
)
def test_only_a_fence_just_before_a_crash_is_excused(n1_off_at, targets, crashed, switched_on):
    found = []
    bed = SimpleNamespace(
        servers=("n1", "n2", "n3"),
        majority=2,
        down_since={"n1": n1_off_at, "n2": 10.0, "n3": math.inf}.get,
        boots=lambda _: 1,
        boot_id=str,
        power_on=found.append,
        last_owners=lambda: {"n3"},
    )
    running = SimpleNamespace(
        bed=bed, _left_down=dict(crashed), _targets=targets, _say=str, write=str
    )
    campaign.Campaign._restore_the_quorum(running)
    assert found == switched_on


def test_the_report_counts_failed_bypasses_separately() -> None:
    bypasses = [said(99, "barrier_bypassed", status=status) for status in (0, 1, 1)]
    page = report.write(report.About(3, 1, "abc", "make faults", ""), faulty_history() + bypasses)
    assert "startup barrier: 1.\nBypasses that failed: 2." in page


@pytest.mark.long
@pytest.mark.faults
@pytest.mark.integration
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
def test_the_operator_starts_the_peer_of_a_server_that_booted_alone(tmp_path, monkeypatch) -> None:
    alone = all_kinds()["one-boots-alone"]

    def never_healed(bed, rng):
        return replace(alone.inject(bed, rng), heal=lambda: None)

    kinds = {alone.name: replace(alone, inject=never_healed)}
    monkeypatch.setattr("tests.system.faults.__main__.all_kinds", lambda: kinds)
    found = run(tmp_path, 2, itertools.islice(rounds(1, [alone], 2, combined=0.0), 1), 600.0)
    (fault,), (helped,) = told(found, "fault"), told(found, "pair_started")
    assert sorted([fault.more["detail"], *helped.more["servers"]]) == ["n1", "n2"]
    assert [line.event for line in told(found, "whole", "not_whole")] == ["whole"]


@pytest.mark.long
@pytest.mark.faults
@pytest.mark.integration
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
def test_the_operator_helps_only_when_crashes_have_cost_the_quorum(tmp_path, monkeypatch) -> None:
    victims = iter(("n3", "n1", "n2"))
    monkeypatch.setattr("tests.system.faults.bed.Bed.pick", lambda bed, rng: next(victims))
    one = Round(1, (Planned("bmc-dead", 0.0, 6.0, "1"),))
    two = Round(2, (Planned("bmc-dead", 0.0, 20.0, "2"), Planned("bmc-says-on", 0.0, 6.0, "3")))
    found = run(tmp_path, 3, [one, two], 600.0)
    assert checks.violations(found) == []
    (helped,) = told(found, "quorum_restored")
    assert helped.more["servers"] == ["n1"]
    assert helped.t > told(found, "all_healed")[1].t
    offs = [line for line in told(found, "power") if line.more["power"] == "off"]
    assert any(off.server == "n2" and off.t > helped.t for off in offs), "the cluster fenced n2"
    page = report.write(report.About(3, 1, "abc", "make faults", ""), found)
    assert "an operator had to switch a server on:\n1." in page
    assert [line.more["status"] for line in told(found, "barrier_bypassed")] == [0]
    assert "bypassed the startup barrier: 1.\nBypasses that failed: 0." in page


@pytest.mark.long
@pytest.mark.faults
@pytest.mark.integration
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
def test_the_operator_helps_after_a_crash_before_a_power_on(tmp_path, monkeypatch) -> None:
    def switched_off(bed, _rng):
        # The dead BMC holds open the moment between a fence and its power-on.
        bed.cluster.break_("bmc", "n1", "dead")
        bed.cluster.break_("power", "n1", "off")
        return with_bmc(bed, "dead", "n1", Fault(("n1",), lambda: None), "its BMC is dead")

    dead = all_kinds()["bmc-dead"]
    kinds = {dead.name: dead, "off": replace(dead, name="off", inject=switched_off)}
    monkeypatch.setattr("tests.system.faults.__main__.all_kinds", lambda: kinds)
    monkeypatch.setattr("tests.system.faults.bed.Bed.pick", lambda bed, rng: "n2")
    monkeypatch.setattr(campaign, "POWER_ON_S", 600.0)
    both = Round(1, (Planned("off", 0.0, 6.0, "1"), Planned("bmc-dead", 0.1, 6.0, "2")))
    found = run(tmp_path, 3, [both], 600.0)
    (helped,) = told(found, "quorum_restored")
    assert helped.more["servers"] == ["n2"]
    assert checks.violations(found) == []


@pytest.mark.long
@pytest.mark.timeout(600)  # a minute on a machine that has nothing else to do
@pytest.mark.faults
@pytest.mark.integration
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
def test_a_partition_and_a_crash_leave_a_good_history(tmp_path: Path) -> None:
    kinds = all_kinds()
    chosen = [kinds["partition-one"], kinds["crash"]]
    plan = itertools.islice(rounds(1, chosen, 3, combined=0.0), 2)
    found = run(tmp_path, 3, plan, 600.0)
    assert checks.violations(found) == []
    assert {line.more["kind"] for line in found if line.event == "fault"} == {
        "partition-one",
        "crash",
    }
