"""Disks without an operating system, for `memory_host`: mirrors, mounts, reservations."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from reconciler.mirror.decide.promotion import Change, Current
from reconciler.mirror.header import Header
from reconciler.ports.disks import Claim, ConsentRefused, DiskView, IdleMirror
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import (
    DiskGone,
    HostError,
)
from reconciler.ports.mirrors import (
    Decide,
    EngineView,
    MirrorPlan,
    RecordLost,
    RecordUnavailable,
    Stopped,
)
from reconciler.ports.raw_devices import RawDevice
from reconciler.ports.volumes import UNMOUNT_LIMIT_S, FileSystem, Mounted, Scanned
from specs.raw_devices import device_path


class Changes:
    """Wakes every waiting task when something has changed."""

    def __init__(self) -> None:
        self._waiters: list[asyncio.Future[None]] = []

    def tell(self) -> None:
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(None)

    async def wait(self) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        await waiter


class MemoryMirrors:
    """Simulated engines that serve or follow, with the real header of one side."""

    def __init__(self) -> None:
        self.headers: dict[str, Header] = {}
        self.running: set[str] = set()
        self.plans: dict[str, MirrorPlan] = {}
        self.serving: dict[str, int] = {}
        self.hangs = False
        self.hands_over = True
        self.details: dict[str, Any] = {}
        self.asked: list[tuple[str, dict[str, Any]]] = []
        self.ids = 0
        self.changes = Changes()

    async def _answer(self) -> None:
        await asyncio.sleep(3600 if self.hangs else 0)

    async def ensure(self, plan: MirrorPlan) -> None:
        await self._answer()
        self.headers.setdefault(plan.name, Header(plan.name, plan.size, "built"))
        self.running.add(plan.name)
        self.plans[plan.name] = plan

    async def view(self, name: str) -> EngineView | None:
        await asyncio.sleep(0)
        if name not in self.running:
            return None
        epoch, header = self.serving.get(name, 0), self.headers[name]
        path, details = f"/run/{name}", self.details
        return EngineView(bool(epoch), epoch, "", False, path, header, "boot", details)

    async def prepare(self, name: str, named: str) -> str:
        await self._answer()
        self.ids += 1
        self.headers[name] = replace(self.headers[name], pending=(f"g{self.ids}",))
        return f"g{self.ids}"

    async def promote(self, name: str, epoch: int, generation: str) -> None:
        await self._answer()
        self.headers[name] = self.headers[name].with_generation(generation)
        self.serving[name] = epoch
        self.changes.tell()

    async def stop(self, name: str, limit_s: float = 5.0) -> Stopped:
        await self._answer()
        self.serving.pop(name, None)
        self.changes.tell()
        return Stopped(clean=True, handed_over=self.hands_over)

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        await self._answer()
        self.asked.append((name, dict(request)))
        if name not in self.headers:
            raise HostError("its engine does not run")
        if request["do"] == "grow":
            self.headers[name] = replace(self.headers[name], size=request["size"])
        return {"generation": self.headers[name].current}

    async def quit(self, name: str) -> None:
        await self._answer()
        self.running.discard(name)

    async def abort(self, name: str, reason: str) -> None:
        await self._answer()

    async def attend(self, name: str, decide: Decide) -> None:
        await asyncio.get_running_loop().create_future()

    async def changed(self, name: str) -> None:
        await self.changes.wait()


class MemoryVolumes:
    """Simulated mounts: what is mounted where.

    `made` are the devices that got a file system. `grown` are the directories whose file system was
    made larger, with the new size. If `blank`, every device is blank that is not in `made`.
    """

    def __init__(self) -> None:
        self.grown: list[tuple[str, int]] = []
        self.growth_fails = ""
        self.held: set[str] = set()
        self.sizes: dict[str, int] = {}
        self.mounts: dict[str, str] = {}
        self.blank = False
        self.made: list[str] = []
        self.systems: list[FileSystem] = []
        self.read_only = self.hangs = False
        self.changes = Changes()

    async def _answer(self) -> None:
        await asyncio.sleep(3600 if self.hangs else 0)

    async def attach(
        self, file: str, *, alone: bool = False, offset: int = 0, size: int = 0
    ) -> str:
        await self._answer()
        return f"/dev/loop-of{file}" + (f"+{offset}" if offset else "")

    async def detach(self, file: str) -> None:
        """Remove a loop device together with its last user."""

    async def until_free(self, file: str) -> None:
        await self._answer()
        if file in self.held:
            raise HostError(f"{file} is still in use through a loop device")

    async def is_blank(self, device: str) -> bool:
        return self.blank and device not in self.made

    async def scan(self, disk: str, begin: int, end: int | None) -> Scanned:
        return Scanned(end or begin, end or begin)

    async def make_file_system(self, device: str, system: FileSystem, permit: Permit) -> None:
        permit.check()
        self.made.append(device)

    async def mount(
        self, device: str, directory: str, file_system: FileSystem, permit: Permit
    ) -> None:
        await self._answer()
        permit.check()
        self.mounts[directory] = device
        self.systems.append(file_system)
        self.changes.tell()
        if not permit.is_valid():
            del self.mounts[directory]
            raise PermitExpired("too late")

    async def mounted(self, directory: str) -> str | None:
        await asyncio.sleep(0)
        return self.mounts.get(directory)

    async def mounts_of(self, device: str) -> tuple[Mounted, ...]:
        await asyncio.sleep(0)
        names = (device, f"/dev/loop-of{device}")
        found = [at for at, source in self.mounts.items() if source.split("+")[0] in names]
        return tuple(Mounted(at, device, self.read_only) for at in reversed(found))

    async def hidden_mounts(self, disk: str) -> tuple[()]:
        return ()

    async def changed(self) -> None:
        await self.changes.wait()

    async def unmount(
        self, directory: str, grace_s: float, limit_s: float = UNMOUNT_LIMIT_S
    ) -> None:
        await self._answer()
        self.mounts.pop(directory, None)

    async def unmount_in(
        self, pid: int, device: str, grace_s: float, limit_s: float = UNMOUNT_LIMIT_S
    ) -> None:
        await self._answer()

    async def release(
        self,
        disk: str,
        directories: Sequence[str],
        grace_s: float,
        limit_s: float = UNMOUNT_LIMIT_S,
        *,
        offset: int | None = None,
    ) -> str:
        await self.until_free(disk)
        return ""

    async def remove_copies(self, directory: str, grace_s: float, limit_s: float) -> str:
        await self._answer()
        return ""

    async def grow_device(self, device: str, file: str, size: int, permit: Permit) -> bool:
        await self._answer()
        permit.check()
        before, self.sizes[device] = self.sizes.get(device, 0), size
        return before < size

    async def grow_file_system(
        self, device: str, directory: str, kind: str, permit: Permit
    ) -> bool:
        await self._answer()
        if self.growth_fails:
            raise HostError(self.growth_fails)
        permit.check()
        fresh = (directory, self.sizes[device]) not in self.grown
        if fresh:
            self.grown.append((directory, self.sizes[device]))
        return fresh

    async def tear_off(self, directory: str) -> None:
        await self._answer()
        self.mounts.pop(directory, None)


class MemoryRawDevices:
    """Simulated raw devices, by (resource, volume). Those of a resource in `held` stay open."""

    def __init__(self) -> None:
        self.offered: dict[tuple[str, str], RawDevice] = {}
        self.held: set[str] = set()

    def all(self) -> dict[str, tuple[RawDevice, ...]]:
        offered = self.offered.items()
        return {name: tuple(d for (r, _), d in offered if r == name) for name, _ in self.offered}

    def path(self, resource: str, volume: str) -> str:
        return device_path(resource, volume)

    async def offer(
        self,
        resource: str,
        volume: str,
        disk: str,
        permit: Permit,
        *,
        offset: int = 0,
        size: int = 0,
        direct: bool = False,
    ) -> None:
        permit.check()
        assert (resource, volume) not in self.offered
        node = disk if direct else f"/dev/loop-of{disk}+{offset}"
        path = self.path(resource, volume)
        self.offered[resource, volume] = RawDevice(volume, path, node, permit.epoch)

    async def withdraw(self, resource: str, volume: str, grace_s: float, limit_s: float) -> str:
        if resource in self.held:
            self.offered[resource, volume] = replace(self.offered[resource, volume], usable=False)
            raise HostError("it is still held by dm-0")
        del self.offered[resource, volume]
        return ""

    async def end_writers(self, device: str, grace_s: float, limit_s: float) -> str:
        return ""


class MemoryDisks:
    """Claims, and who has reserved which disk: `(resource, epoch)` by device."""

    def __init__(self) -> None:
        self.raw = MemoryRawDevices()
        self.noted: dict[str, Claim] = {}
        self.holders: dict[str, tuple[str, int]] = {}
        self.view = DiskView("")
        self.hangs = False
        self.problem, self.gone = "", False
        self.nodes: list[str] = []  # which nodes names lead to, in turn; then the names themselves
        self.seen_paths = (0, 0)
        self.mirrors: dict[str, IdleMirror] = {}

    async def _answer(self) -> None:
        await asyncio.sleep(3600 if self.hangs else 0)
        if self.problem:
            raise (DiskGone if self.gone else HostError)(self.problem)

    def claims(self) -> dict[str, Claim]:
        return self.noted

    def claim(self, resource: str, claim: Claim) -> None:
        self.noted[resource] = claim

    def disclaim(self, resource: str) -> None:
        self.noted.pop(resource, None)

    async def look(self, device: str) -> DiskView:
        await self._answer()
        return replace(self.view, node=self._node(device))

    def _node(self, device: str) -> str:
        return self.nodes.pop(0) if self.nodes else device

    def paths(self, device: str) -> tuple[int, int]:
        return self.seen_paths

    async def idle_mirror(self, disk: str) -> IdleMirror:
        await self._answer()
        if disk not in self.mirrors:
            raise HostError(f"{disk}: there is no mirror on it")
        return self.mirrors[disk]

    async def reserve(self, device: str, resource: str, permit: Permit) -> str:
        await self._answer()
        permit.check()
        if self.holders.get(device, ("", 0))[1] > permit.epoch:
            raise HostError("it is reserved at a newer epoch")
        self.holders[device] = (resource, permit.epoch)
        if not permit.is_valid():
            del self.holders[device]
            raise PermitExpired("too late")
        return self._node(device)

    async def reserved(self, device: str, resource: str, epoch: int) -> str:
        await asyncio.sleep(0)
        return "" if self.holders.get(device) == (resource, epoch) else "the reservation was lost"

    async def hold(self, device: str, resource: str, permit: Permit) -> str:
        permit.check()
        return await self.reserved(device, resource, permit.epoch)

    async def release(self, device: str, resource: str, epoch: int) -> None:
        await self._answer()
        if self.holders.get(device) == (resource, epoch):
            del self.holders[device]


class MemoryConsents:
    """Each consent can be used once. `noted` has the used ones of each resource.

    While the store is `away`, every use is refused.
    """

    def __init__(self) -> None:
        self.noted: dict[str, tuple[str, ...]] = {}
        self.away = False

    async def _answer(self) -> None:
        await asyncio.sleep(0)
        if self.away:
            raise ConsentRefused("the store does not answer")

    async def begin(self, resource: str, group: str, epoch: int) -> None:
        await self._answer()
        self.noted.setdefault(resource, ())

    async def check(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        await self._answer()
        if consent in self.noted.get(resource, ()):
            raise ConsentRefused("it was used before", retry=False)

    async def use(
        self,
        resource: str,
        group: str,
        epoch: int,
        consent: str,
        *,
        begun: bool = False,
        disk: str = "",
    ) -> None:
        await self._answer()
        known, used = resource in self.noted, self.noted.get(resource, ())
        if consent in used:
            raise ConsentRefused("it was used before", retry=False)
        self.noted[resource] = (*used, consent)
        if begun and not known:
            raise ConsentRefused("it may have been used before", retry=False)

    async def spend(
        self, resource: str, group: str, epoch: int, consent: str, *, disk: str = ""
    ) -> None:
        await self._answer()
        used = self.noted.get(resource, ())
        self.noted[resource] = used if consent in used else (*used, consent)


class MemoryRecords:
    """The record of each mirror.

    `lost` refuses every commit. While `away`, nobody knows what became of it.
    """

    def __init__(self) -> None:
        self.records: dict[str, Current] = {}
        self.lost = self.away = False
        self.handed_over: dict[str, int] = {}

    def note_handover(self, resource: str, epoch: int) -> None:
        self.handed_over[resource] = epoch

    async def read(self, resource: str) -> Current | None:
        await asyncio.sleep(0)
        return self.records.get(resource)

    async def commit(self, resource: str, group: str, epoch: int, change: Change) -> Current:
        await asyncio.sleep(0)
        if self.away:
            raise RecordUnavailable("the store does not answer")
        new = None if self.lost else change(self.records.get(resource))
        if new is None:
            raise RecordLost("another server owns the group")
        self.records[resource] = new
        return new
