"""Reads, writes and watches files in threads, so that a slow disk never blocks the agent."""

import asyncio
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from reconciler.adapters.linux.config_files import baselines, reading, saved_copies, writing
from reconciler.config_sync.manifest import (
    Baseline,
    Conflicts,
    RestorePlan,
    RestoreResult,
    Scan,
    Selection,
    is_within,
)
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import HostError

_T = TypeVar("_T")
DISK_S = 60.0
QUIET_MS, LONGEST_BURST_MS, FIRST_WAKE_MS = 50, 500, 250
POLL_S = 2.0


class LinuxConfigFiles:
    """Reads and writes the synchronized configuration files of this server.

    Copies of replaced files are kept in `<state directory>/replaced/<resource>`.
    """

    def __init__(self, state_directory: Path) -> None:
        self._replaced = state_directory / "replaced"
        self._baselines = state_directory / "config-baselines"
        self._threads = ThreadPoolExecutor(4, "config")
        self._writing: dict[str, threading.Lock] = {}

    async def scan(
        self,
        selections: tuple[Selection, ...],
        last: Scan | None = None,
        tracked: frozenset[str] = frozenset(),
    ) -> Scan:
        return await self._in_thread(lambda: reading.scan(selections, last, tracked))

    async def baseline(self, resource: str, selections: tuple[Selection, ...]) -> Baseline:
        return await self._in_thread(lambda: baselines.load(self._baselines / resource, selections))

    async def save_baseline(self, resource: str, baseline: Baseline) -> None:
        lock = self._writing.setdefault(resource, threading.Lock())

        def work() -> None:
            with lock:
                baselines.save(self._baselines / resource, baseline)

        await self._in_thread(work)

    async def baseline_names(self) -> tuple[str, ...]:
        return await self._in_thread(lambda: tuple(baselines.saved_at(self._baselines)))

    async def conflicts(self, resource: str, selections: tuple[Selection, ...]) -> Conflicts:
        copies = self._replaced / resource
        return await self._in_thread(lambda: saved_copies.unresolved(copies, selections))

    async def restore(
        self, resource: str, plan: RestorePlan, contents: Mapping[str, bytes], permit: Permit
    ) -> RestoreResult:
        given_up, lock = threading.Event(), self._writing.setdefault(resource, threading.Lock())
        # A thread cannot be cancelled, but it must not rename anything after its caller has given
        # up.
        awaited = Permit(permit.epoch, lambda: not given_up.is_set() and permit.is_valid())

        def work() -> RestoreResult:
            with lock:
                return writing.restore(plan, contents, self._replaced / resource, awaited)

        try:
            return await self._in_thread(work)
        finally:
            given_up.set()

    def watch(self, scan: Scan, wake: Callable[[], None]) -> Callable[[], None]:
        loop, ended = asyncio.get_running_loop(), threading.Event()

        def tell() -> None:
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(wake)

        arguments = (scan.selections, tuple(scan.directories), tell, ended)
        threading.Thread(target=_watch, args=arguments, name="config watch").start()
        return ended.set

    async def _in_thread(self, work: Callable[[], _T]) -> _T:
        try:
            async with asyncio.timeout(DISK_S):
                return await asyncio.get_running_loop().run_in_executor(self._threads, work)
        except TimeoutError:
            raise HostError(
                f"access to the synchronised files timed out after {DISK_S:g} s"
            ) from None
        except (HostError, PermitExpired):
            raise
        except Exception as error:  # no content of a file may end the agent, or get into its log
            raise HostError(
                f"the synchronised files cannot be read or written: {type(error).__name__}"
            ) from error


def _watch(
    selections: tuple[Selection, ...],
    directories: tuple[str, ...],
    tell: Callable[[], None],
    ended: threading.Event,
) -> None:
    import watchfiles

    def concerns(_: object, path: str) -> bool:
        return any(one.covers(path) or is_within(one.path, (path,)) for one in selections)

    while not ended.is_set():
        batches = watchfiles.watch(
            *directories,
            watch_filter=concerns,
            debounce=LONGEST_BURST_MS,
            step=QUIET_MS,
            stop_event=ended,
            rust_timeout=FIRST_WAKE_MS,
            yield_on_timeout=True,
            recursive=False,
        )
        try:
            for number, changes in enumerate(batches):
                if changes or not number:  # something may have changed before the watch began
                    tell()
                if any(path in directories for _, path in changes):
                    break  # it may be a new directory with the inode of the old one
        except (OSError, RuntimeError):  # a directory is gone, or the kernel has no watches left
            tell()
            ended.wait(POLL_S)
