"""Copies the files of one `config-sync` resource between this server and the store."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial

from reconciler.config_sync.archive import TICK_S, ArchiveError, ConfigArchive, Overtaken, Publisher
from reconciler.config_sync.first_start import newer_than_store, suspects
from reconciler.config_sync.manifest import (
    Conflicts,
    Manifest,
    RestorePlan,
    RestoreResult,
    Scan,
    Selection,
    next_manifest,
    skip_emptied,
    skip_paths,
    unpublished,
)
from reconciler.config_sync.merge import half_written, next_baseline, plan_restore
from reconciler.config_sync.predecessors import Sources, find_sources
from reconciler.plugin import Place
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HostError
from reconciler.ports.store import Denied, StoreError
from reconciler.resources._claimed import claim_of, note_problem

FAILURES = (StoreError, ArchiveError, HostError)
RESCAN_S = 60.0
"""Interval between full scans for changed files.

The kernel does not report writes through a hard link in another directory, or writes by another
machine.
"""
FIRST_RETRY_S, MAX_RETRY_S = 0.05, 2.0
REPORTED_AFTER_S = 1.0
"""Seconds for which a problem with a file must last before it is reported.

An editor that saves a file may leave it missing or open for a moment.
"""
BYTES_PER_S, BURST_BYTES, VERSION_BYTES = 32 << 10, 8 << 20, 32 << 10
"""Limits on the rate of writes to the store.

