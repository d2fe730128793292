"""Interprets a systemd unit's properties: its state, and how it ended. This module does no I/O."""

import difflib
import signal
from collections.abc import Iterable, Mapping
from typing import Any

from reconciler.ports.units import UnitState

ENDS = (
    "ActiveExitTimestampMonotonic",
    "ExecMainExitTimestampMonotonic",
    "ExecMainCode",
    "ExecMainStatus",
    "Result",
    "RemainAfterExit",
)
"""The properties that tell how a unit ended."""

_TOGETHER_US = 1_000_000
"""Units that stop as a consequence of each other do so within this time."""

_STOPPING = ("stop", "restart", "try-restart")
_DOWN = ("inactive", "failed")
_KILLED, _DUMPED = 2, 3  # CLD_KILLED and CLD_DUMPED of waitid(2)
_RESULTS = {
    "timeout": "exceeded its systemd timeout",
    "watchdog": "missed its systemd watchdog deadline",
    "oom-kill": "was killed because it used too much memory",
    "start-limit-hit": "hit systemd's start rate limit",
    "resources": "could not be started: a file or other resource that it needs is missing",
    "protocol": "did not tell systemd that it was ready",
}


def state_of(active: str, job: str) -> UnitState:
    """Map systemd's ActiveState and the unit's pending job type ("" for none) to a `UnitState`."""
    if active in _DOWN:
        return UnitState.BUSY if job in ("start", "restart") else UnitState.INACTIVE
    if active in ("active", "reloading", "refreshing") and job not in _STOPPING:
        return UnitState.ACTIVE
    return UnitState.BUSY


def was_asked_to_stop(facts: Mapping[str, Any]) -> bool:
    """Return whether an inactive unit ended because systemd was asked to stop it.

    That is the case if the unit began to stop before its main process exited. It is also the case
    for a unit that stays active without processes.

    For other units without a main process the cause is unknown, so this returns False. It also
    returns False for a failed unit, because systemd begins a stop after a missed watchdog or an OOM
    kill too.
    """
    stopped_at = facts["ActiveExitTimestampMonotonic"]
    if not stopped_at or facts["Result"] != "success":
        return False
    return bool(facts["RemainAfterExit"] or facts["ExecMainExitTimestampMonotonic"] > stopped_at)


def was_killed(facts: Mapping[str, Any]) -> bool:
    """Return whether systemd killed the unit after a timeout."""
    by_signal = (facts.get("ExecMainCode"), facts.get("ExecMainStatus"))
    return facts.get("Result") in ("timeout", "watchdog") or by_signal == (_KILLED, signal.SIGKILL)


def ended_with(need: Mapping[str, Any], facts: Mapping[str, Any]) -> bool:
    """Return whether the required unit `need` stopped at the same time as the unit in `facts`.

    Return False if the required unit had finished long before, as a setup script does.
    """
    gone_at = need["InactiveEnterTimestampMonotonic"]
    return bool(gone_at >= facts["ActiveExitTimestampMonotonic"] - _TOGETHER_US)


def ended(facts: Mapping[str, Any]) -> str:
    """Return how the unit ended by itself, such as "exited with code 1", or ""."""
    result, code, status = facts["Result"], facts["ExecMainCode"], facts["ExecMainStatus"]
    if result in _RESULTS:
        return _RESULTS[result]
    if not code:
        return "" if result == "success" else f"failed ({result})"
    if code in (_KILLED, _DUMPED):
        known = status in set(signal.Signals)
        return f"was ended by {signal.Signals(status).name if known else f'signal {status}'}"
    return f"exited with code {status}"


def read_shown(output: str) -> dict[str, Any]:
    """Parse the output of `systemctl show`, converting numbers and booleans."""
    words = {"yes": True, "no": False}
    pairs = (line.partition("=")[::2] for line in output.splitlines() if "=" in line)
    return {k: int(v) if v.isdecimal() else words.get(v, v) for k, v in pairs}


def cgroup_below(slice_name: str, unit: str) -> str:
    """Return the cgroup that systemd makes for the unit, below the top of the hierarchy.

    The path is computed because it is needed before the unit runs. Slices nest by name:
    "system-app.slice" is inside "system.slice".
    """
    if slice_name in ("", "-.slice"):
        return f"/{unit}"
    words = slice_name.removesuffix(".slice").split("-")
    parents = ["-".join(words[: length + 1]) + ".slice" for length in range(len(words))]
    return "/".join(["", *parents, unit])


def path_of(unit: str) -> str:
    """Return the D-Bus path of a unit, in which most special characters are hex-escaped."""
    shown = "".join(
        c if c.isascii() and (c.isalpha() or (c.isdigit() and place)) else f"_{ord(c):02x}"
        for place, c in enumerate(unit)
    )
    return f"/org/freedesktop/systemd1/unit/{shown}"


def closest_service(unit: str, names: Iterable[str]) -> str:
    """Return the name in `names` that is most similar to the mistyped `unit`, or "".

    The common suffix `.service` is left out of the comparison.
    """
    known = sorted(name.removesuffix(".service") for name in names)
    found = difflib.get_close_matches(unit.removesuffix(".service"), known, n=1)
    return f"{found[0]}.service" if found else ""


def last_words(output: str) -> str:
    """Return the last two lines of a service's output, to append to a message, or "".

    Many programs end with a summary, such as "test failed", and name the cause just before it.
    """
    lines = [line.strip()[:200] for line in output.splitlines() if line.strip()]
    return f"; its last words: {' / '.join(lines[-2:])}" if lines else ""
