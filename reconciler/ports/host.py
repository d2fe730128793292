"""The operating system of this server, as resource types see it.

`adapters.linux` implements this port on the kernel; tests and the simulator have their own
implementations. Every call ends in bounded time and raises no exception but `HostError`, and
`PermitExpired` if it takes a permit.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Protocol

from reconciler.ports.claims import Claims
from reconciler.ports.config_files import ConfigFiles
from reconciler.ports.daemons import Daemons
from reconciler.ports.disks import Disks
from reconciler.ports.driver import Permit
from reconciler.ports.inventory import Inventory
from reconciler.ports.mirrors import Mirrors
from reconciler.ports.names import Names
from reconciler.ports.processes import Processes
from reconciler.ports.remote_mounts import RemoteMounts
from reconciler.ports.resource_agents import ResourceAgents
from reconciler.ports.routing import Routing
from reconciler.ports.units import Units
from reconciler.ports.virtual_machines import VirtualMachines
from reconciler.ports.volumes import Volumes


class HostError(Exception):
    """An operating system call failed or timed out. The message is one sentence.

    `output` is everything that a program wrote about it, if the message does not contain all of it.
    """

    def __init__(self, message: str, output: str = "") -> None:
        super().__init__(message)
        self.output = output


class NoThread(HostError):
    """The call was not made, because the server lacks memory or is at its limit of tasks."""


class DiskGone(HostError):
    """The named disk does not exist on this server, so this server cannot write to it."""


@dataclass(frozen=True, slots=True)
class HeldAddress:
    """An IP address that is currently configured on an interface of this server.

    `owner` is the resource that added it, and `epoch` the epoch at that time. `owner` is None if
    another program configured the address, and "" if the cluster added it for an unknown resource.
    """

    address: str
    prefix: int
    interface: str
    owner: str | None = None
    epoch: int | None = None


class Network(Protocol):
    """Manages this server's IP addresses, and probes and notifies its network neighbours.

    An `address` has no prefix length ("192.0.2.10") unless the method says otherwise.
    """

    async def addresses(self) -> tuple[HeldAddress, ...]:
        """Return all addresses of the interfaces, without changing anything."""
        ...

    async def carriers(self) -> Mapping[str, bool]:
        """Return for each interface whether it is up and has a carrier."""
        ...

    async def interface_for(self, address: str) -> str | None:
        """Return the interface whose own (not floating) subnet contains the address, or None."""
        ...

    async def prefix_for(self, address: str, interface: str) -> int | None:
        """Return the prefix length of the interface's own subnet that contains the address."""
        ...

    async def add_address(self, address: str, interface: str, owner: str, permit: Permit) -> None:
        """Add an address such as "192.0.2.10/24".

        The permit is checked right before the request to the kernel, and again after the kernel has
        answered. If the permit expired in between, the address is removed again and `PermitExpired`
        is raised. An address that exists already is marked as the cluster's, with the permit's
        epoch.
        """
        ...

    async def remove_address(self, held: HeldAddress) -> None:
        """Remove an address and wait until it is gone. A missing address is not an error."""
        ...

    async def disown_address(self, held: HeldAddress) -> None:
        """Leave an address in place, and treat it as configured by another program from now on."""
        ...

    async def probe(self, address: str, interface: str, window_s: float = 0.03) -> str | None:
        """Return the MAC of another machine that uses the address now, or None without an answer.

        This uses ARP probes for IPv4 and neighbour solicitations for IPv6. Neither redirects any
        client's traffic.
        """
        ...

    async def announce(self, address: str, interface: str) -> None:
        """Tell all neighbours once that the address is here (gratuitous ARP, unsolicited NA)."""
        ...

    async def back(self, interface: str) -> None:
        """Wait until this server's connectivity on the interface is restored.

        Neighbours may have missed an address announcement during the outage. Connectivity counts as
        restored when the link or a bridge port works again, or when heartbeats of another server
        resume.
        """
        ...

    async def accepts(self, address: str, port: int, timeout_s: float) -> bool:
        """Return whether a TCP connection to the address and port is accepted in time."""
        ...

    async def changed(self) -> None:
        """Wait for the next change of an address or a link of this server."""
        ...


@dataclass(frozen=True, slots=True)
class Workload:
    """One program for a runner (a process supervisor) to execute.

    `environment` may contain secrets: it is passed to the runner over a pipe, and never written or
    logged. `user` and `group` are names or numbers; None means the same as the agent. With
    `keep_after_exit`, processes that the program leaves behind may keep running as part of the
    workload. `log_files` is the number of older log files to keep. `secrets` are masked in the
    program's output.

    `end` is a cleanup command that undoes the workload's effects outside its own processes. The
    runner stores this command, so that the workload can be stopped even without its spec.
    """

    command: tuple[str, ...]
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    directory: str = "/"
    user: str | None = None
    group: str | None = None
    keep_after_exit: bool = False
    log_limit_bytes: int = 1024 * 1024
    log_files: int = 1
    secrets: tuple[str, ...] = field(default=(), repr=False)
    end: tuple[str, ...] = ()

    def with_command(self, command: tuple[str, ...]) -> "Workload":
        """Return the same workload with another command."""
        return replace(self, command=command)


