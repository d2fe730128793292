"""Serves `POST /events`, which does what `clusterctl event post` does."""

import asyncio
import hmac
from collections import deque

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.sidecar import AgentLink
from clusterctl.web.api.body import read_body
from reconciler.ports.store import StoreError
from reconciler.secret_source import SecretUnavailable, read_secret
from reconciler.spec_revisions import RepositoryError
from specs.listener import ListenerSpec

BODY_BYTES = 16 * 1024
BODY_S = 5.0
MIN_TOKEN_LENGTH = 16
POSTS_A_MINUTE = 60


class EventsEndpoint:
    def __init__(self, link: AgentLink, connection: Connection) -> None:
        self._link, self._connection = link, connection
        # Messages and failures have separate rate limits, so that a chatty script cannot block a
        # failure.
        self._posted_at = {kind: deque[float](maxlen=POSTS_A_MINUTE) for kind in (False, True)}
        self._refused_at = float("-inf")

    def routes(self, listener: str, spec: ListenerSpec) -> list[Route]:
        async def answer(request: Request) -> JSONResponse:
            client = request.client.host if request.client else "unknown"
            try:
                self._check_token(request, listener, spec, client)
                return await self._post(
                    await read_body(request, BODY_BYTES, BODY_S), f"{client} over HTTP"
                )
            except HTTPException as error:
                return JSONResponse({"error": error.detail}, error.status_code, error.headers)

        return [Route("/events", answer, methods=("POST",))]

    def _check_token(
        self, request: Request, listener: str, spec: ListenerSpec, client: str
    ) -> None:
        try:
            token = read_secret(spec.token_from).strip() if spec.token_from else ""
        except SecretUnavailable:
            token = ""
        if len(token) < MIN_TOKEN_LENGTH:
            text = f"tokenFrom must provide a token of at least {MIN_TOKEN_LENGTH} characters"
            raise HTTPException(503, text)
        scheme, _, given = request.headers.get("Authorization", "").partition(" ")
        if scheme.lower() == "bearer" and hmac.compare_digest(given.encode(), token.encode()):
            return
        if (now := self._connection.clock.now()) - self._refused_at > 1.0:
            self._refused_at = now
            self._link.emit("post_refused", listener=listener, client=client)
        raise HTTPException(401, "wrong or missing token", {"WWW-Authenticate": "Bearer"})

    async def _post(self, body: bytes, who: str) -> JSONResponse:
        from clusterctl.actions.posting import parse_post, post, post_json
        from reconciler.plugin import installed

        try:
            given = parse_post(body)
            self._count(self._posted_at[given.monitor is None])
            types = await asyncio.to_thread(installed)
            return JSONResponse(post_json(await post(self._connection, types, given, who)), 202)
        except Failure as error:
            status = 400 if error.code is ExitCode.USAGE else 409
            raise HTTPException(status, error.message) from None
        except (StoreError, RepositoryError):
            raise HTTPException(503, "the store does not answer; try another server") from None

    def _count(self, times: deque[float]) -> None:
        now = self._connection.clock.now()
        if len(times) == POSTS_A_MINUTE and (left := times[0] + 60 - now) > 0:
            text = f"rate limit exceeded: {POSTS_A_MINUTE} events per minute"
            raise HTTPException(429, text, {"Retry-After": str(int(left) + 1)})
        times.append(now)