The store keeps old revisions, so a constantly changing file could fill it.
"""


def archive_of(place: Place) -> ConfigArchive:
    if place.archive is None:
        raise HostError("the files cannot be synchronised without a store")
    return place.archive(place.name)


def explained(error: Exception) -> str:
    if isinstance(error, Denied):
        return "the store does not let this server publish files; next: clusterctl config allow"
    return f"the store does not answer: {error}" if isinstance(error, StoreError) else str(error)


def first_of(items: Sequence[str]) -> str:
    return "".join(items[:1]) + (f" (+{len(items) - 1} more)" if items[1:] else "")


def paths_in(*manifests: Manifest) -> frozenset[str]:
    return frozenset(entry.path for manifest in manifests for entry in manifest.entries)


def conflict_warnings(conflicts: Conflicts) -> list[str]:
    return [
        f"the local version of {first_of(paths)} was replaced; a copy is saved in "
        f"{directory}, which you can remove when it is not needed"
        for directory, paths in conflicts.paths.items()
    ]


async def update_baseline(
    place: Place, scan: Scan, archive: ConfigArchive, *, is_owner: bool
) -> None:
    """Save the state of the synchronised files (the baseline), to detect later local changes.

    A failure to save it is tolerated, because a full disk must not prevent a start. Without a
    baseline, local changes are treated as conflicts.
    """
    files, version = place.host.config_files, await archive.newest()
    number = max((one.number for one in archive.head.versions), default=0)
    with suppress(HostError):
        old = await files.baseline(place.name, scan.selections)
        if (new := next_baseline(scan, version, number, old, is_owner=is_owner)) != old:
            await files.save_baseline(place.name, new)


async def record_clean_stop(place: Place, selections: tuple[Selection, ...]) -> None:
    files = place.host.config_files
    with suppress(HostError):
        if (baseline := await files.baseline(place.name, selections)).in_use:
            await files.save_baseline(place.name, baseline.model_copy(update={"in_use": False}))


class Synchroniser:
    """Synchronises files on the owner during one epoch. Its methods raise one of `FAILURES`.

    `restored` lists the problems of the last restore that an operator must resolve. The list is
    also saved on this server, in the resource's claim. A restarted agent therefore does not publish
    outdated keys from a file that could not be restored.
    """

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
        self._inherited: frozenset[str] = frozenset()
        self._paid_until = self._source_published_at = float("-inf")
        claim = claim_of(place)
        held = claim.held if claim and claim.epoch == epoch else ""
        self.restored = RestoreResult.model_validate_json(held or "{}")

    async def restore(self, permit: Permit, *, only_refused: bool = False) -> None:
        """Update the local files to the newest version in the store.

        Raises one of `FAILURES`, or `PermitExpired`.
        """
        archive, name, events = self._archive, self._place.name, self._place.events
        await archive.refresh()
        is_chosen, servers = archive.head.pending, {self._place.server, *self._place.servers()}
        sources = await find_sources(
            archive, self._selections, await self._files.baseline_names(), servers
        )
        plan, source = await self._plan(sources, only_refused=only_refused), sources.archives[-1]
        self._source_published_at = source.published_at
        if source is not archive:
            self._inherited = paths_in(await sources.newest())
        result = RestoreResult()
        if plan.write or plan.remove:
            contents = await sources.contents(entry.digest for entry in plan.write)
            result = await self._files.restore(name, plan, contents, permit)
        if changes := sum(one.path not in result.refused for one in (*plan.write, *plan.remove)):
            number = source.head.versions[-1].number
            events.emit("config_restored", resource=name, version=number, changes=changes)
        if result.copies:
            events.emit("config_replaced", resource=name, directory=result.copies)
        if result.conflicts:
            events.emit("config_conflict", resource=name, path=first_of(result.conflicts))
        if kept := [path for path in plan.kept if path not in result.refused]:
            events.emit("config_kept", resource=name, path=first_of(kept))
        self._remember(result)
        if is_chosen:
            await archive.confirm(self._who)

    async def _plan(self, sources: Sources, *, only_refused: bool) -> RestorePlan:
        head, selections, version = self._archive.head, self._selections, await sources.newest()
        baseline = await self._files.baseline(self._place.name, selections)
        if only_refused and not head.pending:
            selections = tuple(one for one in selections if one.path in self.restored.refused)
            baseline = baseline.model_copy(update={"in_use": False})  # running, not crashed
        scan = await self._files.scan(selections, None, paths_in(version, baseline))
        known, oldest = await sources.stored(), head.versions[0].number if head.versions else 0
        found = suspects(scan, version, known, baseline)
        suspected = newer_than_store(found, await sources.history()) if found else frozenset()
        planned = partial(plan_restore, scan, version, known, oldest=oldest, suspected=suspected)
        plan = planned(None if head.pending else baseline)
        stored = await sources.contents(e.digest for e in version.entries if e.path in plan.kept)
        if stored and (damaged := half_written(scan, version, stored)):
            return planned(baseline, damaged=damaged)
        return plan

    def _remember(self, result: RestoreResult) -> None:
        self.restored = RestoreResult(refused=result.refused)
        claim, held = claim_of(self._place), self.restored.model_dump_json()
        if claim and claim.epoch == self._who.epoch and claim.held != held:
            self._place.host.claims.put(self._place.name, replace(claim, held=held))

    async def publish(self) -> str:
        """Save the changed files in the store.

        Return a description of the changes that could not be saved, or "" if there are none.
        """
        await self._archive.refresh()
        if self._archive.head.pending:
            return ""
        return first_of(await self._publish(await self._scan()))

    async def _scan(self) -> Scan:
        tracked = paths_in(await self._archive.newest()) | self._inherited
        self._last = await self._files.scan(self._selections, self._last, tracked)
        return self._last

    async def follow(self, permit: Permit) -> None:
        """Save each file change in the store, and carry out restores that an operator requests.

        Never returns.
        """
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._follow_store())
                tasks.create_task(self._follow_files(permit))
        except Exception:  # whatever it is, people must hear that publishing has ended
            self._report("file changes are no longer saved in the store: restart the agent")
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
            pause = min(pause * 2, MAX_RETRY_S) if problem else FIRST_RETRY_S / 2
            with suppress(TimeoutError):
                async with asyncio.timeout(pause if again or is_young else RESCAN_S):
                    await self._wake.wait()
            owed = self._paid_until - clock.now() - BURST_BYTES / BYTES_PER_S
            if owed > MAX_RETRY_S:
                self._report(
                    "the files change so much that saving them in the store is rate-limited"
                )
            await clock.sleep(max(owed, 0.0))

    async def _step(self, permit: Permit) -> tuple[str, bool]:
        """Synchronise the files once.

        Return a description of the changes that were not saved in the store, and whether a retry
        may succeed without anybody's help.
        """
        try:
            await self._archive.refresh()
            if self._archive.head.pending or self.restored.refused:
                await self.restore(permit, only_refused=True)
            scan = await self._scan()
            if scan.directories != self._watched:
                self._end_watch()
                self._end_watch = self._files.watch(scan, self._wake.set)
                self._watched = scan.directories
            problems = await self._publish(scan)
            conflicts = await self._files.conflicts(self._place.name, self._selections)
            problems += conflict_warnings(conflicts)
            return first_of(problems), scan.is_unfinished
        except (*FAILURES, PermitExpired) as error:
            return explained(error), True

    async def _publish(self, scan: Scan) -> list[str]:
        archive, place = self._archive, self._place
        previous = await archive.newest()
        scan = skip_paths(skip_emptied(scan, previous), self.restored.refused)
        new = next_manifest(scan, previous)
        is_behind = archive.published_at < self._source_published_at
        if is_behind or (new.entries, new.selections) != (previous.entries, previous.selections):
            # Record what was restored, even if publishing fails.
            await update_baseline(place, scan, archive, is_owner=True)
            wall = max(place.clock.wall(), self._source_published_at + TICK_S)
            made = await archive.publish(self._who, new, scan.contents, wall, self._keep)
            cost = (made.added_bytes + VERSION_BYTES) / BYTES_PER_S
            self._paid_until = max(self._paid_until, place.clock.now()) + cost
            place.events.emit(
                "config_published", resource=place.name, version=made.number, changes=made.changes
            )
        await update_baseline(place, scan, archive, is_owner=True)
        with suppress(Overtaken):
            await archive.sweep()
        return unpublished(scan)

    def _report(self, problem: str) -> None:
        place = self._place
        with suppress(HostError):  # a full /run must not end the publishing
            if note_problem(place, problem):
                place.events.emit("config_not_published", resource=place.name, reason=problem)