@dataclass(frozen=True, slots=True)
class StopPlan:
    """How to stop a workload.

    The stop command is run if there is one; otherwise the signal is sent. After `grace_s` seconds,
    all remaining processes get SIGKILL. With `must_succeed`, the stop fails if the command fails.

    If the plan has no command, the workload's cleanup command (`Workload.end`) is run instead, and
    must succeed. With `settled`, the caller has already cleaned up, so the cleanup command is
    skipped.
    """

    command: tuple[str, ...] = ()
    signal: int = 15
    grace_s: float = 20.0
    must_succeed: bool = False
    settled: bool = False


class RunnerState(StrEnum):
    """The state of a supervisor process. LOST means that it died without stopping its workload."""

    ABSENT = "absent"
    RUNNING = "running"
    STOPPING = "stopping"
    EXITED = "exited"
    LOST = "lost"


@dataclass(frozen=True, slots=True)
class RunnerView:
    """The recorded and observed state of one supervisor process (runner) and its workload.

    `exit_code` is negative for a signal, as in `subprocess`. `left` counts the remaining processes
    of a lost runner's workload, or is None if that is unknown. `is_held` means that the runner
    itself is alive.
    """

    state: RunnerState
    epoch: int | None = None
    pid: int | None = None
    exit_code: int | None = None
    started_wall: float | None = None
    left: int | None = 0
    is_held: bool = False


class Runners(Protocol):
    """The process supervisors (runners) of this server, by name. They outlive the agent."""

    def names(self) -> tuple[str, ...]:
        """Return the names of all supervisor processes that run or have left state behind."""
        ...

    async def prepare(self) -> None:
        """Get a supervisor ready, so that the next `start` is faster. Start no workload."""
        ...

    async def warm_up(self, name: str, workload: Workload) -> None:
        """Fork a supervisor and preload a program that will probably be started soon."""

    async def observe(self, name: str) -> RunnerView:
        """Return the state of a workload's supervisor, even if an earlier agent started it."""
        ...

    async def start(self, name: str, workload: Workload, permit: Permit) -> None:
        """Start the workload, and return once its program was executed.

        The permit is checked right before the fork. Raises `HostError` if something runs under this
        name already, or if the program cannot be executed.
        """
        ...

    async def stop(self, name: str, epoch: int, plan: StopPlan) -> bool:
        """Stop the workload started at `epoch` or earlier and its children, and delete its record.

        Wait until no process is left, and return True if SIGKILL was needed. If processes remain,
        raise a `HostError` that names them.
        """
        ...

    async def kill(self, name: str, epoch: int) -> None:
        """Kill every process of the workload started at `epoch` or earlier.

        The workload's record and exit status are kept until `stop` is called. Return once no
        process is left, or raise `HostError`.
        """
        ...

    async def let_go(self, name: str, epoch: int) -> None:
        """Delete the record of a start command that has exited, and end its supervisor.

        The processes that the command left behind keep running.
        """
        ...

    async def changed(self, name: str, seen: RunnerState | None = None) -> None:
        """Wait until the named workload starts, stops or exits, or its runner dies.

        Only starts and stops by this agent are noticed. Return at once if the state already differs
        from `seen`.
        """
        ...

    def log_tail(self, name: str, limit_bytes: int = 2000) -> str:
        """Return the last `limit_bytes` of the workload's output, or "" if there is none."""
        ...


class Scripts(Protocol):
    """Stores script texts as local files, named by their content."""

    async def place(self, text: str | bytes) -> str:
        """Return the path of a file with exactly this content, which is written if necessary.

        Raises `HostError`, for example on a full disk.
        """
        ...

    async def read(self, path: str) -> str | None:
        """Return the text of any local script; None if it is missing, binary or no regular file.

        Raises `HostError` if it is too large, or cannot be read within a few seconds.
        """
        ...


class Host(Protocol):
    """The operating system interfaces that resource types use: network, processes, disks, etc."""

    @property
    def network(self) -> Network: ...

    @property
    def runners(self) -> Runners: ...

    @property
    def unit_runners(self) -> Runners:
        """The process supervisors (runners) that run each program in a systemd unit."""
        ...

    @property
    def processes(self) -> Processes: ...

    @property
    def scripts(self) -> Scripts: ...

    @property
    def mirrors(self) -> Mirrors: ...

    @property
    def volumes(self) -> Volumes: ...

    @property
    def disks(self) -> Disks: ...

    @property
    def inventory(self) -> Inventory: ...

    @property
    def agents(self) -> ResourceAgents: ...

    @property
    def virtual_machines(self) -> VirtualMachines: ...

    @property
    def units(self) -> Units: ...

    @property
    def claims(self) -> Claims: ...

    @property
    def routing(self) -> Routing: ...

    @property
    def names(self) -> Names: ...

    @property
    def remote_mounts(self) -> RemoteMounts: ...

    @property
    def daemons(self) -> Daemons: ...

    @property
    def config_files(self) -> ConfigFiles: ...
