"""What the client, the observer and the runner record for the judge.

All times are seconds of the monotonic clock, which the servers of a lab share with this machine.
"""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TypeVar


@dataclass(frozen=True, slots=True)
class Write:
    """An attempt to store a number. Without `error`, `server` (if known) acknowledged it.

    `at_risk` means that an asynchronous service has not confirmed it for all of its replicas.
    """

    row: str
    at: float
    until: float
    number: int
    server: str = ""
    error: str = ""
    at_risk: bool = False


@dataclass(frozen=True, slots=True)
class Read:
    """All numbers that a service returned, as inclusive ranges."""

    row: str
    at: float
    ranges: list[list[int]]


@dataclass(frozen=True, slots=True)
class Running:
    """For each row, the servers where one of its processes existed from `at` to `until`."""

    at: float
    until: float
    servers: dict[str, list[str]]


@dataclass(frozen=True, slots=True)
class Status:
    """The rows that `clusterctl status` showed as online, without any warning."""

    at: float
    green: list[str]


@dataclass(frozen=True, slots=True)
class Due:
    """The operator did nothing from `at` to `until`; by then the row had to serve."""

    row: str
    at: float
    until: float


@dataclass(frozen=True, slots=True)
class Shutdown:
    """A boot of a server ended. `forced` says that its power was switched off."""

    server: str
    at: float
    forced: bool


@dataclass(frozen=True, slots=True)
class Intended:
    """The test itself ends the server's current boot; `forced` allows a power-off."""

    server: str
    at: float
    forced: bool


Record = Write | Read | Running | Status | Due | Shutdown | Intended
_KINDS = {kind.__name__: kind for kind in Record.__args__}
R = TypeVar("R", bound=Record)


def select(records: Iterable[Record], kind: type[R], row: str | None = None) -> list[R]:
    found = [record for record in records if isinstance(record, kind)]
    return found if row is None else [record for record in found if record.row == row]


def as_ranges(numbers: Iterable[int]) -> list[list[int]]:
    ranges: list[list[int]] = []
    for number in sorted(numbers):
        if ranges and ranges[-1][1] == number - 1:
            ranges[-1][1] = number
        else:
            ranges.append([number, number])
    return ranges


class Log:
    """A file of JSON lines that several processes append to."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.read_request = path.with_suffix(".read")
        self._records: list[Record] = []
        self._offset = 0

    def append(self, record: Record) -> None:
        with self.path.open("ab", buffering=0) as file:
            file.write(json.dumps([type(record).__name__, asdict(record)]).encode() + b"\n")

    def records(self) -> list[Record]:
        with self.path.open("rb") as file:
            file.seek(self._offset)
            *lines, _unfinished = file.read().split(b"\n")
        for line in lines:
            kind, fields = json.loads(line)
            self._records.append(_KINDS[kind](**fields))
            self._offset += len(line) + 1
        return self._records
