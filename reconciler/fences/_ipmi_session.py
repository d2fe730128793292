"""Implements one IPMI session over LAN+.

The fence type `ipmi` uses it in a thread, because the library python-ipmi blocks.
"""

import contextlib
import logging
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import pyipmi
import pyipmi.interfaces
from pyipmi.errors import (
    AuthenticationError,
    CompletionCodeError,
    DecodingError,
    IpmiLongPasswordError,
    MessageStatusCodeError,
    RetryError,
)

from reconciler.fences._attempt import Attempt, TryAgainError
from reconciler.ports.power import FenceError, PowerState

# At DEBUG the library logs complete sessions, including the password.
logging.getLogger("pyipmi").setLevel(logging.WARNING)

POWER_DOWN, POWER_UP, POWER_CYCLE = 0, 1, 2
_CHASSIS, _APPLICATION = 0x00, 0x06
_CHASSIS_STATUS, _CHASSIS_CONTROL, _CHASSIS_IDENTIFY = 0x01, 0x02, 0x04
_SYSTEM_GUID = 0x37
_BMC_ADDRESS = 0x20
_MAX_IDENTIFY_S = 255
_GUID_TRIES = 3

_ANSWER_S = 1.0
_TIMEOUT_FACTOR = 4
_REPEATS = 2
_BACKOFF_S = 0.2
_CLOSE_S = 0.5
_MIN_TIMEOUT_S = 0.05

_BUSY = (b"\xc0", b"\xc3")  # busy, timed out
_NOT_READY = (b"\xd1", b"\xd2")  # its firmware is being updated, or it is starting
# Completion codes of temporary errors: busy, timed out, out of space, being updated, starting, not
# in the present state, unspecified.
_FOR_NOW = (0xC0, 0xC3, 0xC4, 0xCE, 0xD0, 0xD1, 0xD2, 0xD5, 0xFF)
# Status codes of a login.
_NO_SESSION_FREE = (0x01, 0x0B)
_SESSION_FORGOTTEN = (0x02, 0x08)


@dataclass(frozen=True, slots=True)
class Target:
    """The address and login of a BMC.

    If `cipher_suite` is None, cipher suite 17 is tried first, then suite 3.
    """

    address: str
    port: int
    user: str
    password: str = field(repr=False)
    cipher_suite: int | None

    def __str__(self) -> str:
        return f"BMC {self.address}:{self.port}"


class IpmiSession:
    """An IPMI session that is reopened when it has expired at the BMC.

    It blocks, and may be used by one thread at a time. It raises only `FenceError`.
    """

    def __init__(self, target: Target, attempt: Attempt) -> None:
        self._target = target
        self._interface: Any = None
        self._connection: Any = None
        # Grows after each missing answer, because repeated requests make a slow BMC even slower.
        self._timeout_s = _ANSWER_S
        self._log_in(attempt)

    def power(self, attempt: Attempt) -> PowerState:
        """Read the chassis' power state."""
        answer = self._ask(attempt, _CHASSIS, bytes([_CHASSIS_STATUS]))
        data = _checked(self._target, answer, "chassis status")
        if not data:
            raise TryAgainError(f"{self._target} reports no power state")
        return PowerState.ON if data[0] & 1 else PowerState.OFF

    def guid(self, attempt: Attempt) -> str | None:
        """Return the system GUID as 32 hexadecimal digits, in the byte order that the BMC sent.

        Return None if the BMC has no GUID. BMCs report that with many different completion codes.
        Raises `TryAgainError` for a BMC that is not ready, because it may belong to another server.
        """
        for _ in range(_GUID_TRIES):
            answer = self._ask(attempt, _APPLICATION, bytes([_SYSTEM_GUID]))
            if answer[:1] in _NOT_READY:
                _checked(self._target, answer, "the request for its GUID")
            if answer[:1] not in _BUSY:
                break
            attempt.pause(_BACKOFF_S)
        return answer[1:17].hex() if answer[:1] == b"\0" and len(answer) >= 17 else None

    def control(self, attempt: Attempt, command: int, may_leave: Callable[[], None]) -> bool:
        """Send one chassis control command, once.

        `may_leave` is called right before sending, and raises to cancel it. Return False if there
        was no response, in which case the command may or may not have taken effect.
        """
        if self._interface is None:
            try:
                self._log_in(attempt)
            except FenceError as error:  # it answered before, so try again
                raise TryAgainError(str(error)) from error
        self._interface.set_timeout(_wait(attempt, self._timeout_s, 2))
        attempt.check()
        may_leave()
        try:
            answer = self._connection.send_raw(0, _CHASSIS, bytes([_CHASSIS_CONTROL, command]))
        except Exception:  # noqa: BLE001 - whatever the error is, the command was sent
            return False
        _checked(self._target, bytes(answer), "chassis control")
        return True

    def identify(self, attempt: Attempt, seconds: int) -> None:
        """Light the locator LED for 0 (off) to 255 seconds."""
        duration = max(0, min(seconds, _MAX_IDENTIFY_S))
        answer = self._ask(attempt, _CHASSIS, bytes([_CHASSIS_IDENTIFY, duration]))
        _checked(self._target, answer, "chassis identify")

    def close(self, within_s: float) -> None:
        """Close the session, since BMCs allow only a few. Wait only briefly for the response."""
        interface, self._interface = self._interface, None
        if interface is None:
            return
        with contextlib.suppress(Exception):  # the session also expires after a minute
            interface.set_timeout(min(within_s, _CLOSE_S))
            self._connection.session.close()
        interface.close()

    # -- parts ----------------------------------------------------------------------------------

    def _log_in(self, attempt: Attempt) -> None:
        """Log in. If packets are lost, retry with a longer timeout."""
        while True:
            try:
                self._establish(attempt)
                return
            except TryAgainError:
                attempt.pause(_BACKOFF_S)
                if attempt.is_over():
                    raise
                self._timeout_s *= _TIMEOUT_FACTOR

    def _establish(self, attempt: Attempt) -> None:
        """Exchange capabilities, keys and privilege level.

        Each packet is resent if it gets no response.
        """
        attempt.check()
        target = self._target
        interface: Any = pyipmi.interfaces.create_interface(
            "rmcpplus",
            keep_alive_interval=0,
            max_retries=_REPEATS,
            cipher_suite=target.cipher_suite,
        )
        interface.ping = _no_ping
        connection: Any = pyipmi.create_connection(interface)
        connection.target = pyipmi.Target(ipmb_address=_BMC_ADDRESS)
        connection.session.set_session_type_rmcp(target.address, target.port)
        connection.session.set_auth_type_user(target.user, target.password)
        connection.session.set_priv_level("ADMINISTRATOR")
        interface.open()
        try:
            interface.set_timeout(_wait(attempt, self._timeout_s, _REPEATS + 2))
            connection.session.establish()
        except Exception as error:
            interface.close()
            raise _login_error(target, error, connection.session.activated) from error
        interface.max_retries = 0  # the library must never repeat a command by itself
        self._interface, self._connection = interface, connection

    def _ask(self, attempt: Attempt, function: int, request: bytes) -> bytes:
        """Send an idempotent request, and return the completion code and data of the response.

        A BMC ignores requests in an expired session, so the session is reopened after a missing
        response.
        """
        while True:
            if self._interface is None:
                self._log_in(attempt)
            attempt.check()
            self._interface.set_timeout(_wait(attempt, self._timeout_s, 2))
            try:
                answer = bytes(self._connection.send_raw(0, function, request))
            except (RetryError, TimeoutError, DecodingError, AuthenticationError):
                # The last two errors come from a late answer to the login.
                self.close(0.0)
                if attempt.is_over():
                    raise FenceError(f"{self._target} did not answer") from None
                self._timeout_s *= _TIMEOUT_FACTOR
            except Exception as error:
                self.close(0.0)
                raise _fence_error(self._target, error) from error
            else:
                return answer


