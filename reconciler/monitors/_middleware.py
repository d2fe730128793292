"""Base class of monitors that run the management command of an application server."""

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import AfterValidator, Field

from reconciler.monitors._results import Line, ResultMonitor
from specs.declaration import monitor_field
from specs.program import DEFAULT_PATH, Argument, VariableName


def _word(text: str) -> str:
    if text.startswith("-") or " " in text:
        raise ValueError(f"{text[:60]!r} must not contain a space or begin with -")
    return text


Word = Annotated[Line, AfterValidator(_word)]
Words = Annotated[tuple[Word, ...], Field(min_length=1, max_length=100)]


class CommandMonitor(ResultMonitor):
    """Runs a vendor's command, and parses component states from its output."""

    user: Line | None = monitor_field(
        "User, by name or number, that the command runs as: the owner of the installation.",
        default=None,
        example="appserver",
        default_text="the agent's user",
    )
    env: dict[VariableName, Argument] = monitor_field(
        "Additional environment variables. Nothing is inherited from the agent.",
        default_factory=dict,
        repr=False,
        example={"JAVA_HOME": "/opt/java"},
    )

    def settings(
        self,
        command: list[str],
        names: tuple[str, ...],
        variables: Mapping[str, str] | None = None,
        stdin: str = "",
    ) -> dict[str, Any]:
        """Return the settings for the probe named `middleware`, which runs `command`.

        The probe succeeds only if all components in `names` are running.
        """
        environment = {"PATH": DEFAULT_PATH, "LANG": "C", **(variables or {}), **self.env}
        run = {"command": command, "environment": environment, "user": self.user, "input": stdin}
        return {"product": self.type, "names": names, "run": run}
