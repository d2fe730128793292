"""The OCF resource agents installed on this server, and their last monitor results.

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
"""The standard OCF root. Resource agents are installed below it as `resource.d/PROVIDER/NAME`."""


@dataclass(frozen=True, slots=True)
class AgentCall:
    """One call of an OCF resource agent's action for one resource.

    `agent` is PROVIDER:NAME. Secrets among the parameters are read when the action starts. `more`
    holds additional environment variables. `timeout_s` is also passed to the resource agent. Only a
    limited number of read-only actions run at once, and the rest are queued; an `urgent` action
    skips that queue. `supervisor` names the process supervisor for `start`, if not `resource`.
    """

    agent: str
    action: str
    resource: str
    timeout_s: float
    parameters: Mapping[str, str | SecretSource] = field(default_factory=dict)
    more: Mapping[str, str] = field(default_factory=dict)
    urgent: bool = False
    supervisor: str = ""


@dataclass(frozen=True, slots=True)
class Heard:
    """The last result of a running resource's `monitor` action.

    `epoch` is the epoch at which the monitored instance was started. `overdue` counts the
    consecutive actions that were killed at their timeout.
    """

    epoch: int
    runs: bool
    reason: str = ""
    overdue: int = 0


class ResourceAgents(Protocol):
    """Runs OCF resource agents, named PROVIDER:NAME.

    Methods raise only `HostError`, and `PermitExpired` if they take a permit.
    """

    async def find(self, agent: str) -> StartCheck:
        """Return whether the agent is installed, and its version. The result is cached briefly."""
        ...

    async def metadata(self, agent: str) -> AgentMetadata:
        """Return the agent's metadata, which is cached until the agent changes."""
        ...

    def turn(self, action: str) -> AbstractAsyncContextManager[None]:
        """Wait for a free slot, to limit how many resources start or stop at once.

        The wait does not count towards the resource's timeouts.
        """
        ...

    async def start(self, call: AgentCall, permit: Permit) -> None:
        """Run an OCF action, usually `start`, under a supervisor that adopts its daemons."""
        ...

    async def run(self, call: AgentCall) -> Sample:
        """Run an OCF action other than `start`, and return its result.

        All processes that the action started are killed when it exits or times out.
        """
        ...

    async def look(self, call: AgentCall) -> Sample:
        """Run a read-only OCF action, and return its result.

        The answer of `validate-all` is cached for resources with the same parameters.
        """
        ...

    def heard(self, resource: str) -> Heard | None:
        """Return the last recorded result of the resource's OCF `monitor` action, or None."""
        ...

    def note(self, resource: str, heard: Heard | None) -> None:
        """Record the result of an OCF `monitor` action, and wake the callers of `changed`."""
        ...

    async def changed(self, resource: str) -> None:
        """Wait until a monitor result differs from the previous one."""
        ...
