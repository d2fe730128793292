"""Runs the probes of monitors outside the agent, each with a timeout.

`adapters.linux.probes` implements this port with a separate process; tests have their own
implementation. Every probe that can hang (a command, a network) uses this, never a thread of the
agent.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol


class ProbeUnavailable(Exception):
    """The probe could not be made at all, so it says nothing about its target."""


class ProbesHung(ProbeUnavailable):
    """The process that makes the probes did not answer at all."""


@dataclass(frozen=True, slots=True)
class Sample:
    """The result of one probe.

    `healthy` None means that the probe could not be made: neither a failure nor a success. `reason`
    is one sentence, `output` the end of what the probe wrote, and `exit_code` that of a command
    that ended by itself. `warning` means healthy, but somebody should look; it starts no recovery.

    `result` is a code for what was found, such as "read-only". A failure counts as unknown until
    probes with a `grace_s` have followed each other for that long. With `skip_restarts`, the
    recovery does not restart in place. `changed` returns when the finding may be out of date: the
    monitor then probes again before its interval is over. A failure that `may_be_starting` has a
    grace of `start_grace_s` while no probe has been healthy since the target started.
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
        """Run one probe.

        At `timeout_s` it fails, and every process that it started is gone. Raises
        `ProbeUnavailable`.
        """
        ...
