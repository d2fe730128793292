"""Common fields and operations of all baseboard management controllers (BMCs).

Each operation uses a session that was opened before, or a new one. `ipmi` and `redfish` are based
on this. BMCs allow only a few sessions, and some keep an unused session for half an hour. Every
session is therefore closed explicitly.
"""

import asyncio
import contextlib
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from typing import Annotated, Any, Generic, Protocol, Self, TypeVar

from pydantic import AfterValidator, ConfigDict, Field, model_validator

from reconciler.fences._attempt import Attempt, TryAgainError, in_thread
from reconciler.fences._guid import checked_guid, digits, same_guid, says_nothing
from reconciler.fences._secret import PasswordSource
from reconciler.plugin import FenceType
from reconciler.ports.clock import Clock
from reconciler.ports.power import (
    FenceError,
    PowerOffReport,
    PowerState,
    SelfTest,
    Wanted,
    always,
)
from specs.declaration import live_field
from specs.scalars import Address, Duration, Port

FRESH_S = 20.0
"""Idle time in seconds after which a session may have expired at the BMC.

The IPMI standard lets a BMC close an idle session after 60 s.
"""
IDLE_S = 20.0
"""Seconds after which a session that was opened in advance is closed if it is not used."""
CLOSE_S = 5.0
"""Time for a BMC to end a session, which may need a new connection first."""
_MIN_CLOSE_S = 0.2
_RESEND_S = 1.0
"""Delay before resending a command that was temporarily refused or not answered."""
_CYCLE_S = 10.0


class BmcSettings(FenceType):
    """The fields that every BMC type has. Subclasses restrict them further."""

    model_config = ConfigDict(hide_input_in_errors=True)

    address: Address = live_field("The BMC's own address.", example="10.77.3.11")
    port: Port
    user: str
    password_from: PasswordSource = live_field(
        "Source from which the agent reads the user's password.",
        example={"file": "/etc/clusterctl/secrets/bmc"},
    )
    guid: Annotated[str, AfterValidator(checked_guid)] | None = live_field(
        "The GUID that this BMC reports, if it differs from that of the machine's firmware "
        "(`fence test -o json` shows it). Any other GUID is then an error. A GUID of all zeros or "
        "all F identifies no server and counts as unset.",
        default=None,
        example="a1234567-89ab-cdef-a123-456789abcde1",
        default_text="found by self-tests",
    )
    timeout: Annotated[Duration, Field(ge=0.2, le=120)] = live_field(
        "Timeout for a whole operation, from login until the device reports that the power is "
        "off. Many servers need 5 to 15 s to power off.",
        default=20.0,
    )

    @property
    def dies_with_the_server(self) -> bool:
        return True

    def bound_to(self, guid: str) -> Self:
        return self if self.guid else self.model_copy(update={"guid": guid})

    def _place(self) -> str:
        """Return the BMC's address, followed by its port unless that is the default port.

        The format is the same for all protocols.
        """
        usual = self.port == type(self).model_fields["port"].default
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"BMC {self.address}" if usual else f"BMC {host}:{self.port}"

    @model_validator(mode="before")
    @classmethod
    def _no_plain_password(cls, values: Any) -> Any:
        if isinstance(values, dict) and "password" in values:
            raise ValueError(
                "'password' is not allowed in a spec, which everybody can read; put it into a file "
                "of mode 0600 on each server and write passwordFrom: {file: PATH}"
            )
        return values


class BmcSession(Protocol):
    """The interface of a login session with a BMC, which is reopened when it has expired."""

    def close(self, within_s: float) -> None:
        """End the session at the BMC. A second call does nothing. Never raises."""


_Session = TypeVar("_Session", bound=BmcSession)
_Settings = TypeVar("_Settings", bound=BmcSettings)
_Result = TypeVar("_Result")
_Seen = tuple[str | None, PowerState]


