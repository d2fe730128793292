"""Claims, routes, names, remote mounts, daemons and synchronised files of a `MemoryHost`."""

import asyncio
from collections.abc import Callable, Mapping, Sequence

from reconciler.config_sync.archive import ConfigArchive, Publisher
from reconciler.config_sync.manifest import (
    Baseline,
    Conflicts,
    RestorePlan,
    RestoreResult,
    Scan,
    Selection,
)
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Permit
from reconciler.ports.host import Network, Workload
from reconciler.ports.names import HostName, NameServers
from reconciler.ports.remote_mounts import MountAnswer
from reconciler.ports.routing import RoutingDaemon
from reconciler.ports.store import Unchanged
from tests.support.resources.memory_disks import Changes, MemoryVolumes


class MayHang:
    hangs = False

    async def _answer(self) -> None:
        await asyncio.sleep(3600 if self.hangs else 0)


class MemoryClaims(MayHang):
    def __init__(self) -> None:
        self.held: dict[str, ResourceClaim] = {}
        self.changes = Changes()

    def all(self) -> Mapping[str, ResourceClaim]:
        return dict(self.held)

    def put(self, resource: str, claim: ResourceClaim) -> None:
        self.held[resource] = claim
        self.changes.tell()

    async def drop(self, resource: str) -> None:
        await self._answer()
        self.held.pop(resource, None)
        self.changes.tell()

    async def changed(self) -> None:
        await self.changes.wait()


class MemoryRouting(MayHang):
    """A daemon that announces every address of its server."""

    def __init__(self, network: Network) -> None:
        self._network = network

    async def sessions(self, daemon: RoutingDaemon) -> tuple[str, ...]:
        await self._answer()
        return ("router",)

    async def announced(self, daemon: RoutingDaemon, route: str, interface: str) -> tuple[str, ...]:
        held = {f"{one.address}/{one.prefix}" for one in await self._network.addresses()}
        return await self.sessions(daemon) if route in held else ()

    async def ended(self, daemon: RoutingDaemon) -> None:
        await asyncio.Event().wait()


class MemoryNames(MayHang):
    def __init__(self) -> None:
        self.zone: dict[str, tuple[str, ...]] = {}

    async def check(self, servers: NameServers, wanted: HostName) -> None:
        await self._answer()

    async def difference(self, servers: NameServers, wanted: HostName) -> str:
        return "" if self.zone.get(wanted.name) == wanted.addresses else "it differs"

    async def publish(self, servers: NameServers, wanted: HostName, permit: Permit) -> None:
        await self._answer()
        permit.check()
        self.zone[wanted.name] = wanted.addresses

    async def withdraw(self, servers: NameServers, wanted: HostName, epoch: int) -> None:
        await self._answer()
        self.zone.pop(wanted.name, None)


class MemoryRemoteMounts(MayHang):
    def __init__(self, volumes: MemoryVolumes) -> None:
        self._volumes = volumes

    def obey(self, workload: Workload) -> None:
        """Do what the workload would, if it is a mount."""
        if workload.command[0] == "mount":
            self._volumes.mounts[workload.command[-1]] = workload.command[-2]

    def mounted(self, directory: str) -> str | None:
        return self._volumes.mounts.get(directory)

    async def make_mount_point(self, directory: str) -> None:
        await self._answer()

    async def ask(self, directory: str, timeout_s: float) -> tuple[MountAnswer, str]:
        return MountAnswer.WORKS, "it answers"

    async def unmount(self, directory: str, limit_s: float, *, lazy: bool) -> str:
        await self._volumes.unmount(directory, 0.0)
        return ""

    def remember(self, directory: str) -> None:
        pass

    async def remove_leftovers(
        self, directory: str, source: str, limit_s: float, *, force: bool
    ) -> str:
        await self._answer()
        return ""

    async def writable_mount(self, source: str) -> str:
        return next((at for at, mounted in self._volumes.mounts.items() if mounted == source), "")


class MemoryDaemons(MayHang):
    def __init__(self) -> None:
        self.files: dict[str, str] = {}

    def directory(self, resource: str) -> str:
        return f"/run/daemons/{resource}"

    async def make_directory(
        self, path: str, mode: int, user: str | None = None, group: str | None = None
    ) -> None:
        await self._answer()

    async def read(self, path: str) -> str | None:
        return self.files.get(path)

    async def write(self, path: str, text: str, mode: int = 0o600) -> None:
        await self._answer()
        self.files[path] = text

    async def remove(self, path: str) -> None:
        self.files = {at: text for at, text in self.files.items() if not at.startswith(path)}

    async def run(
        self, command: Sequence[str], timeout_s: float, stdin: str = ""
    ) -> tuple[int, str]:
        await self._answer()
        return 0, ""


class MemoryConfigFiles(MayHang):
    """A server without files. tests/reconciler/config_sync has real ones."""

    async def scan(
        self,
        selections: tuple[Selection, ...],
        last: Scan | None = None,
        tracked: frozenset[str] = frozenset(),
    ) -> Scan:
        await self._answer()
        return Scan(selections)

    async def restore(
        self, resource: str, plan: RestorePlan, contents: Mapping[str, bytes], permit: Permit
    ) -> RestoreResult:
        permit.check()
        return RestoreResult()

    async def baseline(self, resource: str, selections: tuple[Selection, ...]) -> Baseline:
        return Baseline()

    async def save_baseline(self, resource: str, baseline: Baseline) -> None:
        await self._answer()

    async def baseline_names(self) -> tuple[str, ...]:
        return ()

    async def conflicts(self, resource: str, selections: tuple[Selection, ...]) -> Conflicts:
        return Conflicts()

    def watch(self, scan: Scan, wake: Callable[[], None]) -> Callable[[], None]:
        return lambda: None


class OwnedArchive(ConfigArchive):
    """An archive in a store without a coordinator, where every publisher counts as the owner."""

    async def _ownership(self, who: Publisher) -> tuple[Unchanged, ...]:
        return ()
