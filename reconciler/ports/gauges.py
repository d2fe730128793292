"""Measurements of this server. `loops.facts` publishes them, and `doctor` evaluates them."""

from typing import Protocol

from reconciler.decide.records.member_facts import MemberFacts
from reconciler.decide.records.storage_facts import StorageFacts


class Gauges(Protocol):
    """Measures properties of this server, such as fsync latency and boot time, for `doctor`."""

    async def fsync_ms(self) -> float:
        """Return the duration of the slowest of several durable writes. Raises `OSError`."""
        ...

    def boot_s(self) -> float | None:
        """Return the time from power-on to the first start of an agent, or None if unknown."""
        ...

    def realtime(self) -> bool | None:
        """Return whether the heartbeat daemon has real-time priority; None if it is not running."""
        ...

    def watchdog_turns(self, device: str) -> int:
        """Return how many timeout periods may pass before the watchdog resets the server.

        Return 1 if that is unknown.
        """
        ...

    def watchdog_least_s(self, device: str) -> float:
        """Return the shortest timeout that this watchdog accepts, or 0 if unknown."""
        ...

    def store_member(self) -> MemberFacts | None:
        """Return the settings of this server's etcd member, or None if they are unknown."""
        ...

    async def tested_store_member(self) -> MemberFacts | None:
        """Return the settings of this server's etcd member, after testing its peer port.

        The result includes the outcome of that test.
        """
        ...

    def hypervisor(self) -> str:
        """Return the vendor of this virtual machine, or "" if it is not known to be one."""
        ...

    def nvme_host(self) -> str:
        """Return the id by which NVMe namespaces know this server, or ""."""
        ...

    def certificates(self) -> dict[str, float]:
        """Return when each certificate of this server expires, in seconds of wall time."""
        ...

    async def storage(self) -> StorageFacts:
        """Return this server's block devices, their use, and the free space.

        Anything that cannot be read is omitted.
        """
        ...

    async def interface_for(self, address: str) -> str | None:
        """Return the name of the interface on which this non-floating address is configured."""
        ...
