"""Checks what is installed on this server: programs, users, files and devices.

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
    """A prerequisite that a server must have before a resource can start there.

    `code` is the kind of prerequisite, and `name` is its name. A program is searched for in `path`,
    relative to `directory`, just as when it is started. If `compared` is set, the prerequisite's
    version is reported, and should be the same on all servers. For a user, the numeric ID is
    reported instead.
    """

    code: LackCode
    name: str
    path: str = DEFAULT_PATH
    directory: str = "/"
    compared: bool = False


@dataclass(frozen=True, slots=True)
class StartCheck:
    """The result of checking a resource's prerequisites on this server.

    `facts` should be equal on all servers, such as {"program nginx": "nginx 1.22.1-9"}. `looked`
    are the paths that the result depends on: when one changes, the resource is checked again.
    `runs` means that the resource already runs here, although the cluster did not start it.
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
    """Checks prerequisites on this server. Both methods have a timeout and raise `HostError`."""

    async def check(self, needs: Iterable[Need], mounted_later: Sequence[str] = ()) -> StartCheck:
        """Check all prerequisites in `needs`, and return which are missing.

        Paths below a directory in `mounted_later` do not count as missing, because their disk is
        mounted only when the group starts.
        """
        ...

    async def stamps(self, paths: Iterable[str]) -> Mapping[str, str]:
        """Return a fingerprint for each path, which changes when the file or device does."""
        ...
