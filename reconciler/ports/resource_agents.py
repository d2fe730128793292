"""The OCF resource agents that are installed on this server, and what their monitors said last.

`adapters.linux.resource_agents` implements this port; tests have their own implementation.
"""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from typing import Protocol

from reconciler.decide.records.agent_metadata import AgentMetadata
from reconciler.ports.driver import Permit
from reconciler.ports.inventory import StartCheck
from reconciler.ports.probes import Sample
from reconciler.secret_source import SecretSource

ROOT = "/usr/lib/ocf"
"""Where agents are installed, as `resource.d/PROVIDER/NAME`. The standard names this place."""


@dataclass(frozen=True, slots=True)
class AgentCall:
    """One action of an agent for one resource.

    `agent` is PROVIDER:NAME. Secrets among the parameters are read when the action starts. `more`
    are further variables that the agent finds in its environment. `timeout_s` is also told to the
    agent. An action that only looks waits while many do, unless it is `urgent`.
    """

    agent: str
    action: str
    resource: str
    timeout_s: float
    parameters: Mapping[str, str | SecretSource] = field(default_factory=dict)
    more: Mapping[str, str] = field(default_factory=dict)
    urgent: bool = False


@dataclass(frozen=True, slots=True)
class Heard:
    """What the monitor of a running resource said last.

    `epoch` is that of the start which it is about. `overdue` counts the monitors in a row that had
    to be killed at their time-out.
    """

    epoch: int
    runs: bool
    reason: str = ""
    overdue: int = 0


class ResourceAgents(Protocol):
    """The agents by PROVIDER:NAME. Every method raises no exception but `HostError`, and
    `PermitExpired` if it takes a permit."""

    async def find(self, agent: str) -> StartCheck:
        """Return whether the agent is installed, and its version. Resources share the answer for a
        while."""
        ...

    async def metadata(self, agent: str) -> AgentMetadata:
        """Return what the agent says of itself. It is asked once, and again after it changed."""
        ...

    def turn(self, action: str) -> AbstractAsyncContextManager[None]:
        """Wait until not too many resources are being started (or stopped) at once.

        The time-outs of the resource do not count that time.
        """
        ...

    async def start(self, call: AgentCall, permit: Permit) -> None:
        """Begin the action `start` as the resource's runner, which keeps what the agent leaves."""
        ...

    async def run(self, call: AgentCall) -> Sample:
        """Run any other action to its end. Nothing that it started outlives it, and everything is
        killed at the time-out."""
        ...

    async def look(self, call: AgentCall) -> Sample:
        """Run an action that changes nothing.

        The answer of `validate-all` is cached for resources with the same parameters.
        """
        ...

    def heard(self, resource: str) -> Heard | None:
        """Return what was noted last, by this agent of the cluster."""
        ...

    def note(self, resource: str, heard: Heard | None) -> None:
        """Note what a monitor said, for `heard` and `changed`."""
        ...

    async def changed(self, resource: str) -> None:
        """Return when a monitor says something else than the one before."""
        ...
