"""Run workloads through events on real labs; see docs/internals/acceptance.md.

Without options: a fixed selection of the table, the rolling upgrade, and the regression tests.
"""

import argparse
import signal
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from tests.support.lab.lab_under_test import SOURCE, missing
from tests.system.acceptance import selection
from tests.system.acceptance.columns import COLUMNS
from tests.system.acceptance.jobs import Job, pytest_job, run_all, scenario_job
from tests.system.acceptance.pair_columns import NEED_THREE, PAIR_COLUMNS
from tests.system.acceptance.restored import RESTORE
from tests.system.acceptance.role_columns import ROLE_COLUMNS
from tests.system.acceptance.rolling_upgrade import RELEASE, has_release
from tests.system.acceptance.rows import ROWS
from tests.system.acceptance.scenario import Scenario
from tests.system.acceptance.site_columns import SITE_COLUMNS

SLICES = 4


def parse(words: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.system.acceptance", description=__doc__)
    add = parser.add_argument
    add("--table", action="store_true", help="the whole table")
    add("--row", nargs="+", action="extend", choices=ROWS, help="these rows, in one lab")
    events = [*COLUMNS, *SITE_COLUMNS, *PAIR_COLUMNS, *ROLE_COLUMNS]
    add("--column", nargs="+", action="extend", choices=events, help="these events, in order")
    add("--servers", type=int, choices=(2, 3), default=3, help="2 for a pair (default 3)")
    add("--minutes", type=float, default=0.0, help="random events for this long")
    add("--seed", type=int, default=1, help="seed of the random events (default 1)")
    add("--only", nargs="+", metavar="TEXT", help="only jobs whose name contains one of these")
    add("--slice", type=int, metavar="N", help=f"of the pytest jobs, only slice N modulo {SLICES}")
    add("--jobs", type=int, choices=(1, 2), default=2, help="labs at a time (default 2)")
    add("--output", type=Path, default=SOURCE / "build/acceptance", help="folder for the logs")
    add("--list", action="store_true", help="name the jobs, and run nothing")
    options = parser.parse_args(words)
    if not 0 <= options.minutes <= 360:
        parser.error("--minutes must be between 0 and 360; the disks of the rows hold no more")
    if options.servers != 2 and (own := sorted(PAIR_COLUMNS.keys() & set(options.column or ()))):
        parser.error(f"the column {own[0]} runs only on a pair; next: add --servers 2")
    for column in sorted(ROLE_COLUMNS.keys() & set(options.column or ())):
        able = [name for name, row in ROWS.items() if column in row.more_columns]
        if set(options.row or ()).isdisjoint(able):
            parser.error(f"the column {column} needs other rows; next: --row {' '.join(able)}")
    return options


def _with_own_columns(lab: Scenario) -> Scenario:
    """Add them last, because a restore changes what a rollback requires. Both cases are run."""
    own = [c for c in ROLE_COLUMNS if any(c in ROWS[name].more_columns for name in lab.rows)]
    return replace(lab, columns=[*lab.columns, *own, *(["rollback"] if RESTORE in own else [])])


def on_a_pair(scenarios: Sequence[Scenario]) -> list[Scenario]:
    """Move the labs to two servers, and report the columns that cannot follow."""
    found = []
    for lab in scenarios:
        for column in filter(NEED_THREE.get, lab.columns):
            print(f"SKIPPED {column} on a pair: {NEED_THREE[column]}")
        columns = [column for column in lab.columns if column not in NEED_THREE]
        if columns or lab.minutes:
            found.append(replace(lab, name=f"pair-{lab.name}", columns=columns, servers=2))
    return found


def slice_of(jobs: Sequence[Job], number: int) -> list[Job]:
    """Return one slice of the jobs, and report the others."""
    for index, job in enumerate(jobs):
        if (index - number) % SLICES:
            print(f"NOT RUN {job.folder.name}: it is in slice {index % SLICES}")
    return list(jobs[number % SLICES :: SLICES])


def choose(options: argparse.Namespace) -> list[Job]:
    output, tests = options.output.resolve(), []
    is_pair = options.servers == 2
    if options.table or options.row or options.column or options.minutes:
        rows = tuple(dict.fromkeys(options.row or ()))
        labs = [Scenario("cells", rows)] if rows else selection.TABLE
        if not rows and SITE_COLUMNS.keys() & set(options.column or ()):
            labs = [selection.SITE]
        every = [*(PAIR_COLUMNS if is_pair else ()), *COLUMNS]
        columns = options.column or (() if options.minutes and not options.table else every)
        scenarios = [
            replace(lab, columns=columns, minutes=options.minutes, seed=options.seed)
            for lab in labs
        ]
        if columns is every:
            scenarios = list(map(_with_own_columns, scenarios))
        if options.table and not rows and not options.column:
            scenarios.append(selection.SITE)
        scenarios = on_a_pair(scenarios) if is_pair else scenarios
    elif is_pair:
        scenarios = [selection.PAIR]
    else:
        scenarios = [*selection.DEFAULT, selection.SITE, selection.PAIR, selection.ROLES]
        scenarios += selection.REPLICATED
        if has_release():
            scenarios.append(selection.ROLLING_UPGRADE)
        else:
            print(f"SKIPPED rolling-upgrade: git lacks {RELEASE}; next: git fetch --unshallow")
        modules = sorted(SOURCE.glob("tests/system/acceptance/regressions/test_*.py"))
        tests = [*(str(path.relative_to(SOURCE)) for path in modules), *selection.LONG_TESTS]
    jobs = [scenario_job(scenario, output) for scenario in scenarios]
    long_jobs = [pytest_job(arguments, output) for arguments in tests]
    jobs += long_jobs if options.slice is None else slice_of(long_jobs, options.slice)
    return [job for job in jobs if any(text in job.folder.name for text in options.only or [""])]


def main(words: Sequence[str]) -> int | str:
    options = parse(words)
    jobs = choose(options)
    if not jobs:
        return "these options match no job; next: make acceptance ARGS=--list"
    if options.list:
        print("\n".join(job.folder.name for job in jobs))
        return 0
    if reason := missing(systemd=True):
        return f"no lab can be made here: {reason}"
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    began = time.monotonic()
    try:
        failed = run_all(jobs, options.jobs)
    except KeyboardInterrupt:
        return "interrupted"
    minutes = (time.monotonic() - began) / 60
    print(f"{len(jobs) - len(failed)} of {len(jobs)} jobs passed in {minutes:.1f} minutes")
    for job in failed:
        print(f"failed: {job.folder}/log.txt")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
