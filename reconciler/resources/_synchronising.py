"""Moves the files of one `config-sync` resource between this server and the store."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import suppress

from reconciler.config_sync.archive import ArchiveError, ConfigArchive, Overtaken, Publisher
from reconciler.config_sync.manifest import (
    Scan,
    Selection,
    next_manifest,
    plan_restore,
    skip_emptied,
)
from reconciler.plugin import Place
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HostError
from reconciler.ports.store import Denied, StoreError
from reconciler.resources._claimed import note_problem

FAILURES = (StoreError, ArchiveError, HostError)
RESCAN_S = 60.0
"""The kernel reports no write through a hard link elsewhere, or by another machine."""
FIRST_RETRY_S, LONGEST_RETRY_S = 0.05, 2.0
REPORTED_AFTER_S = 1.0
"""An editor that saves a file may leave it missing or open for a moment."""
BYTES_PER_S, BURST_BYTES, VERSION_BYTES = 32 << 10, 8 << 20, 32 << 10
"""The store keeps every write for a while, so a file that changes without end must not fill it."""


def archive_of(place: Place) -> ConfigArchive:
    if place.archive is None:
        raise HostError("there is no store for the files")
    return place.archive(place.name)


def explained(error: Exception) -> str:
    if isinstance(error, Denied):
        return "the store does not let this server publish files; next: clusterctl config allow"
    return f"the store does not answer: {error}" if isinstance(error, StoreError) else str(error)


class Synchroniser:
    """The owner's side at one epoch. Its methods raise one of `FAILURES`."""

    def __init__(
        self, place: Place, selections: tuple[Selection, ...], keep: int, epoch: int
    ) -> None:
        self._place, self._selections, self._keep = place, selections, keep
        self._archive, self._files = archive_of(place), place.host.config_files
        self._who = Publisher(place.server, place.group, epoch)
        self._wake = asyncio.Event()
        self._watched: Mapping[str, int] | None = None
        self._end_watch: Callable[[], None] = lambda: None
        self._last: Scan | None = None
        self._paid_until = float("-inf")

    async def restore(self, permit: Permit) -> None:
        """Make the files those of the newest version. Raises `PermitExpired`, too."""
        archive, name = self._archive, self._place.name
        await archive.refresh()
        scan = await self._files.scan(self._selections)
        plan = plan_restore(scan, await archive.newest(), await archive.stored())
        if plan.write or plan.remove:
            contents = await archive.contents(entry.digest for entry in plan.write)
            saved = await self._files.restore(name, plan, contents, permit)
            events, number = self._place.events, archive.head.versions[-1].number
            changes = len(plan.write) + len(plan.remove)
            events.emit("config_restored", resource=name, version=number, changes=changes)
            if saved:
                events.emit("config_replaced", resource=name, directory=saved)
        if archive.head.pending:
            await archive.confirm(self._who)

    async def publish(self) -> str:
        """Publish what has changed. Return what had to be left out, or ""."""
        scan = await self._files.scan(self._selections)
        await self._archive.refresh()
        return "" if self._archive.head.pending else await self._publish(scan)

    async def follow(self, permit: Permit) -> None:
        """Publish each change, and carry out each restore that a person asks for. Never returns."""
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._follow_store())
                tasks.create_task(self._follow_files(permit))
        except Exception:  # whatever it is, people must hear that publishing has ended
            self._report("changes are not published any more: restart the agent")
            raise
        finally:
            self._end_watch()

    async def _follow_store(self) -> None:
        batches = self._archive.changes()
        try:
            async for batch in batches:
                own = self._archive.head.to_bytes()
                if any(item is None or item.value != own for _, item in batch.changes):
                    self._wake.set()
        finally:
            if isinstance(batches, AsyncGenerator):
                await batches.aclose()

    async def _follow_files(self, permit: Permit) -> None:
        clock, failing_since, pause = self._place.clock, None, FIRST_RETRY_S
        while True:
            self._wake.clear()
            problem, again = await self._step(permit)
            failing_since = (failing_since or clock.now()) if problem else None
            is_young = failing_since is not None and clock.now() - failing_since < REPORTED_AFTER_S
            if not is_young:
                self._report(problem)
            pause = min(pause * 2, LONGEST_RETRY_S) if problem else FIRST_RETRY_S / 2
            with suppress(TimeoutError):
                async with asyncio.timeout(pause if again or is_young else RESCAN_S):
                    await self._wake.wait()
            owed = self._paid_until - clock.now() - BURST_BYTES / BYTES_PER_S
            if owed > LONGEST_RETRY_S:
                self._report("the files change so much that publishing is slowed down")
            await clock.sleep(max(owed, 0.0))

    async def _step(self, permit: Permit) -> tuple[str, bool]:
        """Return what is not in the store, and whether it may pass without a change of a file."""
        try:
            await self._archive.refresh()
            if self._archive.head.pending:
                await self.restore(permit)
            scan = self._last = await self._files.scan(self._selections, self._last)
            if scan.directories != self._watched:
                self._end_watch()
                self._end_watch = self._files.watch(scan, self._wake.set)
                self._watched = scan.directories
            return await self._publish(scan), scan.is_unfinished
        except (*FAILURES, PermitExpired) as error:
            return explained(error), True

    async def _publish(self, scan: Scan) -> str:
        archive, place = self._archive, self._place
        previous = await archive.newest()
        scan = skip_emptied(scan, previous)
        new = next_manifest(scan, previous)
        if (new.entries, new.selections) != (previous.entries, previous.selections):
            made = await archive.publish(
                self._who, new, scan.contents, place.clock.wall(), self._keep
            )
            cost = (made.added_bytes + VERSION_BYTES) / BYTES_PER_S
            self._paid_until = max(self._paid_until, place.clock.now()) + cost
            place.events.emit(
                "config_published", resource=place.name, version=made.number, changes=made.changes
            )
        with suppress(Overtaken):
            await archive.sweep()
        if not scan.skipped:
            return ""
        (path, reason), *others = sorted(scan.skipped.items())
        return f"{path} is not published: {reason}" + (f" (+{len(others)} more)" if others else "")

    def _report(self, problem: str) -> None:
        place = self._place
        with suppress(HostError):  # a full /run must not end the publishing
            if note_problem(place, problem):
                place.events.emit("config_not_published", resource=place.name, reason=problem)
