"""Implements one Redfish session with a BMC (JSON over HTTPS), for use in a thread.

Nothing is sent before the BMC's certificate was checked. Redirects are followed only on the same
machine and port, so the password and the session are sent nowhere else.
"""

import contextlib
import json
import ssl
from base64 import b64encode
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urljoin, urlsplit

import urllib3
from urllib3.exceptions import HTTPError, SSLError

from reconciler.fences._attempt import Attempt, TryAgainError
from reconciler.ports.power import FenceError, PowerState
from reconciler.tls_trust import with_fixed_flags

_ROOT = "/redfish/v1/"
# Default paths, used if the service root does not name them.
_SESSIONS = "/redfish/v1/SessionService/Sessions"
_SYSTEMS = "/redfish/v1/Systems"
_RESET = "#ComputerSystem.Reset"
_RESETS = "ResetType@Redfish.AllowableValues"
_LARGEST_ANSWER = 1024 * 1024
_MIN_TIMEOUT_S = 0.05
_CONNECT_S = 5.0
_MAX_REDIRECTS = 3

_UNAUTHORIZED, _FORBIDDEN, _SEE_OTHER, _NEEDS_MATCH = 401, 403, 303, 428
_REDIRECTS = (301, 302, _SEE_OTHER, 307, 308)
# Another operation is under way, too many requests, temporarily unavailable.
_FOR_NOW = (409, 429, 503)
# Known texts to recognise in an error response. The rest could contain anything, so it is not
# shown.
_REASONS = {
    b"SessionLimitExceeded": "the BMC has no free session",
    b"RAC0218": "the BMC has no free session",
    b"PasswordChangeRequired": "the user must change the password first",
    b"InsufficientPrivilege": "the user lacks a privilege",
}
# States that are not surely off count as on.
_ON = ("On", "PoweringOn", "PoweringOff", "Paused")


@dataclass(frozen=True, slots=True)
class Target:
    """Address and login of a BMC, and which certificate to trust.

    `fingerprint` is the SHA-256 of the certificate, 64 hexadecimal digits. `ca_file` has the
    certificates of its issuer. If neither is set, the certificate authorities that this machine
    trusts are used.
    """

    address: str
    port: int
    user: str
    password: str = field(repr=False)
    fingerprint: str | None = None
    ca_file: str | None = None

    def __str__(self) -> str:
        return f"Redfish {self.address}:{self.port}"


@dataclass(frozen=True, slots=True)
class System:
    """The server as its BMC reports it now.

    `resets` are the reset commands that the BMC accepts, or () if unknown.
    """

    power: PowerState
    uuid: str | None
    resets: tuple[str, ...]