def _no_ping() -> None:
    """Replace the IPMI library's ping before each login, which some BMCs do not answer."""


def _wait(attempt: Attempt, longest_s: float, rounds: int) -> float:
    """Return the timeout for one BMC response, leaving time to resend after a lost packet."""
    return max(_MIN_TIMEOUT_S, min(longest_s, attempt.remaining() / rounds))


def _checked(target: Target, answer: bytes, what: str) -> bytes:
    """Return the data of a BMC response. Raises `FenceError` unless its code means success."""
    if not answer:
        raise FenceError(f"{target} gave an empty answer to {what}")
    text = f"{target} refused {what} (code 0x{answer[0]:02x})"
    if answer[0] in _FOR_NOW:
        raise TryAgainError(text)
    if answer[0] != 0:
        raise FenceError(text)
    return answer[1:]


def _login_error(target: Target, error: Exception, activated: bool) -> FenceError:
    """Return the error of a failed login.

    `activated` means that the BMC had accepted the password.
    """
    if isinstance(error, MessageStatusCodeError):
        if error.msc in _NO_SESSION_FREE:
            return TryAgainError(f"{target} has no free session")
        if error.msc in _SESSION_FORGOTTEN:
            return TryAgainError(f"{target} dropped the session during the login")
        return FenceError(f"{target} refused the session for user {target.user!r}: {error}")
    if isinstance(error, CompletionCodeError) and error.cc in _FOR_NOW:
        return TryAgainError(f"{target} is busy (code 0x{error.cc:02x})")
    if isinstance(error, AuthenticationError) and not activated:
        return FenceError(f"{target} refused user {target.user!r}: wrong password?")
    # No answer to the first packet is a `RetryError`. Then the BMC is gone, and another fence level
    # may work.
    if activated or isinstance(error, TimeoutError | DecodingError):
        return TryAgainError(f"{target} did not answer in the middle of the login")
    return _fence_error(target, error)


def _fence_error(target: Target, error: Exception) -> FenceError:
    """Convert any exception of the library to a one-sentence error."""
    if isinstance(error, FenceError):
        return error
    if isinstance(error, IpmiLongPasswordError):
        return FenceError(f"{target}: the password is longer than the 20 bytes that IPMI allows")
    if isinstance(error, RetryError | TimeoutError):
        return FenceError(f"{target} did not answer")
    if isinstance(error, CompletionCodeError):
        return FenceError(f"{target}: {error}")
    if isinstance(error, OSError):
        return FenceError(f"{target} cannot be reached: {error.strerror or error}")
    return FenceError(f"{target} sent an invalid response ({type(error).__name__}: {error})")
