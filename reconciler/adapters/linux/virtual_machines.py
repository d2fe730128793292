"""Talks to the QEMU processes of this server (`ports.virtual_machines.VirtualMachines`).

Each QEMU has a socket for commands, one for events, and one to the agent inside its guest. It
serves one client at a time on each, so calls for the same socket wait for each other.
"""

import asyncio
import itertools
import os
import platform
import pwd
import shutil
import signal
import socket
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, Literal

from reconciler import json_lines, syscalls
from reconciler.adapters.linux.domains import LinuxDomains
from reconciler.adapters.linux.saved_states import LinuxSavedStates
from reconciler.patience import awake_timeout
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError
from reconciler.ports.virtual_machines import (
    AGENT,
    CERTIFICATES,
    CONTROL,
    EVENTS,
    HEARTBEAT,
    NextEvent,
)

CALL_TIMEOUT_S = 3.0
BEGIN_TIMEOUT_S = 30.0
LINE_LIMIT = 1 << 22
HEARTBEAT_BYTES = 4096
LISTEN_EVERY_S = 0.2
CONNECT_EVERY_S = 0.05
UNSENT_BYTES = 256 << 10
COPY = "copy"

PRIORITY = "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+CHACHA20-POLY1305"
"""TLS 1.3, as GnuTLS writes it. With other ciphers it renews the key after some 2^24 records. Older
QEMUs then break the connection, because they send and receive in two threads."""


class LinuxVirtualMachines:
    """Controls this server's QEMU machines, whose sockets are in `<run directory>/machines/<name>`.

    `pki` is the directory of this server's certificates.
    """

    def __init__(self, run_directory: Path, pki: Path | None = None) -> None:
        self._root, self._pki = run_directory / "machines", pki
        self.domains = LinuxDomains(run_directory)
        self.saved_states = LinuxSavedStates(self._migrate)
        self._discarded: dict[str, int] = {}
        self._busy: dict[tuple[str, str], asyncio.Lock] = {}
        self._numbers = itertools.count(os.getpid() << 16)

    def accelerator(self) -> Literal["kvm", "tcg"]:
        # A kernel that is itself a guest may offer a /dev/kvm that boots no ordinary kernel. On x86
        # the module tells whether there is a real one.
        real = platform.machine() not in ("x86_64", "i686") or any(
            Path("/sys/module", name).is_dir() for name in ("kvm_intel", "kvm_amd")
        )
        return "kvm" if real and os.access("/dev/kvm", os.R_OK | os.W_OK) else "tcg"

    async def make_directory(self, name: str, user: str | None) -> str:
        self._discarded.pop(name, None)
        directory = self._root / name
        try:
            self._root.mkdir(parents=True, exist_ok=True, mode=0o711)
            if directory.exists():
                shutil.rmtree(directory)
            directory.mkdir(mode=0o700)
            if user is not None:
                owner = pwd.getpwuid(int(user)) if user.isdigit() else pwd.getpwnam(user)
                os.chown(directory, owner.pw_uid, owner.pw_gid)
        except KeyError as error:
            raise HostError(f"there is no user {user}") from error
        except OSError as error:
            raise HostError(f"{directory} cannot be created: {error.strerror}") from error
        return str(directory)

    async def status(self, name: str) -> str | None:
        try:
            return str((await self.ask(name, "query-status"))["status"])
        except _Gone:
            return None

    async def ask(
        self,
        name: str,
        command: str,
        arguments: Mapping[str, Any] | None = None,
        permit: Permit | None = None,
    ) -> Any:
        request = {"execute": command, "arguments": dict(arguments or {})}
        try:
            async with awake_timeout(CALL_TIMEOUT_S), self._talk(name, CONTROL) as line:
                if permit is not None:
                    permit.check()
                return await line.ask(request)
        except TimeoutError:
            raise HostError(f"QEMU does not answer within {CALL_TIMEOUT_S:g} s") from None

    async def load_certificates(self, name: str, end: Literal["client", "server"]) -> None:
        await self.unload_certificates(name)
        # Keep this outside the machine's own directory, where its user could plant symlinks.
        directory = self._root / f"{name}.tls"
        properties = {
            "dir": f"../{directory.name}",  # its user can't see the directories above
            "endpoint": end,
            "verify-peer": True,
            "priority": PRIORITY,
            # The sanity check requires a key usage that only RSA keys need, and does not verify the
            # peer.
            "sanity-check": False,
        }
        named = {"qom-type": "tls-creds-x509", "id": CERTIFICATES}
        try:
            self._copy_certificates(directory, end, self._root / name)
            await self.ask(name, "object-add", named | properties)
        except OSError as error:
            raise HostError(f"the certificates cannot be read: {error.strerror}") from error
        finally:
            shutil.rmtree(directory, ignore_errors=True)

    def _copy_certificates(self, directory: Path, end: str, machine: Path) -> None:
        """Copy the certificates under the names that QEMU expects, readable only by its user."""
        if self._pki is None:
            raise HostError("there are no certificates to encrypt the migration with")
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(mode=0o700)
        user = machine.stat()
        names = {"ca.crt": "ca-cert", "server.crt": f"{end}-cert", "server.key": f"{end}-key"}
        for source, target in names.items():
            path = directory / f"{target}.pem"
            path.touch(mode=0o600)
            path.write_bytes((self._pki / source).read_bytes())
            os.chown(path, user.st_uid, user.st_gid)
        os.chown(directory, user.st_uid, user.st_gid)

    async def unload_certificates(self, name: str) -> None:
        await self.ask(name, "migrate-set-parameters", {"tls-creds": ""})
        with suppress(HostError):  # it has none
            await self.ask(name, "object-del", {"id": CERTIFICATES})

    async def connect(self, name: str, host: str, port: int) -> str:
        try:
            with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as copy:
                copy.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                copy.setsockopt(socket.IPPROTO_TCP, syscalls.TCP_NOTSENT_LOWAT, UNSENT_BYTES)
                copy.setblocking(False)
                async with awake_timeout(CALL_TIMEOUT_S):
                    await asyncio.get_running_loop().sock_connect(copy, (host, port))
                    async with self._talk(name, CONTROL) as line:
                        line.attach(copy.fileno())
                        await line.ask({"execute": "getfd", "arguments": {"fdname": COPY}})
        except OSError as error:
            why = os.strerror(error.errno) if error.errno else "no answer"
            raise HostError(f"port {port} of {host}: {why}") from error
        return f"fd:{COPY}"

    async def _migrate(self, name: str, command: str, stream: socket.socket) -> None:
        try:
            async with awake_timeout(BEGIN_TIMEOUT_S), self._talk(name, CONTROL) as line:
                line.attach(stream.fileno())
                await line.ask({"execute": "getfd", "arguments": {"fdname": COPY}})
                await line.ask({"execute": command, "arguments": {"uri": f"fd:{COPY}"}})
        except TimeoutError:
            raise HostError(f"QEMU does not answer within {BEGIN_TIMEOUT_S:g} s") from None
        except OSError:
            raise _Gone from None

    def discard(self, name: str, epoch: int, pid: int) -> None:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        self._discarded[name] = epoch

    def is_discarded(self, name: str, epoch: int | None) -> bool:
        return epoch is not None and self._discarded.get(name) == epoch

    async def ping(self, name: str) -> None:
        number = next(self._numbers) & 0x7FFFFFFF
        request = {"execute": "guest-sync", "arguments": {"id": number}}
        async with self._line(name, AGENT) as line:
            await line.send(request)
            # Answers to earlier clients that gave up may come first.
            while (await line.receive()).get("return") != number:
                pass

    async def heartbeat(self, name: str) -> None:
        asked = {"device": HEARTBEAT, "size": HEARTBEAT_BYTES, "format": "base64"}
        while not await self.ask(name, "ringbuf-read", asked):  # noqa: ASYNC110 - without an event
            await asyncio.sleep(LISTEN_EVERY_S)

    @asynccontextmanager
    async def listen(self, name: str) -> AsyncIterator[NextEvent]:
        async with self._talk(name, EVENTS) as line:

            async def next_event() -> Mapping[str, Any]:
                while "event" not in (found := await line.receive()):
                    pass
                return found

            yield next_event

    @asynccontextmanager
    async def _talk(self, name: str, end: str) -> "AsyncIterator[_Line]":
        """Connect to one of QEMU's own sockets, read its greeting, and yield the connection."""
        async with self._line(name, end) as line:
            await line.receive()
            await line.ask({"execute": "qmp_capabilities"})
            yield line

    @asynccontextmanager
    async def _line(self, name: str, end: str) -> "AsyncIterator[_Line]":
        async with self._busy.setdefault((name, end), asyncio.Lock()):
            try:
                with json_lines.short_path(self._root / name / end) as path:
                    connection = await _connect(path)
                reader, writer = await asyncio.open_unix_connection(
                    sock=connection, limit=LINE_LIMIT
                )
            except OSError:
                raise _Gone from None
            try:
                yield _Line(reader, writer, _Gone)
            finally:
                writer.close()


