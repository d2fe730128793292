"""What is installed on this server: programs, users, files, devices.

`adapters.linux.inventory` implements this port; tests have their own implementation. Nothing is
started or changed.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from reconciler.decide.records.readiness import Lack, LackCode, ReadinessWarning
from specs.program import DEFAULT_PATH


@dataclass(frozen=True, slots=True)
class Need:
    """Something that must be on a server before a resource can start there.

    `code` is its kind and `name` its name. A program is looked for as at its start: in `path`, from
    `directory`. The version of what is `compared` is reported, and should be the same everywhere.
    For a user, that is the numeric ID.
    """

    code: LackCode
    name: str
    path: str = DEFAULT_PATH
    directory: str = "/"
    compared: bool = False


@dataclass(frozen=True, slots=True)
class StartCheck:
    """What one look at this server found out for a resource.

    `facts` should be equal on all servers, such as {"program nginx": "nginx 1.22.1-9"}. `looked`
    are the paths that the answer depends on: when one changes, the resource is checked again.
    `runs` means that the resource runs here already, started by nobody of the cluster.
    """

    lacks: tuple[Lack, ...] = ()
    facts: Mapping[str, str] = field(default_factory=dict)
    looked: tuple[str, ...] = ()
    runs: bool = False
    warnings: tuple[ReadinessWarning, ...] = ()

    def __add__(self, other: "StartCheck") -> "StartCheck":
        return StartCheck(
            (*self.lacks, *other.lacks),
            {**self.facts, **other.facts},
            tuple(dict.fromkeys((*self.looked, *other.looked))),
            self.runs or other.runs,
            (*self.warnings, *other.warnings),
        )


class Inventory(Protocol):
    """Looks for things on this server. Both methods end in bounded time and raise `HostError`."""

    async def check(self, needs: Iterable[Need], mounted_later: Sequence[str] = ()) -> StartCheck:
        """Look for all needs at once.

        What is missing below a directory of `mounted_later` is no lack: its disk comes with the
        group.
        """
        ...

    async def stamps(self, paths: Iterable[str]) -> Mapping[str, str]:
        """Return a text for each path that changes when the file or device does."""
        ...
