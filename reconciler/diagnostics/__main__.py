"""Serves one request for diagnostic data.

It reads a `LogQuery` as a line on standard input, writes `LogBatch`es as lines on standard output,
and exits when its input is closed.
"""

import json
import select
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

from reconciler.diagnostics import choices, decisions, events
from reconciler.diagnostics.journal import Journal
from reconciler.diagnostics.log_file import Line, LogFile
from reconciler.diagnostics.usage import Meter
from reconciler.runner.record import LOG

POLL_INTERVAL_S = 0.4
MEASURE_EVERY_S = 2.0
BATCH_BYTES = 512 * 1024
BYTES_A_SECOND = 8 * 1024
"""Output travels through the store, which keeps each version of a key for up to an hour."""

LAB_LOGS = Path("/var/log/clusterctl")


def _waited(seconds: float) -> bool:
    """Wait up to `seconds`, and return whether the requester still has standard input open."""
    return not select.select([sys.stdin], [], [], seconds)[0]


def _files(query: dict[str, Any]) -> Iterator[LogFile]:
    run = Path(query["run_directory"])
    for name in query["resources"]:
        for path in (f"runners/{name}/{LOG}", f"scripts/{name}.log", f"mirrors/{name}/engine.log"):
            yield LogFile(run / path, name)
    if query["agent"]:
        yield from (LogFile(path, f"clusterctl-{path.stem}") for path in LAB_LOGS.glob("*.log"))


def newest_that_fit(lines: list[Line], room: float) -> tuple[list[Line], float]:
    """Return the last `lines` that fit into `room` bytes, and the number of bytes left over."""
    first = len(lines)
    while first and (size := len(json.dumps(lines[first - 1])) + 2) <= room:
        first, room = first - 1, room - size
    return lines[first:], room


def _logs(query: dict[str, Any]) -> Iterator[dict[str, Any]]:
    count, since, until = query["lines"], query["since_wall"], query["until_wall"] or float("inf")
    units = query["units"] | ({"clusterctl-*": ""} if query["agent"] else {})
    with ExitStack() as stack:
        sources: list[LogFile | Journal] = list(_files(query))
        sources.append(stack.enter_context(closing(Journal(units))))
        lines = [line for source in sources for line in source.tail(count, since, until)]
        lines = sorted(lines, key=lambda line: line[0])[max(0, len(lines) - count) :]
        room, told = float(BATCH_BYTES), None
        while True:
            sent, room = newest_that_fit(lines, room)
            notes = [source.problem for source in sources if source.problem]
            if len(sent) < len(lines):
                notes.append(f"{len(lines) - len(sent)} lines were omitted: too much output")
            if sent or notes != told:
                is_read = not any(source.has_failed for source in sources)
                yield {"lines": sent, "note": "; ".join(notes), "is_read": is_read}
            if not query["follow"] or not _waited(POLL_INTERVAL_S):
                return
            room, told = min(BATCH_BYTES, room + BYTES_A_SECOND * POLL_INTERVAL_S), notes
            lines = sorted((line for s in sources for line in s.news()), key=lambda line: line[0])


def _usage(query: dict[str, Any]) -> Iterator[dict[str, Any]]:
    meter, wait_s = Meter(Path(query["run_directory"]), query["units"]), POLL_INTERVAL_S
    while _waited(wait_s):
        yield {"usage": meter.measure()}
        if not query["follow"]:
            return
        wait_s = MEASURE_EVERY_S


def _decisions(query: dict[str, Any]) -> Iterator[dict[str, Any]]:
    found = decisions.read(Path(query["state_directory"]), query["decision"])
    sent, _ = newest_that_fit(found, BATCH_BYTES)
    yield {"lines": sent, "note": "" if sent == found else "the decisions are too large to send"}


def _events(query: dict[str, Any]) -> Iterator[dict[str, Any]]:
    found = events.read(Path(query["state_directory"]), query["since_wall"], query["until_wall"])
    sent, _ = newest_that_fit(found, BATCH_BYTES)
    yield {
        "lines": sent,
        "note": "" if sent == found else "old events were cut; narrow the range",
    }


def _choices(_query: dict[str, Any]) -> Iterator[dict[str, Any]]:
    yield {"choices": choices.read()}


def main() -> None:
    query = json.loads(sys.stdin.readline())
    topics: dict[str, Callable[[dict[str, Any]], Iterator[dict[str, Any]]]] = {
        "logs": _logs,
        "usage": _usage,
        "decisions": _decisions,
        "events": _events,
        "choices": _choices,
    }
    answer = topics[query["topic"]]
    with suppress(BrokenPipeError):
        for number, batch in enumerate(answer(query)):
            sys.stdout.write(json.dumps({"number": number, **batch}) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
