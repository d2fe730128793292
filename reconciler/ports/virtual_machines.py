"""QEMU's virtual machines on this server: their state, and what is asked of them.

The processes are held by `ports.host.Runners`. `adapters.linux.virtual_machines` implements this
port over the sockets that each QEMU opens in its own directory.
"""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from typing import Any, Literal, Protocol

from reconciler.ports.domains import Domains
from reconciler.ports.driver import Permit

CONTROL, EVENTS, AGENT = "control", "events", "agent"
"""The sockets of a virtual machine, in the directory where its QEMU starts."""

HEARTBEAT = "heartbeat"
"""QEMU's name of the buffer behind the serial line on which a guest shows that it lives."""

CERTIFICATES = "cluster"
"""QEMU's name of the certificates with which it encrypts a copy of its memory."""

NextEvent = Callable[[], Awaitable[Mapping[str, Any]]]
"""Returns QEMU's next event, such as {"event": "STOP"}. Raises `HostError` when QEMU has ended."""


class VirtualMachines(Protocol):
    """The virtual machines by the name of their resource.

    Every call ends in bounded time and raises `HostError`.
    """

    @property
    def domains(self) -> Domains:
        """The machines that libvirt runs."""
        ...

    def accelerator(self) -> Literal["kvm", "tcg"]:
        """Return "kvm" if this server can run guests on its own processor, else "tcg"."""
        ...

    async def make_directory(self, name: str, user: str | None) -> str:
        """Return the directory in which QEMU must start, as this user. It is empty."""
        ...

    async def status(self, name: str) -> str | None:
        """Return QEMU's run state, such as "running"; None if no QEMU listens."""
        ...

    async def ask(
        self,
        name: str,
        command: str,
        arguments: Mapping[str, Any] | None = None,
        permit: Permit | None = None,
    ) -> Any:
        """Let QEMU carry out a command of its machine protocol, and return its answer.

        The permit is checked right before the command is sent (`PermitExpired`).
        """
        ...

    async def load_certificates(self, name: str, end: Literal["client", "server"]) -> None:
        """Give QEMU this server's certificate and key, as its object `CERTIFICATES`.

        With them it accepts only peers that have a certificate of the cluster.
        """
        ...

    async def unload_certificates(self, name: str) -> None:
        """Let QEMU forget what `load_certificates` gave it."""
        ...

    async def connect(self, name: str, host: str, port: int) -> str:
        """Give QEMU a connection for a copy of its memory, and return its URI for `migrate`.

        Little waits in it: what does when the guest is paused makes that pause longer.
        """
        ...

    def discard(self, name: str, epoch: int, pid: int) -> None:
        """Kill a QEMU whose guest has arrived elsewhere, without waiting for its end."""
        ...

    def is_discarded(self, name: str, epoch: int | None) -> bool:
        """Return whether this agent has discarded the QEMU of this epoch."""
        ...

    async def ping(self, name: str) -> None:
        """Return when the agent inside the guest has answered."""
        ...

    async def heartbeat(self, name: str) -> None:
        """Return when the guest has written to its heartbeat line since the last call."""
        ...

    def listen(self, name: str) -> AbstractAsyncContextManager[NextEvent]:
        """Connect for events. None is lost while the connection lasts.

        One caller at a time is served. Without a QEMU this raises `HostError`.
        """
        ...
