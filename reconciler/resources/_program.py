"""Fields, exit code handling and output helpers shared by resource types that run programs."""

import signal
from typing import Annotated

from pydantic import Field

from reconciler.decide.records.readiness import LackCode
from reconciler.plugin import Place, ResourceType
from reconciler.ports.inventory import Need
from specs.declaration import resource_field
from specs.program import DEFAULT_PATH, Argument, Directory, VariableName
from specs.scalars import ByteSize


class Program(ResourceType):
    """The spec fields for a program's working directory, environment and log size."""

    cwd: Directory = resource_field(
        "Working directory of the program.", default="/", example="/srv"
    )
    env: dict[VariableName, Argument] = resource_field(
        "Environment variables. Nothing is inherited from the agent.",
        default_factory=dict,
        repr=False,
        example={"LANG": "C.UTF-8"},
    )
    log_limit: Annotated[ByteSize, Field(ge=4096, le=2**30)] = resource_field(
        "Maximum size of a log file before it is rotated. At least one older file is kept.",
        default=2**20,
    )

    def _needs_program(self, name: str, code: LackCode = LackCode.PROGRAM) -> Need:
        """Return the prerequisite that this program is installed.

        The program is looked up in the same way as when it is started.
        """
        return Need(code, name, self.env.get("PATH", DEFAULT_PATH), self.cwd, compared=True)


def ended(exit_code: int | None) -> str:
    if exit_code is None:
        return "ended with an unknown exit status"
    if exit_code < 0 and -exit_code not in set(signal.Signals):
        return f"was ended by signal {-exit_code}"
    if exit_code < 0:
        return f"was ended by {signal.Signals(-exit_code).name}"
    return f"exited with code {exit_code}"


def last_words(place: Place) -> str:
    return last_line(place.host.runners.log_tail(place.name, 1000))


def last_line(output: str) -> str:
    """Return the last line of a program's output as a suffix for an error message, or ""."""
    lines = output.strip().splitlines()
    return f"; its last words: {lines[-1][:200]}" if lines else ""
