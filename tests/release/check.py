"""Runs the stages that are still open, and records each one as soon as it has ended."""

import os
import platform
import time
from collections.abc import Sequence
from pathlib import Path

from tests.release import page, results
from tests.release.clone import EVIDENCE, Clone, Refused, code_of
from tests.release.results import Attempt
from tests.release.stages import SEEDS, Stage

RECORD, PAGE = f"{EVIDENCE}/release.json", f"{EVIDENCE}/release.md"
SETUP_TIMEOUT_S = 3600.0


def open_stages(source: Path, stages: Sequence[Stage]) -> list[Stage]:
    attempts, code = results.read(source / RECORD), code_of(source)
    return [stage for stage in stages if not results.holds(attempts, stage.name, code)]


def run(source: Path, directory: Path, stages: Sequence[Stage], chosen: Sequence[Stage]) -> None:
    """Run the `chosen` stages in a clone below `directory`. A failure does not end the check."""
    code = code_of(source)
    write_page(source, stages)
    if not chosen:
        return
    clone, logs = Clone.of(source, directory, code), directory / f"{code}-logs"
    if not clone.run("make setup", logs / "setup.log", SETUP_TIMEOUT_S):
        raise Refused(f"make setup failed in the clone; next: less {logs}/setup.log")
    for stage in chosen:
        log = logs / f"{stage.name}-{time.strftime('%Y%m%d-%H%M%S')}.log"
        print(f"started {stage.name}; log: {log}", flush=True)
        attempt = _attempt(clone, code, stage, log)
        attempts = results.added(results.read(source / RECORD), attempt)
        results.write(source / RECORD, attempts)
        write_page(source, stages)
        print(
            f"{results.outcome(attempts, stage.name)}: {stage.name}: {attempt.summary}", flush=True
        )


def write_page(source: Path, stages: Sequence[Stage]) -> None:
    (source / PAGE).write_text(page.render(stages, results.read(source / RECORD)))


def _attempt(clone: Clone, code: str, stage: Stage, log: Path) -> Attempt:
    if code_of(clone.path) != code:
        raise Refused(f"the clone has other code than HEAD; next: rm -r {clone.path}")
    seed = results.seed_to_repeat(results.read(clone.source / RECORD), stage.name)
    seed = int(code[:4], 16) * SEEDS if seed is None else seed
    command, began = stage.command_at(seed), time.monotonic()
    with clone.sharing_evidence():
        has_passed = clone.run(command, log, stage.hours * 3600)
    output, system = log.read_text(errors="replace"), platform.freedesktop_os_release()
    summary = results.summary_of(output)
    return Attempt(
        stage=stage.name,
        command=command,
        seed=seed,
        commit=clone.commit,
        code=code,
        date=time.strftime("%Y-%m-%d"),
        machine=f"{system['PRETTY_NAME']}, {platform.machine()}, {os.cpu_count()} cores",
        minutes=round((time.monotonic() - began) / 60, 1),
        has_passed=has_passed and not results.has_only_skipped(summary),
        summary=summary if has_passed else results.with_failures(summary, output),
        skipped=results.skips_in(output),
    )
