"""The hardware watchdog, which resets the machine if it is not fed. `process` feeds it.

The agent opens the device and passes the descriptor to the heartbeat daemon. So the device stays
open, but is no longer fed, if the daemon dies.

There are two kinds of device. The first is a character device with the kernel's ioctls. The second
is a Unix stream socket to a program that acts as a watchdog, such as a multiplexer or the lab's
substitute. That program reads three commands, one per line: `timeout SECONDS` arms it, `feed` feeds
it, and only `stop` disarms it.

An open device is never left armed and unfed. If a driver refuses a timeout as too short, the
shortest accepted timeout or the driver's own timeout is used instead. The timeout in effect is
reported.
"""

import errno
import fcntl
import math
import os
import stat
import struct
from contextlib import suppress
from typing import Any, Protocol

from reconciler.pulse.canary import Canary

_GET_SUPPORT = 0x80285700
_SET_TIMEOUT = 0xC0045706
_GET_TIMEOUT = 0x80045707
_SET_OPTIONS = 0x80045704
_DISABLE = 1
_INFO = struct.Struct("II32s")  # struct watchdog_info: options, firmware, identity
TWO_TURNS = frozenset({"iTCO_wdt"})
"""Drivers whose hardware may count down twice before it resets.

For iTCO_wdt this is so if TCO SMIs are off, which no program can find out.
"""
_LONGER_BY = 16  # seconds above the wanted timeout to try before the driver's own is used
_FEEDS_PER_TIMEOUT = 5
_MAX_FEED_INTERVAL_S = 0.5  # time since the last feeding shortens the stall that can be survived


def feed_pause_s(timeout: float) -> float:
    """Return the interval at which to feed a watchdog that has this timeout."""
    return min(timeout / _FEEDS_PER_TIMEOUT, _MAX_FEED_INTERVAL_S)


class WatchdogDevice(Protocol):
    """The interface of a watchdog device.

    No method blocks. Each raises `OSError` if the device refuses the request. `turns` is the number
    of timeouts that must expire before the device resets the machine.
    """

    turns: int

    def set_timeout(self, seconds: int, *, may_feed: bool) -> int:
        """Set the timeout, and return the seconds within which the unfed watchdog certainly resets.

        If the device has this timeout already, it is not fed, so a restart of the heartbeat daemon
        does not postpone a reset. If setting the timeout would feed the device, the timeout is
        changed only if `may_feed` is set.
        """
        ...

    def feed(self) -> None: ...

    def disarm(self) -> None: ...


class KernelWatchdog:
    """A kernel watchdog device such as `/dev/watchdog`. Opening the device has armed it."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self.turns = 2 if self._identity() in TWO_TURNS else 1

    def set_timeout(self, seconds: int, *, may_feed: bool) -> int:
        wanted = max(seconds // self.turns, 1)
        known = self._ask(_GET_TIMEOUT, 0)
        if known != wanted and may_feed:  # setting the timeout also feeds the device
            known = self._shortest(wanted, known)
        return known * self.turns

    def _shortest(self, wanted: int, known: int) -> int:
        """Set the timeout `wanted`, or else the next longer timeout that the driver accepts.

        The timeout is never set to more than both `wanted` and `known`, because other servers may
        rely on that limit.
        """
        for seconds in (wanted, *range(wanted + 1, min(known, wanted + _LONGER_BY + 1))):
            try:
                found = self._ask(_SET_TIMEOUT, seconds)
            except OSError as error:
                if error.errno == errno.EINVAL:
                    continue
                break  # the driver only has its own timeout
            return found if found <= max(wanted, known) else self._ask(_SET_TIMEOUT, known)
        return known

    def _ask(self, request: int, value: int) -> int:
        answer = fcntl.ioctl(self._descriptor, request, struct.pack("i", value))
        return int(struct.unpack("i", answer)[0])

    def _identity(self) -> str:
        """Return the driver's name, or "" if it has none."""
        try:
            answer = fcntl.ioctl(self._descriptor, _GET_SUPPORT, bytes(_INFO.size))
        except OSError:
            return ""
        identity: bytes = _INFO.unpack(answer)[2]
        return identity.partition(b"\0")[0].decode(errors="replace")

    def feed(self) -> None:
        # Every driver accepts a write, but not every one has WDIOC_KEEPALIVE.
        os.write(self._descriptor, b"\0")

    def disarm(self) -> None:
        # Closing is not enough, because supervisor and agent hold the same open file. With
        # `nowayout` the kernel refuses, and resets the machine unless somebody continues to feed
        # the device.
        fcntl.ioctl(self._descriptor, _SET_OPTIONS, struct.pack("i", _DISABLE))
        os.write(self._descriptor, b"V")