class RedfishSession:
    """A Redfish session that is reopened when it has expired at the BMC.

    It blocks, and may be used by one thread at a time. It raises only `FenceError`.
    """

    def __init__(self, target: Target, system: str | None, attempt: Attempt) -> None:
        """Connect to the BMC with TLS and log in.

        If `system` is not given and the BMC manages exactly one system, that system is used.
        """
        self._target, self._headers = target, {"Accept": "application/json"}
        self._location = self._reset = ""
        self._pool = urllib3.HTTPSConnectionPool(
            target.address,
            target.port,
            maxsize=1,
            retries=False,
            assert_fingerprint=target.fingerprint,
            assert_hostname=False if target.fingerprint else None,
            cert_reqs="CERT_NONE" if target.fingerprint else "CERT_REQUIRED",
            ca_certs=target.ca_file,
            ssl_context=None if target.fingerprint else _verifying(target),
        )
        try:
            root = self._root(attempt)
            self._sessions = _link(root.get("Links"), "Sessions") or _SESSIONS
            self._log_in(attempt)
            self._system = system or self._only_system(attempt, _link(root, "Systems") or _SYSTEMS)
        except FenceError:
            self.close(_CONNECT_S)
            raise

    def system(self, attempt: Attempt) -> System:
        """Return the server's power state and identity, as the BMC reports them."""
        found, _ = self._asked(attempt, "GET", self._system)
        state = found.get("PowerState")
        if state is None:
            raise TryAgainError(f"{self._target} reports no power state")
        if state != "Off" and state not in _ON:
            raise FenceError(f"{self._target} reports the unknown power state {str(state)[:40]!r}")
        action = _object(_object(found.get("Actions")).get(_RESET))
        usual = f"{self._system.rstrip('/')}/Actions/ComputerSystem.Reset"
        self._reset = _path(str(action.get("target") or usual))
        uuid, resets = found.get("UUID"), action.get(_RESETS)
        return System(
            PowerState.OFF if state == "Off" else PowerState.ON,
            str(uuid) if uuid else None,
            tuple(str(one) for one in resets) if isinstance(resets, list) else (),
        )

    def reset(self, attempt: Attempt, kind: str, may_leave: Callable[[], None]) -> bool:
        """Send one reset command, without retries. The method `system` must be called first.

        `may_leave` is called right before the command can take effect, and raises to cancel it.
        Return False if there was no response, in which case the command may or may not have taken
        effect.
        """
        try:
            self._asked(attempt, "POST", self._reset, {"ResetType": kind}, may_leave)
        except _NoAnswer:
            return False
        except _UnreachableError as error:  # it answered before, so try again
            raise TryAgainError(str(error)) from error
        return True

    def identify(self, attempt: Attempt, *, lit: bool) -> None:
        """Switch the locator LED on or off, using the newer or the older Redfish property."""
        found, headers = self._asked(attempt, "GET", self._system)
        if "LocationIndicatorActive" in found or "IndicatorLED" not in found:
            self._change(attempt, {"LocationIndicatorActive": lit}, headers)
            return
        try:
            self._change(attempt, {"IndicatorLED": "Lit" if lit else "Off"}, headers)
        except _Refused:
            if not lit:
                raise
            self._change(attempt, {"IndicatorLED": "Blinking"}, headers)  # some can only blink

    def close(self, within_s: float) -> None:
        """Log out of the BMC.

        BMCs allow only a few sessions, and may keep an unused session for half an hour.
        """
        location, self._location = self._location, ""
        if location:
            with contextlib.suppress(HTTPError, OSError):
                self._pool.request(
                    "DELETE",
                    location,
                    headers=self._headers,
                    timeout=urllib3.Timeout(total=within_s),
                    redirect=False,
                )
        self._pool.close()

    # -- parts ----------------------------------------------------------------------------------

    def _root(self, attempt: Attempt) -> dict[str, Any]:
        """Return the Redfish service root, which links to the other resources.

        Return {} if reading it needs a login.
        """
        try:
            return self._call(attempt, "GET", _ROOT)[0]
        except TryAgainError:
            raise
        except _Refused:
            return {}

    def _log_in(self, attempt: Attempt) -> None:
        """Open a session. If none is available, send the password with each request instead."""
        for name in ("X-Auth-Token", "Authorization"):
            self._headers.pop(name, None)
        login = {"UserName": self._target.user, "Password": self._target.password}
        try:
            answer, headers = self._call(attempt, "POST", self._sessions, login)
        except _Refused as error:
            if error.status == _UNAUTHORIZED:
                raise
            plain = f"{self._target.user}:{self._target.password}".encode()
            self._headers["Authorization"] = f"Basic {b64encode(plain).decode()}"
            return
        token = headers.get("X-Auth-Token")
        if not token:
            raise FenceError(f"{self._target} did not create a session")
        self._headers["X-Auth-Token"] = token
        self._location = _path(headers.get("Location") or str(answer.get("@odata.id", "")))

    def _only_system(self, attempt: Attempt, systems: str) -> str:
        found, _ = self._asked(attempt, "GET", systems)
        members = found.get("Members")
        count = len(members) if isinstance(members, list) else 0
        if not isinstance(members, list) or count != 1:
            raise FenceError(f"{self._target} has {count} systems: set `system` in the spec")
        return _path(str(_object(members[0]).get("@odata.id", "")))

    def _change(
        self, attempt: Attempt, values: Mapping[str, Any], headers: Mapping[str, str]
    ) -> None:
        """Update properties of the system. Some BMCs require the current ETag for that."""
        try:
            self._asked(attempt, "PATCH", self._system, values)
        except _Refused as error:
            if error.status != _NEEDS_MATCH or "ETag" not in headers:
                raise
            self._headers["If-Match"] = headers["ETag"]
            try:
                self._asked(attempt, "PATCH", self._system, values)
            finally:
                del self._headers["If-Match"]

    def _asked(
        self,
        attempt: Attempt,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        may_leave: Callable[[], None] = lambda: None,
    ) -> tuple[dict[str, Any], Mapping[str, str]]:
        """Send a request in the session, and return the response's JSON body and headers.

        If the session has expired, repeat the request once in a new one.
        """
        try:
            return self._call(attempt, method, path, body, may_leave)
        except _Refused as error:
            if error.status != _UNAUTHORIZED or "X-Auth-Token" not in self._headers:
                raise
        self._log_in(attempt)
        return self._call(attempt, method, path, body, may_leave)

    def _call(
        self,
        attempt: Attempt,
        method: str,
        path: str,
        body: Mapping[str, Any] | None = None,
        may_leave: Callable[[], None] = lambda: None,
    ) -> tuple[dict[str, Any], Mapping[str, str]]:
        """Send a request, following redirects, and return the response's JSON body and headers.

        Raises `FenceError`.
        """
        for _ in range(_MAX_REDIRECTS + 1):
            status, headers, data = self._exchange(attempt, method, path, body, may_leave)
            if status not in _REDIRECTS:
                if not 200 <= status < 300:
                    raise _refusal(self._target, f"{method} {path}", status, data)
                return _decoded(self._target, data), headers
            path = _moved(self._target, path, headers.get("Location") or "")
            if status == _SEE_OTHER:
                method, body = "GET", None
        raise FenceError(f"{self._target} redirects too often")

    def _exchange(
        self,
        attempt: Attempt,
        method: str,
        path: str,
        body: Mapping[str, Any] | None,
        may_leave: Callable[[], None],
    ) -> tuple[int, Mapping[str, str], bytes]:
        """Send one request, and return (status, headers, body) of the answer."""
        attempt.check()
        headers, content = dict(self._headers), None
        if body is not None:
            text = json.dumps(body).encode()
            headers |= {"Content-Type": "application/json", "Content-Length": str(len(text))}
            content = _held_back(text, attempt, may_leave)
        left = max(_MIN_TIMEOUT_S, attempt.remaining())
        try:
            answer = self._pool.request(
                method,
                path,
                body=content,
                headers=headers,
                # Use half of the time, so that there is time for another request if the BMC lost
                # the connection.
                timeout=urllib3.Timeout(connect=min(left, _CONNECT_S), read=left / 2, total=left),
                redirect=False,
                preload_content=False,
            )
            with contextlib.closing(answer):
                data = answer.read(_LARGEST_ANSWER)
                answer.release_conn()
        except (HTTPError, OSError) as error:
            raise _fence_error(self._target, error) from None  # its text may contain the request
        return answer.status, answer.headers, data


