"""Runs the probes of monitors outside the agent, each with a timeout.

`adapters.linux.probes` implements this port with a separate process; tests have their own
implementation. Every probe that can hang (a command, a network) uses this, never a thread of the
agent.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol


class ProbeUnavailable(Exception):
    """The probe could not be run, so the health of its target is unknown."""


class ProbesHung(ProbeUnavailable):
    """The process that runs the monitors' probes did not respond."""


@dataclass(frozen=True, slots=True)
class Sample:
    """The result of one probe.

    `healthy` is None if the probe could not be run, which is neither a failure nor a success.
    `reason` is one sentence. `output` is the end of the probe's output. `exit_code` is set if a
    command exited by itself. `warning` means that the target is healthy but needs attention; it
    starts no recovery.

    `result` is a code for the finding, such as "read-only". A failure with a `grace_s` counts as
    unknown until such failures have lasted that long. With `skip_restarts`, the recovery does not
    restart in place. `changed` is a coroutine function that returns when the finding may be out of
    date; the monitor then probes again early. A failure that `may_be_starting` is tolerated for
    `start_grace_s`, if no probe has been healthy since the target started.
    """

    healthy: bool | None
    reason: str = ""
    output: str = ""
    exit_code: int | None = None
    warning: bool = False
    result: str = ""
    grace_s: float = 0.0
    skip_restarts: bool = False
    may_be_starting: bool = False
    start_grace_s: float = 0.0
    changed: Callable[[], Awaitable[object]] | None = field(default=None, compare=False)


class Probes(Protocol):
    """Runs probes by name. `reconciler.probe` lists them with their settings."""

    async def run(self, name: str, settings: Mapping[str, Any], timeout_s: float) -> Sample:
        """Run the named probe, and return its result.

        After `timeout_s` the probe fails, and every process that it started is killed. Raises
        `ProbeUnavailable`.
        """
        ...