class SocketWatchdog:
    """A program behind a Unix socket that acts as a watchdog device."""

    turns = 1

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        os.set_blocking(descriptor, False)

    def set_timeout(self, seconds: int, *, may_feed: bool) -> int:
        del may_feed  # feeding is a separate message here
        os.write(self._descriptor, b"timeout %d\n" % seconds)
        return seconds

    def feed(self) -> None:
        os.write(self._descriptor, b"feed\n")

    def disarm(self) -> None:
        os.write(self._descriptor, b"stop\n")


def device(descriptor: int) -> WatchdogDevice:
    """Return the watchdog behind a descriptor. Raises `ValueError` for another kind of file."""
    mode = os.fstat(descriptor).st_mode
    if stat.S_ISCHR(mode):
        return KernelWatchdog(descriptor)
    if stat.S_ISSOCK(mode):
        return SocketWatchdog(descriptor)
    raise ValueError("the watchdog is neither a character device nor a socket")


class Watchdog:
    """The watchdog that this heartbeat daemon feeds, if any.

    `timeout` is the number of seconds after the last feeding by which the machine is reset. It is 0
    if no watchdog is armed that other servers may rely on. If `stall` is set, the device is fed
    only if a normal-priority process has run within that many seconds.
    """

    def __init__(self) -> None:
        self._descriptor: int | None = None
        self._device: WatchdogDevice | None = None
        self._fed_at = float("-inf")
        self._canary = Canary()
        self._told = 0  # last timeout requested from a kernel device, which may use another one
        self.timeout = 0
        self.error = ""

    @property
    def descriptor(self) -> int | None:
        """The watchdog's file descriptor, to pass to an agent that no longer has it.

        This object still owns the descriptor.
        """
        return self._descriptor

    @property
    def is_held(self) -> bool:
        """Whether this daemon has an open watchdog device to feed."""
        return self._device is not None

    def take(
        self,
        descriptor: int,
        seconds: float,
        now: float = 0.0,
        stall: float = 0.0,
        *,
        may_feed: bool = True,
    ) -> bool:
        """Arm the watchdog device, and feed it from now on. This object owns the descriptor.

        Without `may_feed`, nothing is done that feeds the device. Return False if the timeout has
        to be set again later. Raises `OSError` or `ValueError`. In that case the previous device
        stays in use, and a device that is new is disarmed.
        """
        wanted = math.ceil(seconds)
        try:
            made = device(descriptor)
            told = isinstance(made, KernelWatchdog) and self._told == wanted
            timeout = self.timeout if told else self._set(made, wanted, may_feed=may_feed)
        except (OSError, ValueError):
            os.close(descriptor)
            raise
        if self._descriptor is not None:
            # This is the same open file, or a socket that may be closed without effect.
            os.close(self._descriptor)
        self._descriptor, self._device = descriptor, made
        self.timeout, self.error, self._fed_at = timeout, "", float("-inf")
        self._canary.watch(stall, now)
        settled = may_feed or told or timeout == wanted
        self._told = wanted if settled else 0
        return settled

    def _set(self, made: WatchdogDevice, wanted: int, *, may_feed: bool) -> int:
        """Set the timeout, and return the one in force. Raises `OSError`.

        Return 0 if the device reports no timeout and cannot be disarmed. Such a device is fed, but
        fencing must not rely on it.
        """
        try:
            return made.set_timeout(wanted, may_feed=may_feed)
        except OSError:
            if self._device is not None:
                raise
            try:
                made.disarm()
            except OSError:
                return 0
            raise

    def feed(self, now: float) -> None:
        """Feed the watchdog if that is due, unless normal-priority processes get no CPU time.

        Call this at each tick, except while a workload runs that should have been killed. This
        never raises.
        """
        if self._canary.start():
            self._canary.hear(now)
        if self._canary.is_stalled(now):
            return
        if self._device is None:
            return
        if now - self._fed_at < feed_pause_s(self.timeout / self._device.turns):
            return
        try:
            self._device.feed()
        except OSError as error:
            self.error = error.strerror or type(error).__name__
            return
        self._fed_at, self.error = now, ""

    def disarm(self) -> str:
        """Disarm the device with the magic close, for a graceful end.

        Return "" on success, or the reason if the device refuses.
        """
        if self._device is None or self._descriptor is None:
            return ""
        try:
            self._device.disarm()
        except OSError as error:
            return error.strerror or type(error).__name__
        with suppress(OSError):
            os.close(self._descriptor)
        self._descriptor, self._device, self.timeout, self._told = None, None, 0, 0
        self._canary.close()
        return ""

    def summary(self, now: float) -> dict[str, Any]:
        """Return the watchdog's state for the `view` message. `timeout` is 0 if none is armed."""
        fed = round(now - self._fed_at, 3) if math.isfinite(self._fed_at) else None
        silent = round(self._canary.silent_for(now), 3)
        return {
            "timeout": self.timeout,
            "fed_ago": fed,
            "error": self.error,
            "ordinary_silent_for": silent,
        }
