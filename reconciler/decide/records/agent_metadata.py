"""Models the metadata of an OCF resource agent or fence agent: its parameters and actions.

Servers report it, so these models are a part of records. `reconciler.agent_metadata` reads it from
the XML that the agents print.
"""

from pydantic import BaseModel, ConfigDict, Field

from reconciler.decide.records.base import Record

PROBED_PRIMARY = "probed-primary-"
"""The prefix of the attributes that name a boot with a primary that the cluster has not started."""
FOUND_PRIMARY = "found-primary-"
"""The prefix of the attributes that tell whether a server ran a primary before the cluster did."""
UNCHECKED = "unchecked-since-pause-"
"""The prefix of the attributes of a server on which a promotion may have gone unnoticed."""
CRASHED = "crashed"
"""The value of such an attribute once the instance was found to have crashed as a primary."""


class _Part(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class AgentParameter(_Part):
    """One parameter of a resource agent or fence agent.

    `kind` is its type in the agent's metadata, such as "string", "integer" or "boolean". `choices`
    are the allowed values of a "select". `default` is None if the metadata gives no default.
    """

    name: str
    kind: str = "string"
    default: str | None = None
    choices: tuple[str, ...] = ()
    required: bool = False
    unique: bool = False
    reloadable: bool = False
    deprecated: bool = False
    summary: str = ""
    text: str = ""


class AgentAction(_Part):
    """One action of an agent, with its recommended timeout and interval (0 if none is given).

    Only the `monitor` action can occur with several values of `depth`. `automatic` applies only to
    fence agents.
    """

    name: str
    timeout_s: float = 0.0
    interval_s: float = 0.0
    depth: int = 0
    automatic: bool = False


class AgentMetadata(_Part):
    """The complete metadata of a resource agent or fence agent."""

    name: str = ""
    summary: str = ""
    text: str = ""
    parameters: tuple[AgentParameter, ...] = ()
    actions: tuple[AgentAction, ...] = ()

    def parameter(self, name: str) -> AgentParameter | None:
        return next((each for each in self.parameters if each.name == name), None)

    def action(self, name: str, depth: int = 0) -> AgentAction | None:
        """Return the action at this depth; None if the agent does not have it."""
        found = (each for each in self.actions if (each.name, each.depth) == (name, depth))
        return next(found, None)

    def without_texts(self) -> "AgentMetadata":
        """Return a copy without the long descriptions, which validation does not need."""
        parameters = tuple(each.model_copy(update={"text": ""}) for each in self.parameters)
        return self.model_copy(update={"text": "", "parameters": parameters})


class Attributes(Record):
    """The attributes that resource agents have set for a server or for the cluster.

    The record is stored at run/attributes/<place>. `kept` attributes survive a reboot. `passing`
    attributes are valid only during the boot `boot_id`. Placement reads them; no proof does.
    """

    boot_id: str = ""
    kept: dict[str, str] = Field(default_factory=dict)
    passing: dict[str, str] = Field(default_factory=dict)

    def in_boot(self, boot_id: str) -> dict[str, str]:
        """Return the attributes that are valid in this boot of their server."""
        return {**self.kept, **(self.passing if self.boot_id == boot_id else {})}

    @property
    def is_unchecked(self) -> bool:
        return any(name.startswith(UNCHECKED) for name in self.kept)

    @property
    def awaits_first_primary(self) -> bool:
        return any(name.startswith(FOUND_PRIMARY) for name in self.kept)


class AgentAnswer(Record):
    """A server's reply to an `Inquiry` for the metadata of resource agents.

    It is stored at status/<server>/agents/<inquiry>. `missing` explains for each agent why its
    metadata is unavailable; usually the agent is not installed.
    """

    agents: dict[str, AgentMetadata] = Field(default_factory=dict)
    missing: dict[str, str] = Field(default_factory=dict)
