"""Runs each mirror's engine with the metadata of its disk (`ports.mirrors.Mirrors`).

DRBD overwrites a disk that has new metadata as soon as it connects. So a disk with data of unknown
origin is *held*, which means that it is not given to DRBD. It is released when it is chosen as the
source of the copy, or when an operator discards its data. A disk that looks blank is held until all
of it has been read, and until the other side is primary: DRBD also copies from a secondary, whose
data may be stale, and afterwards nothing would show that a newer disk was replaced.

The built-in engine has this protection itself. Hybrid disks contain their own metadata and need no
binding.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

from reconciler.adapters.linux import mirror_bindings as bindings
from reconciler.adapters.linux import mirror_checkpoints as checkpoints
from reconciler.adapters.linux.atomic_file import read_json
from reconciler.adapters.linux.disk_identity import medium_of
from reconciler.adapters.linux.mirror_bindings import Binding
from reconciler.adapters.linux.mirror_engines import LinuxMirrorEngines
from reconciler.mirror.blank_scan import BlankScan
from reconciler.mirror.header import Header
from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView, MirrorPlan

DISK_TIMEOUT_S = 20.0
STORE_TIMEOUT_S = 10.0
POLL_S = 0.2
SCAN_S = 2.0
WANTED_FOR_S = 6.0
"""A mirror that is in the specs requests its engine at least this often."""

_RESET = "the mirror's disk was rolled back to a snapshot"

_A = TypeVar("_A")
_T = TypeVar("_T")


@dataclass(frozen=True, slots=True)
class _Side:
    """This server's side of one mirror.

    `plan` comes from the spec. `content` describes the disk's data, and is read only if no mirror
    metadata belongs to that data.
    """

    plan: MirrorPlan
    binding: Binding
    content: str | None
    layout: tuple[tuple[int, int], ...]


class BoundMirrors(LinuxMirrorEngines):
    """Runs this server's mirror engines, and ensures that each uses its own disk's metadata."""

    def __init__(
        self, run_directory: Path, cluster_key: Path | None, boot: str, pki: Path | None = None
    ) -> None:
        super().__init__(run_directory, cluster_key, boot, pki)
        self._root, self._boot = run_directory / "mirrors", boot
        self._sides: dict[str, _Side] = {}
        self._scans: dict[tuple[str, int], BlankScan] = {}
        self._scanned_early: set[str] = set()
        self._has_primary: Callable[[str], bool] = lambda _: True
        self._problems: dict[str, str] = {}
        self._wanted: dict[str, tuple[str, float]] = {}
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._ending = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._pending: dict[str, asyncio.Future[Any]] = {}
        self._published: Mapping[str, int] = {}
        self._has_published = asyncio.Event()
        self._read_published: Callable[[], Awaitable[Mapping[str, int]]] | None = None

    def problem(self, name: str) -> str:
        return self._problems.get(name, "")

    def use_primaries(self, has_primary: Callable[[str], bool]) -> None:
        self._has_primary = has_primary

    async def retire_unbound(self, in_use: frozenset[str]) -> None:
        await self._io("metadata", bindings.retire_unbound, in_use)

    def use_checkpoints(self, published: Mapping[str, int]) -> None:
        self._published = published
        self._has_published.set()

    def use_checkpoint_reader(self, read: Callable[[], Awaitable[Mapping[str, int]]]) -> None:
        self._read_published = read

    async def end_lineages(self, mark: str) -> None:
        await self._io("metadata", checkpoints.end_lineages_once, mark)

    async def advance_checkpoints(self) -> Mapping[str, int]:
        counts = {}
        for name in tuple(self._sides):
            # Looked up only now, because it may have been retired during an earlier write.
            if (side := self._sides.get(name)) is not None and not side.binding.held:
                advance = partial(checkpoints.advance, published=self._published)
                with suppress(HostError):  # a full system disk only postpones it
                    found = await self._io(_checkpoint_queue(name), advance, side.binding)
                    counts[found.id] = found.count
        return counts

    async def check_not_reverted(self, name: str) -> None:
        if (side := self._sides.get(name)) is None or self._read_published is None:
            return
        check = partial(checkpoints.was_reset, published=await self._read_published())
        if await self._io(name, check, side.binding):
            raise HostError(_RESET)

    async def _was_reset(self, name: str, binding: Binding) -> bool:
        check = partial(checkpoints.was_reset, published=self._published)
        return await self._io(name, check, binding)

    async def _retire_if_reset(self, plan: MirrorPlan) -> None:
        """Prevent an engine from starting with metadata that was rolled back to a snapshot."""
        binding = await self._io(plan.name, bindings.find, plan)
        if binding is None:
            return
        try:
            if await self._io(plan.name, checkpoints.load, binding) is not None:
                async with asyncio.timeout(STORE_TIMEOUT_S):
                    await self._has_published.wait()
        except TimeoutError:
            raise HostError("the store has not confirmed that this disk is up to date") from None
        if await self._was_reset(plan.name, binding):
            self._sides.pop(plan.name, None)  # or its checkpoint would be written again
            await self._io(_checkpoint_queue(plan.name), checkpoints.retire, binding)

    async def ensure(self, plan: MirrorPlan) -> None:
        if plan.shared:
            await super().ensure(plan)
            return
        self._wanted[plan.name] = (plan.data, time.monotonic() + WANTED_FOR_S)
        try:
            async with self._locks[plan.name]:
                await self._ensure(plan)
        except HostError as error:
            self._problems[plan.name] = str(error)
            raise
        except OSError as error:
            problem = HostError(f"cannot start the mirror engine: {str(error) or repr(error)}")
            self._problems[plan.name] = str(problem)
            raise problem from error
        self._problems.pop(plan.name, None)

    async def _ensure(self, plan: MirrorPlan) -> None:
        name, view = plan.name, await super().view(plan.name)
        binding = await self._kept(plan, view) if view is not None else None
        if binding is None:
            await self._free_disk(plan)
            await self._retire_if_reset(plan)
            may_fill = plan.engine != "drbd" or self._has_primary(name)
            binding = await self._io(name, partial(bindings.bind, may_fill=may_fill), plan)
        if binding.held and plan.engine != "drbd":
            binding = replace(binding, held="")
        scan = await self._scan(plan, binding.held) if binding.held else None
        if scan is not None and scan.is_blank:
            if not self._has_primary(name):
                self._scanned_early.add(binding.held)
            elif binding.held not in self._scanned_early:
                binding, scan = await self._release(name, binding), None
        if not binding.held:
            await super().ensure(_bound(plan, binding))
            if view is None or not binding.identity.medium:
                binding = await self._io(name, _after_copy, binding) or binding
            if view is None or name not in self._sides:
                view = await super().view(name)
        fresh = view is None or view.header.fresh or bool(binding.held)
        if binding.discard and not fresh:
            binding = replace(binding, discard=False)
            await self._io(name, bindings.save, binding)
        found = await self._io(name, bindings.holds, plan.data) if fresh else ""
        layout = await self._io(name, bindings.layout, plan.data)
        found = found or (scan.found if scan else "")
        self._sides[name] = _Side(plan, binding, found if fresh else None, layout)

    async def _scan(self, plan: MirrorPlan, held: str) -> BlankScan | None:
        """Continue to check that a disk is blank before DRBD gets it, and return the progress.

        Return None if a quick sample already shows data on the disk.
        """
        if await self._io(plan.name, bindings.holds, plan.data):
            self._scans.pop((held, plan.size), None)
            return None
        if held in self._scanned_early and self._has_primary(plan.name):
            self._scanned_early.remove(held)  # the disk may have been written to while it waited
            self._scans.pop((held, plan.size), None)
        scan = self._scans.setdefault((held, plan.size), BlankScan(plan.size))
        await self._io(plan.name, lambda at: bindings.continue_scan(at, scan, SCAN_S), plan.data)
        return scan

    async def _release(self, name: str, binding: Binding) -> Binding:
        self._scans = {key: one for key, one in self._scans.items() if key[0] != binding.held}
        binding = replace(binding, held="")
        await self._io(name, bindings.save, binding)
        return binding

    async def _kept(self, plan: MirrorPlan, view: EngineView) -> Binding | None:
        """Return the running engine's metadata binding if that engine can keep running.

        Otherwise, for example if it uses another disk than the plan, stop the engine and return
        None.
        """
        binding = await self._running(plan.name)
        if binding is not None and await self._was_reset(plan.name, binding):
            if view.serves:
                await self.abort(plan.name, _RESET)
                raise HostError(_RESET)
        elif _would_grow_unchecked(plan, view):
            pass  # a new engine takes its place
        elif binding is not None and binding.data == plan.data and not binding.held:
            binding = await self._refreshed(plan.name, binding.following(plan), view)
            # DRBD must not be set up again with new metadata in place of a lost file.
            is_guarded = view.serves or plan.engine != "drbd"
            if binding and (is_guarded or await self._io(plan.name, bindings.is_used, binding)):
                return binding
        if view.serves:
            raise HostError(
                f"the mirror is still primary on the disk that was at {plan.data} before"
            )
        await self._end(plan.name)
        return None

    async def _refreshed(self, name: str, old: Binding, view: EngineView) -> Binding | None:
        """Update the link between a disk and its metadata; return None if the data was replaced."""
        new = replace(old, generation=_generation(view))
        if (found := await self._io(name, bindings.refresh, new)) is not None:
            return found
        # Ask again, because a copy may have begun while the disk was read.
        now = await super().view(name)
        if now is None or (not now.serves and _generation(now) == old.generation != ""):
            return None
        return await self._io(name, _after_copy, new)

    async def _running(self, name: str) -> Binding | None:
        if name in self._sides:
            return self._sides[name].binding
        plan = self._started_with(name)
        if not plan or plan.get("shared"):
            return None
        return await self._io(
            name, lambda p: bindings.of_running(name, p["data"], p["metadata"]), plan
        )

    def _started_with(self, name: str) -> Mapping[str, Any]:
        drbd = read_json(self._root / name / "drbd.json") or {}
        return drbd.get("plan") or read_json(self._root / name / "settings.json") or {}

    async def _free_disk(self, plan: MirrorPlan) -> None:
        """Stop an engine that still uses this disk under the mirror's former name."""
        deadline = time.monotonic() + WANTED_FOR_S
        for other, data in await self._io(plan.name, self._same_disk, plan):
            while (view := await super().view(other)) is not None:
                wanted, until = self._wanted.get(other, ("", 0.0))
                is_wanted = wanted == data and time.monotonic() < until
                if self._started_with(other).get("data") != data:
                    break
                if not (view.serves or is_wanted or self._locks[other].locked()):
                    await self.quit(other)
                elif time.monotonic() < deadline:
                    await asyncio.sleep(POLL_S)
                else:
                    raise HostError(f"{plan.data} is still in use by mirror {other}")
            async with self._ending[other]:
                pass  # its engine is gone, but the fingerprint of the disk may still be written

    def _same_disk(self, plan: MirrorPlan) -> list[tuple[str, str]]:
        medium = medium_of(plan.data)
        names = [one.name for one in self._root.iterdir()] if self._root.is_dir() else []
        disks = ((one, self._started_with(one).get("data")) for one in names if one != plan.name)
        return [(one, data) for one, data in disks if medium and data and medium_of(data) == medium]

    async def view(self, name: str) -> EngineView | None:
        side = self._sides.get(name)
        if side is not None and side.binding.held:
            header = Header(name, side.plan.size, side.binding.held)
            scan, details = self._scans.get((side.binding.held, side.plan.size)), {}
            if scan is not None and not scan.is_finished:
                details["problem"] = f"it {scan.progress}"
            view: EngineView | None = EngineView(
                False, 0, "", False, "", header, self._boot, details
            )
        else:
            view = await super().view(name)
        if view is None:
            return None
        if side is None or side is not self._sides.get(name):
            return replace(view, inspected=bool(self._started_with(name).get("shared")))
        if view.header.fresh and side.content is None:
            # The engine has just dropped the lineage. Until the disk is read, it is not blank.
            return replace(view, inspected=False)
        header, content = view.header, side.content or str(view.details.get("content", ""))
        return replace(
            view,
            header=replace(header, discard=True)
            if side.binding.discard and header.fresh
            else header,
            disk=side.plan.data,
            content=content if header.fresh else "",
            file_systems=side.layout,
        )

    async def prepare(self, name: str, named: str) -> str:
        async with self._locks[name]:
            side = self._sides.get(name)
            if side is not None and await self._was_reset(name, side.binding):
                raise HostError(_RESET)
            if side is not None and side.binding.held:
                plan = _bound(side.plan, side.binding)
                if named == side.binding.held:
                    await self._drbd.adopt(plan, named)
                elif named or side.content:
                    raise HostError(
                        f"the data on {plan.data} was not chosen as the source of the first copy"
                    )
                else:  # nothing is copied onto the first primary, so it need not finish its scan
                    await super().ensure(plan)
                self._sides[name] = replace(side, binding=await self._release(name, side.binding))
            return await super().prepare(name, named)

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        side, what = self._sides.get(name), request.get("do")
        if what == "accept":  # the coordinator has checked that a side without a copy may serve
            request = {**request, "first": True}
        if side is None or side.plan.engine != "drbd" or request.get("confirm") != name:
            return await super().ask(name, request)
        async with self._locks[name]:
            view, side = await self.view(name), self._sides.get(name, side)
            if view is not None and not view.serves:
                if what == "accept" and view.header.fresh:
                    return {"generation": view.header.current}
                has_met = view.details.get("connected") or view.details.get("verdict")
                if what == "discard" and (view.header.fresh or not has_met):
                    await self._end(name)
                    await self._io(name, bindings.discard_drbd, side.binding)
                    await self._ensure(side.plan)
                    return {}
            return await super().ask(name, request)

    async def quit(self, name: str) -> None:
        self._wanted.pop(name, None)
        async with self._locks[name]:
            await self._end(name)

    async def _end(self, name: str) -> None:
        async with self._ending[name]:
            view = await super().view(name)
            binding = await self._running(name) if view is not None and not view.over else None
            await super().quit(name)
            self._sides.pop(name, None)
            if binding is not None:
                with suppress(HostError):  # a failed or full disk must not prevent the end
                    await self._io(name, bindings.seal, binding)

    async def _io(self, name: str, call: Callable[[_A], _T], argument: _A) -> _T:
        """Run a blocking disk call in a thread. A disk that hangs occupies at most one thread."""
        try:
            async with awake_timeout(DISK_TIMEOUT_S):
                while (earlier := self._pending.get(name)) is not None and not earlier.done():
                    await asyncio.wait({earlier})
                future = asyncio.get_running_loop().run_in_executor(None, call, argument)
                self._pending[name] = future
                return await asyncio.shield(future)
        except TimeoutError:
            raise HostError(f"the disk of mirror {name} does not answer") from None
        except OSError as error:
            raise HostError(f"{error.filename or 'its disk'}: {error.strerror}") from error


def _checkpoint_queue(name: str) -> str:
    """Checkpoint writes have their own queue, so that a failover does not wait for them."""
    return f"{name} (checkpoint)"


def _would_grow_unchecked(plan: MirrorPlan, view: EngineView) -> bool:
    """Return whether an idle pre-0.3.0 engine would grow without checking for existing data."""
    is_older = bool(view.details.get("room")) and not view.details.get("checks_growth")
    return is_older and not view.serves and view.header.size < plan.size


def _generation(view: EngineView) -> str:
    """Return the generation ID of the local data, or "" while a resync may be overwriting it."""
    header = view.header
    is_target = not header.consistent or (header.fresh and view.details.get("connected"))
    return "" if is_target else header.current


def _after_copy(binding: Binding) -> Binding | None:
    return bindings.refresh(binding, copied=True)


def _bound(plan: MirrorPlan, binding: Binding) -> MirrorPlan:
    history = plan.history and f"{binding.metadata}.history"
    return replace(plan, metadata=binding.metadata, history=history)
