"""The record of the stages that have run, and what follows from it. Pure, but for the file."""

import json
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

_SKIP = re.compile(
    r"\s*(?:SKIPPED(?: \[(\d+)\])?|pythons:(?= no Python)) (?:\S+\.py(?::\d+)?: )?(.*)"
)
_FAILED = re.compile(r"^(?:FAILED|ERROR) (\S+\.py(?:::\w+)*)", re.MULTILINE)
_NAMED_FAILURES = 5
_PATH = re.compile(r"(?<![\w.])/(?:[\w.@+-]+/)+")
_NOISE = re.compile(r"make(\[\d+\])?: |failed: .*/log\.txt$|\s*$")


class Outcome(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    FLAKY = "passed only when repeated"
    NOT_RUN = "not run"


@dataclass(frozen=True, slots=True)
class Attempt:
    """One run of a stage to its end. `code` is equal for commits that differ only in evidence."""

    stage: str
    command: str
    seed: int
    commit: str
    code: str
    date: str
    machine: str
    minutes: float
    has_passed: bool
    summary: str
    skipped: dict[str, int]


def read(path: Path) -> list[Attempt]:
    return [Attempt(**one) for one in json.loads(path.read_text())] if path.exists() else []


def write(path: Path, attempts: Sequence[Attempt]) -> None:
    new = path.with_suffix(".new")
    new.write_text(json.dumps([asdict(one) for one in attempts], indent=1) + "\n")
    new.replace(path)


def added(attempts: Sequence[Attempt], new: Attempt) -> list[Attempt]:
    """Add an attempt. It replaces the stage's attempts on other code, but none on the same."""
    return [*(one for one in attempts if one.stage != new.stage or one.code == new.code), new]


def last(attempts: Sequence[Attempt], stage: str) -> Attempt | None:
    return next((one for one in reversed(attempts) if one.stage == stage), None)


def outcome(attempts: Sequence[Attempt], stage: str) -> Outcome:
    """Return the stage's result. Only a change of the code makes up for a failure."""
    if (newest := last(attempts, stage)) is None:
        return Outcome.NOT_RUN
    if not newest.has_passed:
        return Outcome.FAILED
    same = (one for one in attempts if (one.stage, one.code) == (stage, newest.code))
    return Outcome.PASSED if all(one.has_passed for one in same) else Outcome.FLAKY


def holds(attempts: Sequence[Attempt], stage: str, code: str) -> bool:
    newest = last(attempts, stage)
    return newest is not None and newest.code == code and outcome(attempts, stage) is Outcome.PASSED


def seed_to_repeat(attempts: Sequence[Attempt], stage: str) -> int | None:
    """Return the seed of a stage that has failed. New seeds would only hide a rare violation."""
    newest = last(attempts, stage)
    return newest.seed if newest and outcome(attempts, stage) is not Outcome.PASSED else None


def has_only_skipped(summary: str) -> bool:
    """Return whether pytest has run no test, in which case it also exits with 0."""
    return re.match(r"\d+ skipped", summary) is not None


def summary_of(output: str) -> str:
    """Return the last line of a stage's output, in which each of them sums up."""
    lines = (line for line in reversed(output.splitlines()) if not _NOISE.match(line))
    return _without_paths(next(lines, "").strip("= "))[:200]


def with_failures(summary: str, output: str) -> str:
    """Append the first tests that failed, because the log stays on the machine that ran them."""
    names = list(dict.fromkeys(_FAILED.findall(output)))[:_NAMED_FAILURES]
    return "; ".join([summary, *map(_without_paths, names)])


def skips_in(output: str) -> dict[str, int]:
    """Count what was skipped, by reason."""
    found = Counter[str]()
    for match in filter(None, map(_SKIP.match, output.splitlines())):
        found[_without_paths(match[2])] += int(match[1] or 1)
    return dict(sorted(found.items()))


def _without_paths(text: str) -> str:
    """Shorten absolute paths to their last part, because they describe only one machine."""
    return _PATH.sub("…/", text)
