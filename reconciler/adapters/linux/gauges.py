"""Collects facts about this server, such as its disk latency, boot time and interfaces."""

import asyncio
import ipaddress
import os
import time
from collections.abc import Callable
from pathlib import Path

from cryptography import x509

from reconciler.adapters.etcd import handshake
from reconciler.adapters.etcd.member_files import member_facts
from reconciler.adapters.linux.drbd_presence import drbd_version
from reconciler.adapters.linux.hypervisor import hypervisor
from reconciler.adapters.linux.storage import storage
from reconciler.adapters.linux.watchdog import least_time_out, turns_of
from reconciler.decide.records.member_facts import MemberFacts
from reconciler.decide.records.storage_facts import StorageFacts
from reconciler.ports.host import HostError, Network

_WRITES = 10
_BLOCK = b"\0" * 4096
_NVME_HOST = Path("/etc/nvme/hostid")


class LinuxGauges:
    """Takes this server's measurements, such as its disk latency and boot time.

    `boot_id_file` is written at the first start of an agent after power-on. The functions
    `realtime` and `watchdog_least_s` return two values from the heartbeat daemon: whether it has
    real-time priority, and the watchdog's shortest timeout.
    """

    def __init__(
        self,
        state_directory: Path,
        boot_id_file: Path,
        pki_directory: Path,
        network: Network,
        realtime: Callable[[], bool | None],
        watchdog_least_s: Callable[[], float] = lambda: 0.0,
    ) -> None:
        self._state_directory, self._boot_id_file = state_directory, boot_id_file
        self._pki_directory = pki_directory
        self._network, self._realtime = network, realtime
        self._watchdog_least_s = watchdog_least_s

    async def fsync_ms(self) -> float:
        return await asyncio.to_thread(_slowest_write_ms, self._state_directory / ".fsync-probe")

    def boot_s(self) -> float | None:
        try:
            started_wall = self._boot_id_file.stat().st_mtime
        except OSError:
            return None
        booted_wall = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
        return max(0.0, started_wall - booted_wall)

    def realtime(self) -> bool | None:
        return self._realtime()

    def watchdog_least_s(self, device: str) -> float:
        return max(self._watchdog_least_s(), least_time_out(device))

    def watchdog_turns(self, device: str) -> int:
        return turns_of(device)

    def store_member(self) -> MemberFacts | None:
        return member_facts(self._pki_directory.parent)

    async def tested_store_member(self) -> MemberFacts | None:
        return await handshake.tested(self.store_member(), self._pki_directory)

    def hypervisor(self) -> str:
        return hypervisor()

    def nvme_host(self) -> str:
        try:
            return _NVME_HOST.read_text(encoding="ascii").strip()
        except (OSError, ValueError):
            return ""

    def certificates(self) -> dict[str, float]:
        found = {}
        try:
            paths = sorted(self._pki_directory.glob("*.crt"))
        except OSError:  # such as too many open files; the next measurement tries again
            return {}
        for path in paths:
            try:
                parsed = x509.load_pem_x509_certificate(path.read_bytes())
            except (OSError, ValueError):
                continue  # `clusterctl cert status` reports this error
            found[path.stem] = parsed.not_valid_after_utc.timestamp()
        return found

    async def storage(self) -> StorageFacts:
        disks = await asyncio.to_thread(storage)
        return disks.model_copy(update={"drbd": await drbd_version()})

    async def interface_for(self, address: str) -> str | None:
        """Return the interface that has exactly this address now."""
        try:
            held = await self._network.addresses()
        except HostError:
            return None  # `doctor` reports a network without an interface
        plain = str(ipaddress.ip_address(address))
        return next((each.interface for each in held if each.address == plain), None)


def _slowest_write_ms(path: Path) -> float:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        slowest = 0.0
        for _ in range(_WRITES):
            began = time.monotonic()
            os.write(descriptor, _BLOCK)
            os.fdatasync(descriptor)
            slowest = max(slowest, time.monotonic() - began)
    finally:
        os.close(descriptor)
        path.unlink(missing_ok=True)
    return slowest * 1000
