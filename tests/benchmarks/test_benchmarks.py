"""Each benchmark starts, and the page judges what it measured."""

import json
import shutil
from pathlib import Path

import pytest

from clusterctl.lab.demo.story import Outage
from clusterctl.lab.plan import LabError
from reconciler.decide.records import EventRecord
from tests.benchmarks import faults, growth, kept, many_peers, page, pair, report, soak, stalls
from tests.benchmarks.__main__ import ALL, main
from tests.benchmarks.machine import Machine
from tests.benchmarks.monitors import count_skipped
from tests.support.lab.lab_under_test import missing


def runs_of(values: dict[str, float]) -> list[report.Run]:
    return [{"benchmark": name, "profile": "default", "value": v} for name, v in values.items()]


def test_goals_are_judged_beside_what_the_same_run_measured() -> None:
    crashes = {"power-loss": 601}
    runs = runs_of({**crashes, "keepalived": 300, "own-start": 20, "kill": 61, "move": 80})
    assert report.missed(runs) == ["kill", "power-loss"]
    assert report.missed(runs_of(crashes)) == []


def test_a_missed_goal_is_explained_by_the_figures_of_its_runs() -> None:
    runs = [
        {**run, "spent": {"noticing": 5, "probe": ms - 5}, "because": f"It took {ms}."}
        for ms in (90, 60, 70)
        for run in runs_of({"address": ms})
    ]
    assert report.reasons([*runs, *runs_of({"apply": 4001, "status": 1})]) == [
        "- `address`: 70 ms, goal 50. Of these: probe 65; noticing 5. It took 70.",
        "- `apply`: 4001 ms, goal 4000. This run measured no cause.",
    ]


def test_kept_measurements_have_their_own_machine_and_share_no_ratio(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kept, "DIRECTORY", tmp_path)
    monkeypatch.setattr(page, "PATH", tmp_path / "page.md")
    for name, benchmark, cores in (("a", "keepalived", 8), (kept.MAIN, "crash", 2)):
        machine = Machine("2026-01-01", cores, "x86_64", "3.11", 0.0, cores / 4)
        kept.keep(name, runs_of({benchmark: 300}), f"make {name}", machine)
    assert main(["--page-only"]) == 0
    _, first, second, _ = page.PATH.read_text().split("\n## ")
    assert all(words in first for words in ("`make page`", "2 cores", "load 0.5"))
    assert all(words in second for words in ("`make a`", "8 cores", "load 2"))
    assert "keepalived" not in first


def test_the_parts_of_an_outage_add_up_to_it() -> None:
    events = [
        EventRecord(id="0", name=name, server="n1", at_wall=at, fields={"group": group})
        for name, group, at in (
            ("group_stopped", "web", 9.0),
            ("group_stopped", "other", 10.01),
            ("group_stopped", "web", 10.02),
            ("group_granted", "web", 10.05),
        )
    ]
    spent = faults.divide(Outage(100, 10.0, 10.1, "n1", "n2"), events, faults.MOVE, "start")
    assert spent == {"stop": 20, "grant": 30, "start": 50}


def test_a_pair_is_judged_beside_three_servers_and_pacemaker() -> None:
    crashes = {"pair-crash": 6000, "pair-crash-to-pacemaker": 6000}
    fast, slow = ({"crash-of-three": n, "pacemaker-two-node": n + 8500} for n in (3499, 3500))
    assert report.missed(runs_of(crashes | fast)) == list(crashes)
    assert report.missed(runs_of(crashes | slow)) == []


def test_paf_is_judged_beside_pacemaker_for_the_same_event() -> None:
    peer = {"pacemaker-paf-switchover": 3000, "pacemaker-paf-failover": 7000}
    runs = runs_of({"paf-switchover": 3001, "paf-failover": 7000, **peer})
    assert report.missed(runs) == ["paf-switchover"]


def test_the_store_is_writable_at_the_first_commit_after_the_successful_fence() -> None:
    events = [
        EventRecord(id="0", name=name, server="n2", at_wall=at, fields={"outcome": outcome})
        for name, at, outcome in (
            ("fence_executed", 5.0, "failed"),
            ("fence_executed", 10.0, "confirmed-off"),
            ("spare_vote_taken", 10.1, ""),
            ("fence_confirmed", 10.5, "confirmed-off"),
            ("group_granted", 10.6, ""),
        )
    ]
    assert pair.writable_ms(events) == 500


def test_skipped_probes_miss_a_goal_and_failed_probes_fail_the_run() -> None:
    ok = {"result": "ok", "reason": ""}
    skipped = {"result": "misconfigured", "reason": "not probed: other monitors kept it busy"}
    failed = {"result": "misconfigured", "reason": "no such database"}
    assert count_skipped([ok, ok], 2) == 0
    assert count_skipped([ok, skipped], 2) == 1
    assert report.missed(runs_of({"monitors-skipped": 1})) == ["monitors-skipped"]
    for samples, message in (([ok, failed], "no such"), ([ok], "1 of 2"), ([skipped] * 2, "0 of")):
        with pytest.raises(LabError, match=message):
            count_skipped(samples, 2)


def test_one_suspicion_fails_the_soak() -> None:
    assert report.missed([run for n in (0, 0, 1) for run in runs_of({"soak": n})]) == ["soak"]


def test_a_suspicion_is_only_explained_by_a_stall_at_its_time() -> None:
    event = EventRecord(id="0", name="server_suspected", server="n1", at_wall=10.0)
    early, during, late = (stalls.Stall(0, end, 800, 790) for end in (9.0, 10.7, 12.0))
    assert soak.judged([event], [early, late])["because"] == "No core stood still."
    assert "800 ms" in soak.judged([event], [early, during])["because"]


@pytest.mark.long
def test_the_benchmark_of_many_peers_runs() -> None:
    assert [run["value"] > 0 for run in many_peers.measure(40)] == [True] * 3


def test_the_benchmark_of_decisions_runs() -> None:
    names = {run["benchmark"] for run in growth.measure(1, servers=4, groups=8)}
    assert names == {name for name in page.MEANINGS if name.startswith("decide")}


@pytest.mark.long
@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
@pytest.mark.parametrize("name", [*ALL, "mixed", "paf", "pair", "pgbench", "proxies", "--soak=0.2"])
def test_each_benchmark_runs_once(name: str, tmp_path: Path) -> None:
    program = {"peers": "keepalived", "mirror": "fio", "proxies": "/usr/sbin/haproxy"}.get(name)
    if program and shutil.which(program) is None:
        pytest.skip(f"{program} is not installed")
    path = tmp_path / "runs.json"
    if name == "mixed" and not Path("/usr/lib/ocf/resource.d/heartbeat").is_dir():
        pytest.skip("resource-agents is not installed")
    assert main([name, "--runs=1", "--seconds=1", "--profile=default", f"--json={path}"]) == 0
    assert {run["benchmark"] for run in json.loads(path.read_text())["runs"]} > {"own-start"}
