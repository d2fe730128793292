"""Reads the recordings of the agent `Recorder`, and compares two of them."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from difflib import unified_diff
from itertools import groupby


@dataclass(frozen=True)
class Call:
    """The beginning or the end of a call. A notification's `action` is, for example, `pre-stop`."""

    event: str
    server: str
    action: str
    edge: str
    variables: Mapping[str, str]

    def without(self, pattern: str) -> "Call":
        kept = {k: v for k, v in self.variables.items() if not re.fullmatch(pattern, k)}
        return replace(self, variables=kept)


@dataclass(frozen=True)
class Difference:
    """An accepted difference. `erase` removes it from a call, or returns None to drop the call."""

    reason: str
    erase: Callable[[Call], Call | None]


def read(recording: str) -> Iterator[Call]:
    event, running = "", dict[tuple[str, str], str]()
    for line in recording.splitlines():
        if line.startswith("# "):
            event = line.removeprefix("# ")
            continue
        server, edge, action, *pairs = line.rstrip("\t").split("\t")
        variables = dict(pair.split("=", 1) for pair in pairs)
        if edge == "begin":
            running[server, action] = _name(action, variables)
        if edge == "begin" or action != "monitor":  # a monitor's result depends on its moment
            yield Call(event, server, running[server, action], edge, variables)


def _name(action: str, variables: Mapping[str, str]) -> str:
    if action == "notify":
        return f"{variables['notify_type']}-{variables['notify_operation']}"
    is_probe = action == "monitor" and variables.get("interval", "0") == "0"
    return "probe" if is_probe else action


def unexplained(pacemaker: str, clusterctl: str, accepted: Sequence[Difference]) -> str:
    """Return the differences that are not accepted, as a diff; "" if there are none."""
    theirs, ours = (_lines(_erased(read(text), accepted)) for text in (pacemaker, clusterctl))
    return "\n".join(unified_diff(theirs, ours, "Pacemaker", "clusterctl", n=0, lineterm=""))


def _erased(calls: Iterable[Call], accepted: Sequence[Difference]) -> list[Call]:
    for difference in accepted:
        calls = [kept for call in calls if (kept := difference.erase(call)) is not None]
    return list(calls)


def _lines(calls: Sequence[Call]) -> list[str]:
    """Return one line for each variable, in an order that does not depend on timing.

    The calls of one step run at the same time. Monitors run at any time, so only their kinds count.
    """
    monitors = [replace(call, event="any") for call in calls if call.action in ("monitor", "probe")]
    others = (call for call in calls if call.action not in ("monitor", "probe"))
    steps = [list(step) for _, step in groupby(others, lambda call: (call.event, call.action))]
    ordered = [line for step in steps for line in sorted(_variables(step))]
    return [*ordered, *sorted(set(_variables(monitors)))]


def _variables(calls: Iterable[Call]) -> Iterator[str]:
    for call in calls:
        head = f"{call.event}: {call.action} on {call.server}, {call.edge}:"
        yield head
        yield from (f"{head} {name}={value!r}" for name, value in call.variables.items())