def _held_back(text: bytes, attempt: Attempt, may_leave: Callable[[], None]) -> Iterator[bytes]:
    """Yield the request body after a final check that the command may be sent.

    The HTTP library reads the body only after it has connected, which can take seconds, and has
    sent the headers. The check therefore runs at the last moment. Without its body the request has
    no effect.
    """
    attempt.check()
    may_leave()
    yield text


class _Refused(FenceError):
    """The BMC's Redfish service answered with an HTTP error status."""

    status = 0


class _RefusedForNow(_Refused, TryAgainError):
    """A temporary refusal: the same request may succeed shortly."""


class _UnreachableError(FenceError):
    """The connection to the BMC failed, so the request was not sent."""


class _NoAnswer(TryAgainError):
    """No response arrived, so the request may or may not have been received."""


def _refusal(target: Target, request: str, status: int, data: bytes) -> _Refused:
    reason = next((text for word, text in _REASONS.items() if word in data), "")
    if status == _UNAUTHORIZED:
        text = f"{target} refused user {target.user!r}: {reason or 'wrong password?'}"
    elif status == _FORBIDDEN:
        why = reason or "the user lacks a privilege, or no session is free"
        text = f"{target} does not allow user {target.user!r} to {request} (403): {why}"
    else:
        text = f"{target} answered {request} with {status}" + (f": {reason}" if reason else "")
    error = _RefusedForNow(text) if status in _FOR_NOW else _Refused(text)
    error.status = status
    return error


def _fence_error(target: Target, error: Exception) -> FenceError:
    if isinstance(error, SSLError):
        return FenceError(f"{target}: its certificate is not the one that the spec trusts")
    if isinstance(error, urllib3.exceptions.NewConnectionError):
        return _UnreachableError(f"{target} cannot be reached")
    if isinstance(error, urllib3.exceptions.ConnectTimeoutError):
        return _UnreachableError(f"{target} does not answer")
    if isinstance(error, urllib3.exceptions.TimeoutError | urllib3.exceptions.ProtocolError):
        return _NoAnswer(f"{target} did not answer in time")
    return FenceError(f"{target}: {type(error).__name__}")


def _decoded(target: Target, data: bytes) -> dict[str, Any]:
    if not data.strip():
        return {}
    try:
        found = json.loads(data)
    except ValueError:
        raise FenceError(f"{target} answered with something that is not JSON") from None
    if not isinstance(found, dict):
        raise FenceError(f"{target} answered with something that is not a JSON object")
    return found


def _object(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def _link(holder: Any, name: str) -> str | None:
    """Return the path that a Redfish object links to, or None."""
    place = _object(_object(holder).get(name)).get("@odata.id")
    return _path(str(place)) if place else None


def _moved(target: Target, path: str, location: str) -> str:
    """Return the path to which the BMC redirects.

    Raises `FenceError` if the redirect leads to another machine.
    """
    host = f"[{target.address}]" if ":" in target.address else target.address
    here = urlsplit(f"https://{host}:{target.port}{path}")
    try:
        there = urlsplit(urljoin(here.geturl(), location))
        same = (there.scheme, there.hostname, there.port or 443) == (
            "https",
            here.hostname,
            here.port,
        )
    except ValueError:
        same = False
    if not same:
        text = f"{target} redirects to {location[:60]!r}, which is not the BMC itself"
        raise FenceError(f"{text} is trusted")
    return _path(there.path)


def _path(location: str) -> str:
    """Return only the path of the URL `location`, so that requests stay on the same BMC.

    Raises `FenceError` if the URL has no path below /redfish/.
    """
    path = urllib3.util.parse_url(location).path or ""
    if not path.startswith("/redfish/"):
        raise FenceError(f"the BMC returned the path {location[:60]!r}, which is outside /redfish/")
    return path


def _verifying(target: Target) -> ssl.SSLContext:
    """Return a TLS context that verifies certificates.

    urllib3 loads `ca_file` into the context when it connects.
    """
    context = with_fixed_flags(urllib3.util.create_urllib3_context())
    if target.ca_file is None:
        context.load_default_certs()
    return context
