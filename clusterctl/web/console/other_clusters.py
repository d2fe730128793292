"""Fetches the status of other clusters on demand, sharing the result among all viewers."""

import asyncio
import ssl
from dataclasses import dataclass
from typing import Literal

from pydantic import AwareDatetime, BaseModel, ValidationError

from reconciler.ports.clock import Clock
from reconciler.secret_source import SecretUnavailable, read_secret
from reconciler.tls_trust import client_context
from specs.fleet import FleetCluster

ASK_EVERY_S = 2.0
ANSWER_S = 4.0
HEAD_START_S = 0.5
FRESH_S = 10.0
MAX_BYTES = 8 * 2**20


class _Object(BaseModel):
    state: str = ""
    phase: str = ""


class _Problem(BaseModel):
    severity: str
    object: str
    text: str
    next: str = ""


class _Stale(BaseModel):
    since: AwareDatetime


class Status(BaseModel):
    """The fields that the console uses from another cluster's `status -o json`.

    That cluster may run a different version.
    """

    cluster: str
    state: Literal["ok", "degraded", "critical"]
    revision: int
    servers: list[_Object]
    groups: list[_Object]
    attention: list[_Problem]
    stale: _Stale | None


@dataclass(frozen=True, slots=True)
class Report:
    """The last known status of another cluster.

    If there is neither a status nor an error, the request is still in progress.
    """

    name: str
    url: str
    status: Status | None = None
    errors: tuple[str, ...] = ()
    answered_wall: float = 0.0

    @property
    def state(self) -> str:
        if self.status is None:
            return "lost" if self.errors else "unknown"
        return "blocked" if self.status.stale else self.status.state


class _NoStatus(Exception):
    """A server returned no status. The message says why, and never contains the API token."""


class OtherCluster:
    def __init__(self, spec: FleetCluster, clock: Clock) -> None:
        self._spec, self._clock = spec, clock
        self._report, self._reported_at = Report(spec.name, spec.urls[0]), float("-inf")
        self._tls: ssl.SSLContext | None = None
        self.asking: asyncio.Task[None] | None = None

    def report(self) -> Report:
        """Return the cached report, and refresh it if due.

        An outdated status is treated as unknown.
        """
        age_s = self._clock.now() - self._reported_at
        if age_s > ASK_EVERY_S and (self.asking is None or self.asking.done()):
            self.asking = asyncio.create_task(self._refresh())
        return self._report if age_s < FRESH_S else Report(self._spec.name, self._report.url)

    async def _refresh(self) -> None:
        """Fetch the status from the server that answered last.

        If that server does not return a current status soon, ask the other servers too.
        """
        last, name = self._report, self._spec.name
        urls = sorted(self._spec.urls, key=lambda url: url != last.url)
        tries = [asyncio.create_task(self._ask(u, n * HEAD_START_S)) for n, u in enumerate(urls)]
        found, errors = None, set()
        for coming in asyncio.as_completed(tries):
            try:
                url, status = await coming
            except _NoStatus as error:
                errors.add(str(error))
                continue
            found = Report(name, url, status, (), self._clock.wall())
            if not status.stale:
                break
        for task in tries:
            task.cancel()
        await asyncio.gather(*tries, return_exceptions=True)
        lost = Report(name, last.url, None, tuple(sorted(errors)), last.answered_wall)
        self._report, self._reported_at = found or lost, self._clock.now()

    async def _ask(self, url: str, after_s: float) -> tuple[str, Status]:
        import httpx2

        await self._clock.sleep(after_s)
        try:
            async with asyncio.timeout(ANSWER_S):
                status = Status.model_validate_json(await self._fetch(url))
        except SecretUnavailable as error:
            raise _NoStatus(str(error)) from None
        except httpx2.ConnectError as error:
            self._tls = None if "CERTIFICATE" in str(error) else self._tls  # read the CA anew
            raise _NoStatus(f"cannot connect to {url}: {error}") from None
        except TimeoutError:
            raise _NoStatus(f"{url}: no answer within {ANSWER_S:g} s") from None
        except (httpx2.HTTPError, httpx2.InvalidURL, ValidationError, OSError):
            raise _NoStatus(f"{url} did not return a valid cluster status") from None
        if status.cluster != self._spec.name:
            raise _NoStatus(f"{url} belongs to cluster {status.cluster[:80]}")
        return url, status

    async def _fetch(self, url: str) -> bytearray:
        import httpx2

        token, body = read_secret(self._spec.token_from).strip(), bytearray()
        if not (token.isascii() and token.isprintable()):
            raise _NoStatus("the token must be one line of ASCII")
        headers = {"Authorization": f"Bearer {token}", "Accept-Encoding": "identity"}
        verify = url.startswith("https:") and await self._trusted()
        client = httpx2.AsyncClient(verify=verify, trust_env=False)
        async with client, client.stream("GET", f"{url}/api/v1/status", headers=headers) as answer:
            if answer.status_code in (401, 403):
                raise _NoStatus("the token was rejected; replace it with clusterctl token create")
            if not answer.is_success:
                raise _NoStatus(f"{url} answered {answer.status_code}")
            async for part in answer.aiter_raw():
                body += part
                if len(body) > MAX_BYTES:
                    raise _NoStatus(f"the response from {url} is larger than {MAX_BYTES} bytes")
        return body

    async def _trusted(self) -> ssl.SSLContext:
        file = self._spec.ca_file
        try:
            self._tls = self._tls or await asyncio.to_thread(client_context, file)
        except OSError as error:
            raise _NoStatus(f"cannot use {file} as a CA: {error.strerror}") from None
        return self._tls
