"""Processes of a workload that no runner holds: started by hand, or by another program."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

ENGINES = ("docker", "podman")
REMOTE_ENGINE = ("DOCKER_HOST", "DOCKER_CONTEXT", "CONTAINER_HOST", "CONTAINER_CONNECTION")
"""With one of these variables, a client may speak to another engine than the agent's."""


@dataclass(frozen=True, slots=True)
class FoundProcess:
    """`start` tells it from a later process with the same number. `cwd` is its directory, and
    `user` has the number and the name of its user."""

    pid: int
    start: int
    cwd: str = ""
    user: tuple[str, ...] = field(default=(), compare=False)
    environment: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class Footprint:
    """The names under which a workload runs outside its runner. `containers` are (program, name),
    and `domains` are those of libvirt."""

    units: tuple[str, ...] = ()
    containers: tuple[tuple[str, str], ...] = ()
    domains: tuple[str, ...] = ()
    pid_files: tuple[str, ...] = ()

    def __or__(self, other: "Footprint") -> "Footprint":
        return Footprint(
            tuple(sorted({*self.units, *other.units})),
            tuple(sorted({*self.containers, *other.containers})),
            tuple(sorted({*self.domains, *other.domains})),
            tuple(sorted({*self.pid_files, *other.pid_files})),
        )


class Processes(Protocol):
    """Every method ends in bounded time, and raises `HostError`.

    A container belongs to the resource that tracked its name first. For any other it is absent.
    """

    async def running(self, command: Sequence[str]) -> tuple[FoundProcess, ...]:
        """Return the processes with exactly these arguments, except those that the cluster started
        and those in containers."""
        ...

    async def end(self, found: Sequence[FoundProcess], signal: int, grace_s: float) -> bool:
        """Signal the processes, and kill them with their descendants after `grace_s` seconds.

        Return when all are gone: True if any had to be killed.
        """
        ...

    def has_container_engine(self) -> bool:
        """Return whether docker or podman is installed."""
        ...

    async def container_clients(self, resource: str) -> tuple[tuple[str, ...], ...]:
        """Return the commands of docker and podman among the resource's own processes."""
        ...

    async def stop_containers(self, resource: str, footprint: Footprint, grace_s: float) -> bool:
        """Ask the engines to stop those that run, which also suspends a restart policy.

        Return True if one used up `grace_s`. `remaining` tells whether they are gone.
        """
        ...

    async def track(
        self, resource: str, footprint: Footprint, also: Sequence[FoundProcess] = ()
    ) -> None:
        """Record what runs under these names, for freeze and dead-man. That outlives the agent."""
        ...

    async def remaining(self, resource: str, footprint: Footprint) -> tuple[FoundProcess, ...]:
        """Return the tracked processes that still run, and those of its containers and domains."""
        ...

    def forget(self, resource: str) -> None:
        """End the tracking, and unblock its units. Also call this before each start: a late
        dead-man may have blocked them after the last stop."""
        ...
