"""Models the metadata of an OCF resource agent or fence agent: its parameters and actions.

Servers report it, so these models are a part of records. `reconciler.agent_metadata` reads it from
the XML that the agents print.
"""

from pydantic import BaseModel, ConfigDict, Field

from reconciler.decide.records.base import Record


class _Part(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class AgentParameter(_Part):
    """One parameter.

    `kind` is the word of the metadata, such as "string", "integer" or "boolean"; `choices` are the
    values of a "select". `default` is None if the metadata name none.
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

    Only `monitor` has different depths. `automatic` is for fence agents.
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
        """Return what the checks need: everything but the long descriptions."""
        parameters = tuple(each.model_copy(update={"text": ""}) for each in self.parameters)
        return self.model_copy(update={"text": "", "parameters": parameters})


class Attributes(Record):
    """run/attributes/<place>: what resource agents remember of a server, or of the cluster.

    `kept` attributes outlive the boot of the server, `passing` ones only count for `boot_id`. No
    decision depends on them.
    """

    boot_id: str = ""
    kept: dict[str, str] = Field(default_factory=dict)
    passing: dict[str, str] = Field(default_factory=dict)


class AgentAnswer(Record):
    """status/<server>/agents/<inquiry>: the metadata that an `Inquiry` asked for.

    `missing` says why this server cannot tell those of an agent: usually it is not installed.
    """

    agents: dict[str, AgentMetadata] = Field(default_factory=dict)
    missing: dict[str, str] = Field(default_factory=dict)
