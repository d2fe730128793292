"""Binds the functions of libvirt's C library that `domains` needs.

Every call blocks until libvirt's daemon has answered, so it must run in a thread. The library is
loaded only at the first connection, because most servers do not have it. Binding it directly is
safe because libvirt never changes its binary interface.
"""

import ctypes
import weakref
from collections.abc import Callable, Mapping
from ctypes import byref, c_char_p, c_int, c_longlong, c_uint, c_ulong, c_ulonglong, c_void_p
from functools import cache
from typing import Any

from reconciler.adapters.linux.bounded_reader import in_own_thread
from reconciler.ports.host import HostError

_NO_DOMAIN = 42
_LIFECYCLE_EVENTS = 0
_START_PAUSED, _START_FORCE_BOOT = 1, 8
_XML_INACTIVE = 2
_LIVE, _PEER_TO_PEER, _TUNNELLED, _PERSIST, _LEAVE_PAUSED = 1, 2, 4, 8, 32
_AUTO_CONVERGE, _TLS = 1 << 13, 1 << 16
_KEEP_ALIVE_S, _KEEP_ALIVE_MISSES = 5, 6

_OnError = ctypes.CFUNCTYPE(None, c_void_p, c_void_p)
_OnEvent = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, c_int, c_int, c_void_p)
_OnClose = ctypes.CFUNCTYPE(None, c_void_p, c_int, c_void_p)
_SILENCE = _OnError(lambda *_: None)


class _JobInfo(ctypes.Structure):
    _fields_ = (
        ("type", c_int),
        ("times", c_ulonglong * 2),
        ("total", c_ulonglong),
        ("processed", c_ulonglong),
        ("remaining", c_ulonglong),
        ("by_memory_and_files", c_ulonglong * 6),
    )


class NoDomain(HostError):
    """Raised when libvirt has no domain with the requested name."""


@cache
def _library() -> ctypes.CDLL:
    try:
        library = ctypes.CDLL("libvirt.so.0")
    except OSError:
        raise HostError("libvirt is not installed: apt-get install libvirt-daemon-system") from None
    for name in ("virConnectOpen", "virDomainLookupByName", "virDomainGetXMLDesc"):
        getattr(library, name).restype = c_void_p
    library.virGetLastErrorMessage.restype = library.virDomainGetName.restype = c_char_p
    library.virInitialize()
    library.virSetErrorFunc(None, _SILENCE)  # or it prints each error among the agent's log
    library.virEventRegisterDefaultImpl()

    def deliver_events() -> None:
        while library.virEventRunDefaultImpl() == 0:
            pass

    in_own_thread(deliver_events, "libvirt events")
    return library


def _call(name: str, *arguments: object) -> Any:
    """Call a function that returns -1 or a null pointer when it fails. Raises `HostError`."""
    library = _library()
    result = getattr(library, name)(*arguments)
    if result not in (None, -1):
        return result
    text = " ".join(library.virGetLastErrorMessage().decode(errors="replace").split())
    kind = NoDomain if library.virGetLastErrorCode() == _NO_DOMAIN else HostError
    raise kind(f"libvirt: {text}")


class Listener:
    """Receives libvirt's events. Keep this object for as long as its connections exist.

    It calls `tell` in libvirt's thread with the name of a domain that has changed, or with None
    when a connection is lost.
    """

    def __init__(self, tell: Callable[[str | None], None]) -> None:
        def on_event(_connection: int, domain: int, *_: object) -> int:
            tell(_library().virDomainGetName(c_void_p(domain)).decode(errors="replace"))
            return 0

        self.on_event, self.on_close = _OnEvent(on_event), _OnClose(lambda *_: tell(None))