class BmcDevice(ABC, Generic[_Settings, _Session]):
    """The protocol-independent part of a `ports.power.FenceDevice` for a BMC."""

    what = "BMC"
    identity = "system GUID"
    pauses_s = (0.01, 0.2)

    def __init__(self, settings: _Settings, clock: Clock) -> None:
        self._settings, self._clock = settings, clock
        self._prepared: tuple[_Session, float] | None = None
        self._prepare_asked_at = 0.0
        self._idle_timer: asyncio.TimerHandle | None = None
        self._commanded: frozenset[str] = frozenset()

    @abstractmethod
    def _open(self, attempt: Attempt) -> _Session:
        """Log in to the BMC, and return the session. Raises `FenceError`."""

    @abstractmethod
    def _look(self, session: _Session, attempt: Attempt) -> tuple[str | None, PowerState]:
        """Return the GUID and the power state that the BMC reports.

        The GUID is not yet compared with the spec. Raises `FenceError`.
        """

    @abstractmethod
    def _power(self, session: _Session, attempt: Attempt) -> PowerState:
        """Read the server's power state from the BMC, without reading its GUID."""

    @abstractmethod
    def _command(
        self, session: _Session, attempt: Attempt, wanted: PowerState, may_leave: Wanted
    ) -> bool:
        """Send one command. `may_leave` is called right before sending, and raises to cancel it.

        Return False if there was no response, in which case the command may or may not have taken
        effect.
        """

    @abstractmethod
    def _cycle(self, session: _Session, attempt: Attempt) -> None:
        """Send a single power cycle command."""

    # -- the port ----------------------------------------------------------------------------------

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Implement `FenceDevice.power_off`, verifying the server's identity before any command."""

        def may_leave() -> None:
            if self._clock.now() >= valid_until:
                raise FenceError("the permission to fence expired before the command could be sent")
            wanted()
            self._commanded = frozenset(boots)

        def work(session: _Session, attempt: Attempt) -> PowerOffReport:
            started = time.monotonic()
            guid, before = self._identified(session, attempt)
            if before is PowerState.ON:
                self._switch(session, attempt, PowerState.OFF, may_leave)
            elif attempt.persist(lambda: self._power(session, attempt)) is not PowerState.OFF:
                raise FenceError(
                    f"{self._name()} reported power off and then on, so it is unreliable"
                )
            elif boots and self._commanded.issuperset(boots):
                before = PowerState.ON  # off by an earlier command that took effect late
            took = (time.monotonic() - started) * 1000
            return PowerOffReport(before, PowerState.OFF, guid, took)

        return await self._run(work, urgent=True)

    async def power_on(self) -> None:
        def work(session: _Session, attempt: Attempt) -> None:
            if self._identified(session, attempt)[1] is PowerState.OFF:
                self._switch(session, attempt, PowerState.ON, attempt.check)
                return
            # The BMC may be wrong, and the command does not disturb a server that is on.
            with contextlib.suppress(FenceError):
                self._command(session, attempt, PowerState.ON, attempt.check)

        await self._run(work)

    async def power_cycle(self) -> None:
        """Switch the server off and on again with one BMC command (`FenceDevice.power_cycle`)."""

        def work(session: _Session, attempt: Attempt) -> None:
            if self._identified(session, attempt)[1] is PowerState.ON:
                self._cycle(session, attempt)
                end = time.monotonic() + min(_CYCLE_S, attempt.remaining() / 2)
                while attempt.persist(lambda: self._power(session, attempt)) is PowerState.ON:
                    attempt.pause(self.pauses_s[0])
                    if time.monotonic() >= end:
                        raise FenceError(
                            f"{self._name()} still reports power on after a power cycle"
                        )
            self._switch(session, attempt, PowerState.ON, attempt.check)

        await self._run(work)

    async def status(self) -> PowerState:
        def work(session: _Session, attempt: Attempt) -> PowerState:
            return attempt.persist(lambda: self._power(session, attempt))

        return await self._run(work)

    async def self_test(self) -> SelfTest:
        """Test the login, the GUID and the power state in a new BMC session. Never raises."""
        started = time.monotonic()
        warning = self._settings.password_from.warning()
        try:
            guid, power = await self._run(self._identified, fresh=True)
        except FenceError as error:
            detail = "; ".join(text for text in (str(error), warning) if text)
            return SelfTest(False, detail, (time.monotonic() - started) * 1000)
        parts = [f"{self._name()} answers, power is {power}"]
        if warning:
            parts.append(warning)
        took = (time.monotonic() - started) * 1000
        return SelfTest(True, "; ".join(parts), took, guid, power)

    async def prepare(self) -> None:
        """Open a BMC session in advance for the next operation, if the BMC has one available.

        The session is closed if it stays unused for `IDLE_S`.
        """
        self._prepare_asked_at = time.monotonic()
        if self._prepared is not None and time.monotonic() - self._prepared[1] < FRESH_S:
            return
        with contextlib.suppress(FenceError):  # as the port promises, the real call reports it
            await self._look_and_keep()

    async def look(self) -> tuple[str | None, PowerState]:
        """Return the server's GUID and power state (`ports.power.WatchableDevice`).

        Raises `FenceError`.
        """
        self._prepare_asked_at = time.monotonic()
        guid, power = await self._look_and_keep()
        return self._checked(guid), power

    async def _look_and_keep(self) -> _Seen:
        kept = self._taken()

        def work(attempt: Attempt, deliver: Callable[[tuple[_Session, _Seen]], None]) -> None:
            session = kept or self._open(attempt)
            try:
                seen = self._look(session, attempt)  # also keeps the session alive
                attempt.check()  # otherwise nobody would take it
            except FenceError:
                session.close(CLOSE_S)
                raise
            deliver((session, seen))

        session, seen = await in_thread(work, self._settings.timeout, self._name())
        if self._prepared is not None:  # two calls at once
            self._close_aside(session)
        else:
            self._prepared = session, time.monotonic()
            self._close_when_idle(IDLE_S)
        return seen

    # -- parts -------------------------------------------------------------------------------------

    def _name(self) -> str:
        return f"{self.what} {self._settings.address}:{self._settings.port}"

    def _taken(self) -> _Session | None:
        """Return the session that was opened in advance, or None. The caller must close it."""
        prepared, self._prepared = self._prepared, None
        return prepared[0] if prepared is not None else None

    def _close_when_idle(self, after_s: float) -> None:
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = asyncio.get_running_loop().call_later(after_s, self._close_if_idle)

    def _close_if_idle(self) -> None:
        idle = time.monotonic() - self._prepare_asked_at
        if idle < IDLE_S:
            self._close_when_idle(IDLE_S - idle)
        elif (session := self._taken()) is not None:
            self._close_aside(session)

    def _close_aside(self, session: _Session) -> None:
        threading.Thread(
            target=session.close, args=(CLOSE_S,), name=self._name(), daemon=True
        ).start()

    async def _run(
        self,
        work: Callable[[_Session, Attempt], _Result],
        *,
        fresh: bool = False,
        urgent: bool = False,
    ) -> _Result:
        """Run `work` in a thread with a BMC session, and return its result.

        A session that was opened in advance is used if possible. The session is normally closed
        before this returns, because the process may exit right afterwards. With `urgent`, the
        result is returned first and the session is closed later.
        """
        prepared = None if fresh else self._taken()

        def body(attempt: Attempt, deliver: Callable[[_Result], None]) -> None:
            session = prepared or attempt.persist(lambda: self._open(attempt))
            tell: Callable[[], None]
            try:
                try:
                    tell = partial(deliver, work(session, attempt))
                except FenceError as error:
                    tell = partial(attempt.fail, error)
                if not urgent and attempt.remaining() > _MIN_CLOSE_S:
                    session.close(min(CLOSE_S, attempt.remaining()))
                tell()
            finally:
                session.close(CLOSE_S)

        return await in_thread(body, self._settings.timeout, self._name())

    def _identified(self, session: _Session, attempt: Attempt) -> tuple[str | None, PowerState]:
        """Return the server's GUID, verified against the spec, and its power state.

        Raises `FenceError`.
        """
        found, power = attempt.persist(lambda: self._look(session, attempt))
        return self._checked(found), power

    def _checked(self, found: str | None) -> str | None:
        """Return the server's GUID, verified against the spec. Raises `FenceError`."""
        found = None if found is None or says_nothing(found) else found
        wanted = self._settings.guid
        if wanted is None:
            return found
        if found is None:
            raise FenceError(
                f"{self._name()} reports no {self.identity}, although the spec requires one"
            )
        if not same_guid(wanted, found):
            raise FenceError(
                f"{self._name()} belongs to another server: its {self.identity} is {found}, the "
                f"spec says {wanted}"
            )
        # Use the spec's byte order, so that it does not look like another machine's GUID later.
        return digits(wanted)

    def _switch(
        self, session: _Session, attempt: Attempt, wanted: PowerState, may_leave: Wanted
    ) -> None:
        """Send the command, and poll until the requested power state is reached.

        While the power changes, BMCs are busy or give invalid responses. A command that was
        temporarily refused or not answered is resent. If that is not allowed, polling goes on,
        because the earlier command may still take effect. At the deadline, raises `FenceError`
        with the last error.
        """
        pause, longest = self.pauses_s
        answered, is_sent, has_left, send_at = False, False, False, time.monotonic()
        final: FenceError | None = None
        trouble = FenceError(f"{self._name()} reports no power state after the command")

        def leave() -> None:
            nonlocal has_left
            may_leave()
            has_left = True

        while True:
            refused: FenceError | None = None
            if not answered and final is None and time.monotonic() >= send_at:
                try:
                    answered = self._command(session, attempt, wanted, leave)
                    is_sent = True
                except TryAgainError as error:
                    # Answers such as "timed out" do not rule out that the command was executed.
                    refused, is_sent = error, has_left
                except FenceError as error:
                    if not is_sent:
                        raise
                    final = error
                send_at = time.monotonic() + _RESEND_S
            try:
                state = self._power(session, attempt)
                if state is wanted:
                    return
            except FenceError as error:
                # The previous error is more informative than one caused by the timeout.
                trouble = refused or (trouble if attempt.is_over() else error)
            else:
                command = "after the command" if answered else "and never answered the command"
                text = f"{self._name()} still reports power {state} {command}, not {wanted}"
                trouble = refused or FenceError(text)
            attempt.pause(pause)
            pause = min(pause * 2, longest)
            if attempt.is_over():
                raise final or trouble
