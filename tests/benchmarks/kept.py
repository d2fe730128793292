"""Keeps measurements in docs/evidence/kept, each with its command, machine and load.

The page is made of these files, so what takes an hour need not be measured with the rest.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from reconciler import __version__
from reconciler.files import replace_file
from tests.benchmarks.machine import Machine
from tests.benchmarks.report import Run

DIRECTORY = Path(__file__).parents[2] / "docs/evidence/kept"
MAIN = "page"
"""The name of what `--page` measures."""


@dataclass(frozen=True, slots=True)
class Measurement:
    """The runs of one command. `failed` counts those that gave no result."""

    command: str
    machine: Machine
    runs: Sequence[Run]
    failed: int = 0
    version: str = __version__


def keep(name: str, runs: Iterable[Run], command: str, machine: Machine, failed: int = 0) -> None:
    """Replace the measurement of this name."""
    whole = Measurement(command, machine, [{"profile": "default", **run} for run in runs], failed)
    DIRECTORY.mkdir(exist_ok=True)
    text = json.dumps(asdict(whole), indent=1) + "\n"
    replace_file(DIRECTORY / f"{name}.json", text, mode=0o644)


def read() -> dict[str, Measurement]:
    """Return all measurements by name, the main one first."""
    found = {}
    for path in sorted(DIRECTORY.glob("*.json"), key=lambda each: (each.stem != MAIN, each)):
        data = json.loads(path.read_text())
        found[path.stem] = Measurement(**{**data, "machine": Machine(**data["machine"])})
    return found