class Connection:
    """A connection to libvirt's system daemon. It is closed when no thread uses it any more."""

    def __init__(self, listener: Listener) -> None:
        self._handle = handle = c_void_p(_call("virConnectOpen", b"qemu:///system"))
        self._listener = listener
        weakref.finalize(self, _library().virConnectClose, handle).atexit = False
        # Without this, each call to a daemon that hangs would keep its thread forever.
        _call("virConnectSetKeepAlive", handle, _KEEP_ALIVE_S, _KEEP_ALIVE_MISSES)
        wanted = (None, _LIFECYCLE_EVENTS, listener.on_event, None, None)
        self._events = _call("virConnectDomainEventRegisterAny", handle, *wanted)
        _call("virConnectRegisterCloseCallback", handle, listener.on_close, None, None)

    def is_alive(self) -> bool:
        return bool(_library().virConnectIsAlive(self._handle) == 1)

    def stop_listening(self) -> None:
        _library().virConnectUnregisterCloseCallback(self._handle, self._listener.on_close)
        _library().virConnectDomainEventDeregisterAny(self._handle, self._events)

    def version(self) -> str:
        number = c_ulong()
        _call("virConnectGetLibVersion", self._handle, byref(number))
        return ".".join(str(number.value // unit % 1000) for unit in (1_000_000, 1000, 1))

    def domain(self, name: str) -> "Domain":
        """Look up a domain by name. Raises `NoDomain`."""
        return Domain(c_void_p(_call("virDomainLookupByName", self._handle, name.encode())))


class Domain:
    """A handle to one libvirt domain (virtual machine)."""

    def __init__(self, handle: c_void_p) -> None:
        self._handle = handle
        weakref.finalize(self, _library().virDomainFree, handle).atexit = False

    def state(self) -> tuple[int, int]:
        """Return libvirt's numeric codes for the domain's state and for its reason."""
        state, reason = c_int(), c_int()
        _call("virDomainGetState", self._handle, byref(state), byref(reason), 0)
        return state.value, reason.value

    def is_persistent(self) -> bool:
        return bool(_call("virDomainIsPersistent", self._handle))

    def autostart(self) -> bool:
        answer = c_int()
        _call("virDomainGetAutostart", self._handle, byref(answer))
        return bool(answer.value)

    def xml(self) -> bytes:
        """Return the domain's XML definition for its next start, without passwords."""
        text = c_void_p(_call("virDomainGetXMLDesc", self._handle, _XML_INACTIVE))
        try:
            return ctypes.string_at(text)
        finally:
            _library().free(text)

    def create_paused(self) -> None:
        _call("virDomainCreateWithFlags", self._handle, _START_PAUSED | _START_FORCE_BOOT)

    def resume(self) -> None:
        _call("virDomainResume", self._handle)

    def shut_down(self) -> None:
        _call("virDomainShutdown", self._handle)

    def ping(self) -> None:
        """Check that the guest agent responds, by asking it for the time.

        A raw ping command would make libvirt mark the domain as tainted.
        """
        _call("virDomainGetTime", self._handle, byref(c_longlong()), byref(c_uint()), 0)

    def limit_migration(self, downtime_ms: int, mib_a_second: int) -> None:
        _call("virDomainMigrateSetMaxDowntime", self._handle, c_ulonglong(downtime_ms), 0)
        _call("virDomainMigrateSetMaxSpeed", self._handle, c_ulong(mib_a_second), 0)

    def migrate(self, uri: str, parameters: Mapping[str, str], *, tunnel: bool) -> None:
        """Migrate the running domain to the daemon at `uri`, where it stays paused."""
        flags = _LIVE | _PEER_TO_PEER | _PERSIST | _LEAVE_PAUSED | _AUTO_CONVERGE
        flags |= _TUNNELLED if tunnel else _TLS
        items, count, room = c_void_p(), c_int(), c_int()
        listed = (byref(items), byref(count), byref(room))
        try:
            for name, value in parameters.items():
                _call("virTypedParamsAddString", *listed, name.encode(), value.encode())
            _call("virDomainMigrateToURI3", self._handle, uri.encode(), items, count, flags)
        finally:
            _library().virTypedParamsFree(items, count)

    def percent_copied(self) -> int:
        job = _JobInfo()
        _call("virDomainGetJobInfo", self._handle, byref(job))
        return int(100 - 100 * job.remaining // job.total) if job.total else 0

    def abort_job(self) -> None:
        _call("virDomainAbortJob", self._handle)
