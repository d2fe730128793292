"""Fences a server with a message on a shared disk, which makes its watchdog reset it."""

import mmap
import os
import time
from collections.abc import Callable
from secrets import token_hex
from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field

from reconciler.fences._attempt import Attempt, in_thread
from reconciler.plugin import FenceType, type_field
from reconciler.ports.clock import Clock
from reconciler.ports.power import FenceError, PowerOffReport, PowerState, SelfTest, Wanted, always
from reconciler.pulse.disk_layout import (
    BLOCK,
    MAX_SERVERS,
    owner_of,
    pill_offset,
    promise_offset,
    read_note,
    write_note,
)
from specs.declaration import live_field
from specs.rules.timing_rules import CLOCK_DRIFT, RESET_S
from specs.scalars import Duration, Name

_CALL_S = 5.0
_LISTEN_S = 0.5


class PoisonPill(FenceType):
    """Resets a server through a shared disk, without access to the server itself.

    It writes a message (the pill) into the server's mailbox on a heartbeat disk (`heartbeatPaths`
    of the Cluster, with `mailbox`).

    The server must have a `watchdog`. At each boot it writes a promise to the disk: it will let the
    watchdog reset it if it finds a pill, or if it cannot read its mailbox for the duration set in
    `mailbox`. The proof therefore needs no response, only a wait of about 1.2 times (mailbox +
    watchdog) plus one second. A pill applies only to the boot that is being fenced; a server that
    has rebooted meanwhile is not affected. A pill cannot switch a server on. It is useful as a
    second level after a BMC.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Server
    metadata: {name: n1}
    spec:
      addresses: {private: 10.77.1.11}
      watchdog: {timeout: 1s}
      fencing:
        levels:
          - {type: poison-pill, disk: /dev/disk/by-id/wwn-0x5, server: n1}
    ```
    """

    reads_power: ClassVar[bool] = False

    type: Literal["poison-pill"] = type_field("poison-pill", impact="none")
    disk: str = live_field(
        "The heartbeat disk, under the same name on every server.",
        pattern="^/",
        example="/dev/disk/by-id/wwn-0x5",
    )
    server: Name = live_field(
        "The server to fence. It must be the Server whose spec lists this device.", example="n1"
    )
    timeout: Annotated[Duration, Field(ge=1, le=300)] = live_field(
        "Timeout for the fence. If the watchdog would need longer, no poison pill is written.",
        default=60.0,
        example="60s",
    )

    def device(self, clock: Clock) -> "PoisonPillDevice":
        return PoisonPillDevice(self, clock)

    def outlets(self) -> frozenset[str]:
        return frozenset({f"mailbox of {self.server} on {self.disk}"})

    def mistake(self, server: str) -> tuple[str, str] | None:
        if self.server == server:
            return None
        return (
            "server",
            f"this fencing level would reset {self.server}, not {server}; write server: {server}",
        )


