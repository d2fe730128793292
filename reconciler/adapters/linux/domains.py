"""Runs virtual machines through libvirt's system daemon (`ports.domains.Domains`).

A virtual machine keeps running if that daemon exits, so this module can find and kill its QEMU
process without the daemon.

A daemon that hangs may carry out a request much later. So a machine is created paused, and resumed
in a second step. A late start then runs no guest, and a late resume fails because QEMU has been
killed.
"""

import asyncio
import hashlib
import os
import signal
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import TypeVar

from reconciler import syscalls
from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.bounded_reader import in_own_thread
from reconciler.adapters.linux.holders import settle
from reconciler.adapters.linux.libvirt_api import Connection, Domain, Listener, NoDomain
from reconciler.patience import awake_timeout
from reconciler.ports.domains import Definition, DomainClaim, DomainState, DomainView, Route
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError

T = TypeVar("T")

CALL_TIMEOUT_S = 4.0
KILL_TIMEOUT_S = 10.0
TELL_EVERY_S = 1.0
RETRY_S = 0.05
UNLIMITED_MIB = 1 << 30
RUNNING = Path("/run/libvirt/qemu")
DEFINED = Path("/etc/libvirt/qemu")
SILENT = f"libvirt does not answer within {CALL_TIMEOUT_S:g} s"

# virDomainState, and the reasons of some states
_RUNNING, _BLOCKED, _PAUSED, _OFF, _CRASHED, _SUSPENDED = 1, 2, 3, 5, 6, 7
_ARRIVED = (_RUNNING, 2)
_JOBS = {"migration": 2, "save": 3, "dump": 4, "shutdown": 8, "snapshot": 9, "start": 11}
_BY_REASON = {
    **{(_PAUSED, reason): DomainState.BUSY for reason in _JOBS.values()},
    (_PAUSED, 5): DomainState.IO_ERROR,
    (_PAUSED, 10): DomainState.CRASHED,
    (_PAUSED, 12): DomainState.BUSY,  # it serves the rest of its memory to another server
    (_OFF, 3): DomainState.CRASHED,
    (_OFF, 4): DomainState.MOVED,
    (_OFF, 6): DomainState.CRASHED,
}
_BY_STATE = {
    _RUNNING: DomainState.RUNNING,
    _BLOCKED: DomainState.RUNNING,
    _PAUSED: DomainState.PAUSED,
    _OFF: DomainState.OFF,
    _CRASHED: DomainState.CRASHED,
    _SUSPENDED: DomainState.ASLEEP,
}


class LinuxDomains:
    """Controls this server's libvirt domains. Claims are files in `<run directory>/domains`."""

    def __init__(self, run_directory: Path, pid_files: Path = RUNNING) -> None:
        self._directory, self._pid_files = run_directory / "domains", pid_files
        self._connection: Connection | None = None
        self._connecting = threading.Lock()
        self._listener = Listener(self._wake)
        self._waiters: dict[asyncio.Future[None], str] = {}

    # -- without the daemon --------------------------------------------------------------------

    def claims(self) -> Mapping[str, DomainClaim]:
        found = {}
        for path in json_files(self._directory):
            known = read_json(path) or {}
            try:
                found[path.stem] = DomainClaim(known["domain"], known["epoch"], known["started"])
            except KeyError:
                raise HostError(f"{path} does not name the libvirt domain of {path.stem}") from None
        return found

    def claim(self, resource: str, claim: DomainClaim) -> None:
        try:
            write_json(self._directory / f"{resource}.json", asdict(claim))
        except OSError as error:
            raise HostError(f"{self._directory} cannot be written: {error.strerror}") from error

    def disclaim(self, resource: str) -> None:
        try:
            (self._directory / f"{resource}.json").unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"{self._directory} cannot be written: {error.strerror}") from error

    def pid(self, domain: str) -> int | None:
        try:
            pid = int((self._pid_files / f"{domain}.pid").read_text())
            return pid if _is_qemu_of(domain, Path(f"/proc/{pid}")) else None
        except (FileNotFoundError, ProcessLookupError, ValueError):
            return None
        except OSError as error:
            raise HostError(f"cannot determine whether domain {domain} runs: {error}") from error

    @contextmanager
    def _process(self, domain: str, ended: asyncio.Future[None]) -> Iterator[int | None]:
        """Yield a descriptor of the domain's QEMU process, or None if there is no such process.

        The future `ended` is resolved when the process exits.
        """
        loop, pid, process = asyncio.get_running_loop(), self.pid(domain), None
        with suppress(ProcessLookupError):
            process = syscalls.pidfd_open(pid) if pid is not None else None
        if process is None:
            yield None
            return
        loop.add_reader(process, settle, ended)
        try:
            yield process
        finally:
            loop.remove_reader(process)
            os.close(process)

    async def end(self, domain: str, grace_s: float) -> None:
        ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        steps = [(signal.SIGTERM, grace_s)] if grace_s else []
        with self._process(domain, ended) as process:
            if process is None:
                return
            for number, limit in (*steps, (signal.SIGKILL, KILL_TIMEOUT_S)):
                with suppress(ProcessLookupError):
                    syscalls.pidfd_send_signal(process, number)
                await asyncio.wait([ended], timeout=limit)
        if not ended.done():
            raise HostError(f"the QEMU process of domain {domain} did not exit after SIGKILL")

    async def changed(self, domain: str) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters[waiter] = domain
        try:
            with self._process(domain, waiter):
                await waiter
        finally:
            del self._waiters[waiter]

    def _wake(self, domain: str | None) -> None:
        """Wake the tasks that wait for this domain or for any domain. Runs in libvirt's thread."""
        for waiter, wanted in self._waiters.copy().items():
            if domain in (None, wanted):
                waiter.get_loop().call_soon_threadsafe(settle, waiter)

    # -- through the daemon --------------------------------------------------------------------

    def _connect(self) -> Connection:
        """Return the connection to libvirt, reconnecting after its restart. Runs in a thread."""
        if not self._connecting.acquire(timeout=CALL_TIMEOUT_S):
            raise HostError(SILENT)
        try:
            if self._connection is not None and not self._connection.is_alive():
                self._connection.stop_listening()
                self._connection = None
            if self._connection is None:
                self._connection = Connection(self._listener)
            return self._connection
        finally:
            self._connecting.release()

    async def _find(self, domain: str) -> Domain:
        return await _ask(lambda: self._connect().domain(domain))

    async def look(self, domain: str) -> DomainView:
        try:
            found = await _ask(lambda: self._connect().domain(domain).state())
        except NoDomain:
            return DomainView(DomainState.UNDEFINED)
        state = _BY_REASON.get(found) or _BY_STATE.get(found[0], DomainState.BUSY)
        return DomainView(state, arrived=found == _ARRIVED)

    async def definition(self, domain: str) -> Definition | None:
        def read() -> Definition | None:
            connection = self._connect()
            found = connection.domain(domain)
            if not found.is_persistent():
                return None
            return read_definition(found.xml(), connection.version(), autostart=found.autostart())

        try:
            return await _ask(read)
        except NoDomain:
            return None

    async def create(self, domain: str, permit: Permit) -> None:
        found = await self._find(domain)
        while (await _ask(found.state))[0] != _OFF:  # noqa: ASYNC110 - it clears up after a QEMU
            await asyncio.sleep(RETRY_S)
        permit.check()
        await _in_thread(found.create_paused)

    async def resume(self, domain: str, permit: Permit) -> None:
        found = await self._find(domain)
        permit.check()
        await _in_thread(found.resume)

    async def shut_down(self, domain: str) -> None:
        await _ask((await self._find(domain)).shut_down)

    async def ping(self, domain: str) -> None:
        await _in_thread((await self._find(domain)).ping)

    async def migrate(self, domain: str, route: Route, tell: Callable[[int], None]) -> None:
        found = await self._find(domain)
        speed = max(1, route.bandwidth >> 20) if route.bandwidth else UNLIMITED_MIB
        await _ask(lambda: found.limit_migration(round(route.downtime_s * 1000), speed))
        direct = {}
        if route.receiver:
            direct = {"migrate_uri": f"tcp://{route.receiver}", "tls.destination": route.server}
            direct["listen_address"] = route.receiver.rpartition(":")[0].strip("[]")
        telling = asyncio.create_task(_tell_progress(found, tell))
        try:
            await _in_thread(lambda: found.migrate(route.uri, direct, tunnel=not direct))
        except asyncio.CancelledError:
            with suppress(HostError):  # it has just ended
                await _ask(found.abort_job)
            raise
        finally:
            telling.cancel()


