"""The five requirements, as pure functions of the evidence. It imports nothing of the product."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import groupby, islice

from tests.system.acceptance.evidence import (
    Due,
    Intended,
    Read,
    Record,
    Running,
    Shutdown,
    Status,
    Write,
    as_ranges,
    select,
)


class Kind(StrEnum):
    LOST_WRITE = "lost write"
    TWO_WRITERS = "two writers"
    NOT_BACK = "service not back"
    NEEDLESS_RESET = "needless reset"
    FALSE_GREEN = "false green status"


@dataclass(frozen=True, slots=True)
class Violation:
    kind: Kind
    subject: str
    at: float
    detail: str


def judge(records: Sequence[Record], detection_s: Mapping[str, float]) -> list[Violation]:
    """Return the first violation of each kind for each row that `detection_s` names."""
    found = list(_needless_resets(select(records, Shutdown), select(records, Intended)))
    running, statuses = select(records, Running), select(records, Status)
    for row, limit in detection_s.items():
        writes, reads = select(records, Write, row), select(records, Read, row)
        acknowledged = [write for write in writes if not write.error]
        for violations in (
            _lost_writes(_promised(writes), reads),
            _two_instances(row, running),
            _answers_from_elsewhere(row, acknowledged, running),
            _not_back(select(records, Due, row), writes, reads),
            _false_green(row, acknowledged, statuses, limit),
        ):
            found += islice(violations, 1)
    return found


def _promised(writes: Sequence[Write]) -> list[Write]:
    """Return the writes that must survive, each with the time from which it must.

    Replicas receive writes in order. So a write at risk is safe once a later one on the same
    connection is; an error ends the connection.
    """
    found: list[Write] = []
    at_risk: list[Write] = []
    for write in writes:
        if write.error:
            at_risk = []
        elif write.at_risk:
            at_risk.append(write)
        else:
            found += [*(replace(one, until=write.until) for one in at_risk), write]
            at_risk = []
    return found


def _lost_writes(acknowledged: Sequence[Write], reads: Sequence[Read]) -> Iterator[Violation]:
    for read in reads:
        lost = {write.number for write in acknowledged if write.until <= read.at}
        for first, last in read.ranges:
            lost.difference_update(range(first, last + 1))
        if lost:
            detail = f"{len(lost)} acknowledged numbers are missing: {as_ranges(lost)[:10]}"
            yield Violation(Kind.LOST_WRITE, read.row, read.at, detail)


def _two_instances(row: str, running: Sequence[Running]) -> Iterator[Violation]:
    for sample in running:
        if len(servers := sample.servers.get(row, ())) > 1:
            yield Violation(Kind.TWO_WRITERS, row, sample.at, f"runs on {' and '.join(servers)}")


def _answers_from_elsewhere(
    row: str, acknowledged: Sequence[Write], running: Sequence[Running]
) -> Iterator[Violation]:
    """Catch a second instance whose processes the observer does not recognise."""
    starts = [write.at for write in acknowledged]
    for servers, group in groupby(running, lambda sample: sample.servers.get(row)):
        samples = list(group)
        at, until = samples[0].at, samples[-1].until
        for write in acknowledged[bisect_right(starts, at) : bisect_right(starts, until)]:
            if servers and write.server and write.server not in servers and write.until <= until:
                detail = f"{write.server} acknowledged a write while it ran on {servers[0]}"
                yield Violation(Kind.TWO_WRITERS, row, write.at, detail)


def _not_back(
    dues: Sequence[Due], writes: Sequence[Write], reads: Sequence[Read]
) -> Iterator[Violation]:
    """A service is back if its latest write succeeded and its data was read back."""
    for due in dues:
        tried = [write for write in writes if due.at <= write.at and write.until <= due.until]
        problem = tried[-1].error if tried else "no write was answered"
        if not problem and not any(due.at <= read.at <= due.until for read in reads):
            problem = "its data could not be read"
        if problem:
            detail = f"after {due.until - due.at:.0f} s: {problem}"
            yield Violation(Kind.NOT_BACK, due.row, due.until, detail)


def _needless_resets(
    shutdowns: Sequence[Shutdown], intended: Sequence[Intended]
) -> Iterator[Violation]:
    pending: dict[str, Intended] = {}
    for record in sorted((*intended, *shutdowns), key=lambda record: record.at):
        if isinstance(record, Intended):
            pending[record.server] = record
        elif (cause := pending.pop(record.server, None)) is None:
            detail = "it went down although the test did not stop it"
            yield Violation(Kind.NEEDLESS_RESET, record.server, record.at, detail)
        elif record.forced and not cause.forced:
            detail = "it was powered off during an orderly shutdown"
            yield Violation(Kind.NEEDLESS_RESET, record.server, record.at, detail)


def _false_green(
    row: str, acknowledged: Sequence[Write], statuses: Sequence[Status], limit_s: float
) -> Iterator[Violation]:
    """Add up the green time since the last acknowledged write, so that flapping cannot hide it.

    The time that `status` showed a problem does not count: after a long outage a client needs a
    moment to notice that the service is back.
    """
    ends = sorted(write.until for write in acknowledged)
    for earlier, outage in groupby(statuses, lambda status: bisect_right(ends, status.at)):
        if not earlier:
            continue  # the client has not started yet
        green_s, previous = 0.0, None
        for status in outage:
            if previous is not None and row in previous.green and row in status.green:
                green_s += status.at - previous.at
            if green_s > limit_s:
                detail = f"green for {green_s:.0f} s while no write succeeded"
                yield Violation(Kind.FALSE_GREEN, row, status.at, detail)
            previous = status