class PoisonPillDevice:
    """A `ports.power.FenceDevice` that resets a server with a message (pill) on a shared disk.

    It writes the pill and waits for the server's watchdog. The pill applies only to the server's
    current boot.
    """

    def __init__(self, settings: PoisonPill, clock: Clock) -> None:
        self._settings, self._clock = settings, clock

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Write a reset request (the pill), and wait until the watchdog must have reset the server.

        Raises `FenceError` without writing anything in two cases: the server's watchdog promise on
        the disk is from a boot that is not in `boots`, or the permission to fence or the timeout
        would expire during the wait.
        """
        return await in_thread(
            lambda attempt, deliver: deliver(self._end(attempt, valid_until, boots, wanted)),
            self._settings.timeout,
            f"poison pill for {self._settings.server}",
        )

    async def self_test(self) -> SelfTest:
        """Check that the disk responds, and that it holds a valid watchdog promise of the server.

        The promise is the server's record that it will reset when it finds a pill. Never raises.
        """
        began = time.monotonic()
        try:
            said = await self._call(lambda disk: str(_wait_s(disk.promise())))
            _check_timeout(float(said), self._settings.timeout)
        except FenceError as error:
            return SelfTest(False, str(error), (time.monotonic() - began) * 1000)
        detail = f"a poison pill resets {self._settings.server} within {float(said):.1f} s"
        return SelfTest(True, detail, (time.monotonic() - began) * 1000)

    async def status(self) -> PowerState:
        raise FenceError("a poison pill cannot tell whether the power is on")

    async def power_on(self) -> None:
        raise FenceError("a poison pill cannot power a server on")

    async def power_cycle(self) -> None:
        raise FenceError("a poison pill cannot power a server on")

    async def identify(self, seconds: int) -> None:
        raise FenceError(f"a disk has no locator LED (asked for {seconds} s)")

    async def prepare(self) -> None:
        """Do nothing, because this device has no session to open in advance."""

    async def _call(self, work: Callable[["_Disk"], str]) -> str:
        def body(_: Attempt, deliver: Callable[[str], None]) -> None:
            with _Disk(self._settings) as disk:
                deliver(work(disk))

        return await in_thread(body, _CALL_S, f"mailbox of {self._settings.server}")

    def _end(
        self, attempt: Attempt, valid_until: float, boots: tuple[str, ...], wanted: Wanted
    ) -> PowerOffReport:
        began = time.monotonic()
        with _Disk(self._settings) as disk:
            promise = disk.promise()
            if promise["boot_id"] not in boots:
                # This boot is newer or much older, so its end would prove nothing about the boots
                # to be fenced.
                text = (
                    f"the watchdog record on the disk is from boot {promise['boot_id']}, "
                    "which is not the boot that is being fenced"
                )
                raise FenceError(text)
            wait = _wait_s(promise)
            left = valid_until - self._clock.now()
            if wait > left:
                raise FenceError(
                    f"a poison pill needs {wait:.1f} s, "
                    f"but the permission to fence expires in {left:.1f} s: "
                    "shorten the watchdog or mailbox timeout"
                )
            _check_timeout(wait, attempt.remaining())
            attempt.check()
            wanted()
            disk.write_pill(str(promise["boot_id"]))
            attempt.pause(wait)
            attempt.check()
            before = disk.promise()
            attempt.pause(_LISTEN_S)
            now = disk.promise()
            # If a later boot has made a promise, this boot has ended too.
            if now["boot_id"] == promise["boot_id"]:
                if any(now[term] != promise[term] for term in ("watchdog_s", "patience_s")):
                    # The promise changed before the server could see the pill, so the waiting time
                    # was calculated from stale values.
                    raise FenceError(f"{self._settings.server} changed its watchdog settings")
                if now != before:
                    text = (
                        f"{self._settings.server} still writes to the disk, so it is still running"
                    )
                    raise FenceError(text)
        took = (time.monotonic() - began) * 1000
        boot_id = str(promise["boot_id"])
        return PowerOffReport(PowerState.ON, PowerState.OFF, None, took, boot_id)


class _Disk:
    """One server's area (mailbox) on the heartbeat disk, accessed without the page cache."""

    def __init__(self, settings: PoisonPill) -> None:
        self._settings = settings
        self._descriptor = -1
        self._buffer = mmap.mmap(-1, BLOCK)
        self._number: int | None = None

    def __enter__(self) -> "_Disk":
        path = self._settings.disk
        try:
            self._descriptor = os.open(path, os.O_RDWR | os.O_DIRECT | os.O_CLOEXEC)
        except OSError as error:
            raise FenceError(f"{path}: {error.strerror}") from None
        try:
            if owner_of(self._read(0)) is None:
                raise FenceError(f"{path} is not a heartbeat disk")
        except FenceError:
            os.close(self._descriptor)
            raise
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._descriptor)

    def promise(self) -> dict[str, Any]:
        """Return the server's latest promise: its record that it will reset when it finds a pill.

        Raises `FenceError` if the server never wrote a promise.
        """
        numbers = range(MAX_SERVERS) if self._number is None else (self._number,)
        for number in numbers:
            note = read_note(self._read(promise_offset(number)))
            if note is not None and note.get("server") == self._settings.server:
                self._number = number
                return note
        raise FenceError(
            f"{self._settings.server} has recorded no watchdog settings on {self._settings.disk}"
        )

    def write_pill(self, boot_id: str) -> None:
        """Write a reset request (pill) for the boot `boot_id`.

        Raises `FenceError` if reading it back gives different data.
        """
        if self._number is None:
            raise FenceError(
                "the server's watchdog settings must be read before a poison pill is written"
            )
        block = write_note({"boot_id": boot_id, "nonce": token_hex(8)})
        self._buffer[:] = block
        try:
            os.pwritev(self._descriptor, [self._buffer], pill_offset(self._number))
        except OSError as error:
            raise FenceError(f"{self._settings.disk}: {error.strerror}") from None
        if self._read(pill_offset(self._number)) != block:
            raise FenceError(
                "the poison pill that was read back from the disk differs from what was written"
            )

    def _read(self, offset: int) -> bytes:
        try:
            size = os.preadv(self._descriptor, [self._buffer], offset)
        except OSError as error:
            raise FenceError(f"{self._settings.disk}: {error.strerror}") from None
        if size < BLOCK:
            raise FenceError(f"{self._settings.disk} is too small for a heartbeat disk")
        return self._buffer[:]


def _check_timeout(wait_s: float, left_s: float) -> None:
    """Raise `FenceError` if a pill would reset the server, but time out before it proves that."""
    if wait_s + _LISTEN_S > left_s:
        raise FenceError(
            f"a poison pill needs {wait_s + _LISTEN_S:.1f} s, but its timeout leaves "
            f"{left_s:.1f} s: raise the timeout of this fencing level"
        )


def _wait_s(promise: dict[str, Any]) -> float:
    """Return the seconds after which the watchdog has reset the server, even without disk access.

    The time includes a margin in case the target's clock runs slow and this server's clock runs
    fast.
    """
    watchdog, patience = float(promise["watchdog_s"]), float(promise["patience_s"])
    if watchdog <= 0:
        raise FenceError(
            f"{promise['server']} has no armed watchdog: a poison pill would not prove that it "
            "has stopped"
        )
    return (watchdog + patience) * (1 + CLOCK_DRIFT) / (1 - CLOCK_DRIFT) + RESET_S
