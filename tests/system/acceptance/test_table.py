"""The table is complete, and the runner reports what its jobs did."""

import json
import shutil
import sys
from itertools import islice
from pathlib import Path

import pytest

from clusterctl.recipes._answers import all_recipes
from tests.support.lab.lab_under_test import eventually
from tests.system.acceptance.__main__ import SLICES, choose, parse
from tests.system.acceptance.cluster import Cluster
from tests.system.acceptance.columns import COLUMNS
from tests.system.acceptance.jobs import Job, _Run, run_all
from tests.system.acceptance.pair_columns import PAIR_COLUMNS
from tests.system.acceptance.rows import MIRRORED, ROWS, SERVICES
from tests.system.acceptance.scenario import lab_folder, random_steps
from tests.system.acceptance.selection import DEFAULT, TABLE
from tests.system.acceptance.site_columns import SITE_COLUMNS


def test_each_recipe_has_a_row() -> None:
    assert {row.recipe[0] for row in ROWS.values() if row.recipe} == set(all_recipes())


def test_all_rows_fit_into_one_lab() -> None:
    assert len({row.host for row in ROWS.values()}) == len(ROWS)
    assert len({row.port for row in ROWS.values()}) == len(ROWS)
    assert all(name.isalnum() for name in ROWS)


def test_the_default_covers_each_row_without_instances_and_each_column() -> None:
    assert {row for lab in DEFAULT for row in lab.rows} >= {r.name for r in (*MIRRORED, *SERVICES)}
    assert {column for lab in DEFAULT for column in lab.columns} == set(COLUMNS)


def test_consecutive_slices_run_each_scenario_always_and_each_pytest_job_once(
    capsys: pytest.CaptureFixture[str],
) -> None:
    run = [job for number in range(SLICES) for job in choose(parse([f"--slice={1001 + number}"]))]
    printed = capsys.readouterr().out
    for job in choose(parse([])):
        assert run.count(job) == (1 if "pytest" in job.command else SLICES)
        assert printed.count(f"NOT RUN {job.folder.name}: ") == SLICES - run.count(job)


def test_the_table_has_every_cell() -> None:
    cells = {(row, column) for lab in TABLE for row in lab.rows for column in lab.columns}
    assert cells == {(row, column) for row in ROWS for column in COLUMNS}


def test_columns_for_roles_run_only_with_rows_that_name_them(
    capsys: pytest.CaptureFixture[str],
) -> None:
    labs = [json.loads(job.command[-1]) for job in choose(parse(["--table"]))]
    for lab in labs[: len(TABLE)]:
        named = {column for name in lab["rows"] for column in ROWS[name].more_columns}
        assert set(lab["columns"]) - set(COLUMNS) == named
    with pytest.raises(SystemExit):
        parse(["--row", "postgres", "--column", "kill-primary"])
    assert "paf" in capsys.readouterr().err.partition("next: --row ")[2].split()


def test_a_pair_gets_the_whole_table_but_what_needs_a_third_server(
    capsys: pytest.CaptureFixture[str],
) -> None:
    labs = [json.loads(job.command[-1]) for job in choose(parse(["--table", "--servers", "2"]))]
    assert {lab["servers"] for lab in labs} == {2}
    cells = {(row, column) for lab in labs for row in lab["rows"] for column in lab["columns"]}
    assert cells >= {(row, column) for row in ROWS for column in (*COLUMNS, *PAIR_COLUMNS)}
    assert set(SITE_COLUMNS) - {column for _, column in cells} == {"plug"}
    assert capsys.readouterr().out.startswith("SKIPPED plug on a pair: ")


def test_a_column_for_pairs_is_refused_on_three_servers(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        parse(["--column", "partition"])
    assert "add --servers 2" in capsys.readouterr().err


def test_the_seed_decides_the_sequence() -> None:
    first, again, other = (list(islice(random_steps(seed, [*ROWS]), 99)) for seed in (1, 1, 2))
    assert first == again != other
    assert {event for event, _, _ in first} >= set(COLUMNS)


def test_a_rename_changes_names_and_nothing_else(tmp_path: Path) -> None:
    text = """
        metadata: {name: NAME}
        metadata: {name: NAME-disk}
        spec: {group: NAME, type: nfs, dependsOn: [NAME-disk], target: resource/NAME-disk}
        spec: {file: /var/nfs.img, mountPoint: /srv/nfs, command: [nfs-ganesha, nfs]}
    """
    cluster = Cluster(tmp_path, (), tmp_path)
    cluster.specs, cluster.suffix = {"nfs": text.replace("NAME", "nfs")}, "-r4"
    assert cluster.all_specs() == text.replace("NAME", "nfs-r4")


def test_jobs_that_fail_hang_or_skip_everything_are_reported(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    good = Job(tmp_path / "good", ("true",))
    bad = Job(tmp_path / "bad", (sys.executable, "-c", "raise SystemExit('the reason')"))
    hung = Job(tmp_path / "hung", ("sleep", "600"), timeout_s=0)
    skipped = Job(tmp_path / "skipped", ("echo", "3 skipped in 0.1s"))
    assert run_all([bad, good, hung, skipped], 1) == [bad, hung, skipped]
    assert "the reason" in capsys.readouterr().out


def test_a_job_that_hangs_in_c_code_shows_where(tmp_path: Path) -> None:
    test, began = tmp_path / "test_it.py", tmp_path / "began"
    test.write_text(
        "import ctypes\n"
        "def test_deadlock():\n"
        "    libc, lock = ctypes.PyDLL(None), ctypes.create_string_buffer(64)\n"
        "    libc.pthread_mutex_lock(lock)\n"
        f"    open({str(began)!r}, 'w').close()\n"
        "    libc.pthread_mutex_lock(lock)\n"
    )
    command = (sys.executable, "-m", "pytest", "-p", "tests.conftest", str(test))
    run = _Run(Job(tmp_path / "job", command))
    try:
        eventually(began.exists, "the test runs", 300)
        run.show_stacks()
        eventually(lambda: "in test_deadlock" in run.log.read_text(), "its stack is in the log")
    finally:
        run.process.kill()
        run.process.wait()


def test_a_folder_is_kept_only_while_its_lab_exists(capsys: pytest.CaptureFixture[str]) -> None:
    with lab_folder() as removed:
        (removed / "lab").mkdir()
    with lab_folder() as kept:
        (kept / "lab").mkdir()
        (kept / "lab/lab.json").touch()
    shutil.rmtree(kept)
    assert not removed.exists()
    assert capsys.readouterr().out.endswith(f"next: clusterctl lab down --dir {kept}/lab\n")