async def _tell_progress(domain: Domain, tell: Callable[[int], None]) -> None:
    while True:
        await asyncio.sleep(TELL_EVERY_S)
        with suppress(HostError):
            tell(await _ask(domain.percent_copied))


def _is_qemu_of(domain: str, process: Path) -> bool:
    """Return whether the process is the domain's QEMU.

    The PID file is not enough, because it may be stale while libvirt's daemon is down.
    """
    words = (process / "cmdline").read_bytes().split(b"\0")
    if any(words):
        return any(word.split(b",")[0] == f"guest={domain}".encode() for word in words)
    # A process that ends has no arguments any more, while one of its threads may still write.
    is_qemu = (process / "comm").read_bytes().startswith((b"qemu", b"kvm"))
    return is_qemu and len(list((process / "task").iterdir())) > 1


def read_definition(xml: bytes, version: str, *, autostart: bool) -> Definition:
    """Parse a domain's XML, and return what it requires of a server with this libvirt version."""
    from xml.etree.ElementTree import fromstring

    root = fromstring(xml)  # noqa: S314 - the daemon wrote it
    name = root.findtext("name")
    sources = (each for each in root.iterfind("devices/disk/source") if _is_needed(each.attrib))
    images = [each.get("file") or each.get("dev") for each in sources]
    images += [root.findtext(f"os/{part}") for part in ("kernel", "initrd", "loader")]
    bridges = (each.get("bridge") for each in root.iterfind("devices/interface/source"))
    paths = (DEFINED / f"{name}.xml", DEFINED / f"autostart/{name}.xml", RUNNING / f"{name}.pid")
    return Definition(
        autostart=autostart,
        program=root.findtext("devices/emulator", ""),
        needs_kvm=root.get("type") == "kvm",
        images=tuple(filter(None, images)),
        bridges=tuple(filter(None, bridges)),
        facts=(("libvirt", version), (f"domain {name}", hashlib.sha256(xml).hexdigest()[:12])),
        paths=tuple(map(str, paths)),
    )


def _is_needed(source: Mapping[str, str]) -> bool:
    return source.get("startupPolicy") != "optional"


async def _ask(call: Callable[[], T]) -> T:
    """Make a libvirt call that is expected to finish quickly, and return its result."""
    try:
        async with awake_timeout(CALL_TIMEOUT_S):
            return await _in_thread(call)
    except TimeoutError:
        raise HostError(SILENT) from None


def _in_thread(call: Callable[[], T]) -> "asyncio.Future[T]":
    return asyncio.wrap_future(in_own_thread(call, "libvirt call"))