async def _connect(path: str) -> socket.socket:
    """Connect as soon as the socket's backlog has room. Raises `OSError` if nobody listens.

    The backlog of a slow QEMU holds two clients, including clients that have already timed out. A
    third client is temporarily refused. asyncio would report that as a connection that closes at
    once, as if QEMU were not running.
    """
    while True:
        connection = socket.socket(socket.AF_UNIX)
        connection.setblocking(False)
        try:
            connection.connect(path)
        except BlockingIOError:
            connection.close()
            await asyncio.sleep(CONNECT_EVERY_S)
        except OSError:
            connection.close()
            raise
        else:
            return connection


class _Gone(HostError):
    """Raised when no QEMU listens on the socket."""

    def __init__(self) -> None:
        super().__init__("the virtual machine's QEMU process is not running")


class _Line(json_lines.Stream):
    """One connection to QEMU, which carries requests, responses and events."""

    def attach(self, descriptor: int) -> None:
        """Send a file descriptor to QEMU, which uses it for the next request."""
        with self._writer.get_extra_info("socket").dup() as plain:
            socket.send_fds(plain, [b" "], [descriptor])

    async def ask(self, request: Mapping[str, Any]) -> Any:
        """Return the answer to a request. Raises `HostError` if QEMU refuses it."""
        await self.send(request)
        while True:
            answer = await self.receive()
            if "return" in answer:
                return answer["return"]
            if "error" in answer:
                raise HostError(f"QEMU refuses {request['execute']}: {answer['error']['desc']}")
