"""Ages a lab, and judges whether its use of resources levels off: `make ageing`, or

    python -m tests.system.ageing [--minutes 60] [--days 365] [--allocations] [--dir DIRECTORY]
    python -m tests.system.ageing --check DIRECTORY/samples.jsonl

A run lasts until both the minutes and the days are over. It ends with 0 only if it has passed.
"""

import argparse
import json
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest.mock import patch

from reconciler.adapters.clock import OFFSET_VARIABLE
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, missing
from tests.system.ageing.allocations import CAN_METER, MODULES, SOCKETS, allocations, metered_python
from tests.system.ageing.cluster import SERVERS, Cluster
from tests.system.ageing.day import DAILY, Days
from tests.system.ageing.judge import FEWEST_DAYS, Verdict, days_before_middle, verdicts
from tests.system.ageing.rules import ALLOCATION_RULES, RULES
from tests.system.ageing.samples import sample

SAMPLES = "samples.jsonl"


def main(arguments: Sequence[str]) -> int:
    parser = _parser()
    options = parser.parse_args(arguments)
    if options.days < FEWEST_DAYS:
        parser.error(f"--days must be at least {FEWEST_DAYS}")
    if options.check:
        return conclude(options.check, options.days)
    if missing():
        parser.error(f"no lab can be made: {missing()}")
    if options.allocations and not CAN_METER:
        parser.error("--allocations needs glibc 2.33 or later")
    for number in (signal.SIGTERM, signal.SIGINT):  # so that the lab is removed
        signal.signal(number, signal.default_int_handler)
    directory = (options.dir or Path(tempfile.mkdtemp(prefix="ageing-"))).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    print(f"samples: {directory / SAMPLES}", flush=True)
    try:
        _age(directory, options.minutes, options.days, metered=options.allocations)
    except (Exception, KeyboardInterrupt):  # noqa: BLE001 - whatever it is, the run has failed
        traceback.print_exc()
        print(f"ageing: FAILED: the run did not reach its end; see {directory}")
        return 1
    return conclude(directory / SAMPLES, options.days)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="make ageing", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("--minutes", type=float, default=0.0, help="run at least this long")
    parser.add_argument("--days", type=int, default=365, help="simulate at least this many days")
    parser.add_argument(
        "--allocations",
        action="store_true",
        help="also measure allocated memory; after 40%% of the days, reuse the names of records",
    )
    parser.add_argument("--dir", type=Path, help="for the lab and the samples")
    parser.add_argument("--check", type=Path, help="judge the samples of an earlier run")
    return parser


def _age(directory: Path, minutes: float, fewest_days: int, *, metered: bool) -> None:
    began, offset_file = time.monotonic(), directory / "wall-offset"
    offset_file.write_text("0")
    # Heartbeats tolerate a busy machine: this run is about growth, and a fence would end it.
    options = ("--servers", "3", "--stall-tolerance", "30")
    python, last_naming_day = Path(sys.executable), sys.maxsize
    if metered:
        python = metered_python(directory / "metered-venv", f"/{SOCKETS}", tuple(MODULES.values()))
        last_naming_day = days_before_middle(fewest_days)
    with (
        patch.object(sys, "executable", str(python)),  # a lab's servers use the caller's
        LabUnderTest.running(directory / "lab", *options) as lab,
        (directory / SAMPLES).open("w") as file,
    ):
        os.environ[OFFSET_VARIABLE] = str(offset_file)
        cluster = Cluster(lab, offset_file)
        try:
            cluster.install(profiling=metered)
            days, day = Days(cluster, last_naming_day), 0
            while day < fewest_days or time.monotonic() < began + minutes * 60:
                day += 1
                days.live(day)
                cluster.end_day(day)
                measured = sample(cluster) | (allocations(cluster) if metered else {})
                taken = {"sample": measured, "done": days.done}
                taken["seconds"] = seconds = time.monotonic() - began
                print(json.dumps(taken), file=file, flush=True)
                if day == 1 or day % 10 == 0:
                    print(f"day {day} after {seconds:.0f} s: {_counts(days.done)}", flush=True)
        except BaseException:  # raised again, after saving the logs
            for command in ("status", "events"):
                told = clusterctl(command, check=False)
                (directory / f"{command}.txt").write_text(told.stdout + told.stderr)
            for server in SERVERS:  # the logs are removed with the lab
                with suppress(Exception):
                    log = cluster.root(server) / "var/log/clusterctl/agent.log"
                    shutil.copyfile(log, directory / f"agent-{server}.log")
            raise


def conclude(path: Path, fewest_days: int) -> int:
    """Print a line for each quantity, and one that sums the run up. Return the exit status."""
    days: list[dict[str, Any]] = [json.loads(line) for line in path.read_text().splitlines()]
    if len(days) < fewest_days:
        print(f"ageing: FAILED: only {len(days)} of {fewest_days} days")
        return 1
    samples, done = [day["sample"] for day in days], days[-1]["done"]
    is_metered = any(name.startswith("allocated") for name in samples[0])
    found = list(verdicts(samples, RULES | ALLOCATION_RULES if is_metered else RULES))
    print(f"{'':42}{'early':>14}{'middle':>14}{'late':>14}{'limit':>14}")
    print("\n".join(map(_row, found)))
    problems = [one.name for one in found if one.passed is False]
    problems += [f"too few {n}" for n, daily in DAILY.items() if done[n] < daily * fewest_days]
    work = f"{len(days)} days in {days[-1]['seconds'] / 60:.0f} min, {_counts(done)}"
    if problems:
        print(f"ageing: FAILED: {work}; {'; '.join(problems)}")
        return 1
    judged = sum(one.passed is True for one in found)
    rest = f", {len(found) - judged} need a longer run" if judged < len(found) else ""
    print(f"ageing: passed: {work}; {judged} quantities within their limits{rest}")
    return 0


def _counts(done: Mapping[str, int]) -> str:
    return ", ".join(f"{done[name]} {name}" for name in DAILY)


def _row(verdict: Verdict) -> str:
    numbers = (verdict.early, verdict.middle, verdict.late, verdict.limit)
    texts = ("" if n is None else f"{n:,.0f}" if n >= 100 else f"{n:.3g}" for n in numbers)
    cells = "".join(f"{text:>14}" for text in texts)
    remark = {True: "", False: "  FAILED", None: "  needs a longer run"}[verdict.passed]
    return f"{verdict.name:42}{cells}{remark}"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
