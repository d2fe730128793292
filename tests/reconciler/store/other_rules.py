"""Stands before a real etcd member and keeps rules of releases that no package has here.

Everything passes as it is, but what a rule is for. `EtcdStore` connects to it as to any member.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping
from types import TracebackType
from typing import Any, Self

import grpc
import grpc.aio
from aetcd import rpc

from reconciler.adapters.etcd import TlsFiles

Stream = AsyncIterator[bytes]
Call = Callable[[Stream], Any]  # passes these requests on; what it gives are the answers
Rule = Callable[[Call, Stream, Any], Stream]


def refuse(code: grpc.StatusCode, text: str) -> Rule:
    """Whatever is asked, the answer is this error."""

    async def rule(_call: Call, _requests: Stream, context: Any) -> Stream:
        await context.abort(code, text)
        yield b""

    return rule


async def hang(_call: Call, _requests: Stream, _context: Any) -> Stream:
    """Take the request, and never answer."""
    await asyncio.Event().wait()
    yield b""


async def renew_anything(_call: Call, requests: Stream, _context: Any) -> Stream:
    """Prolong each lease, as a leader does that was replaced while its disk hung (before 3.4.31,
    3.5.0 to 3.5.12)."""
    async for request in requests:
        lease = rpc.LeaseKeepAliveRequest.FromString(request).ID
        yield rpc.LeaseKeepAliveResponse(ID=lease, TTL=10).SerializeToString()


async def no_progress_before_the_start(call: Call, requests: Stream, _context: Any) -> Stream:
    """Give no sign of life to a watch that begins after the store's present (3.4.38, 3.5.22, 3.6.2
    and newer)."""
    begin = present = 0

    async def heard() -> Stream:
        nonlocal begin
        async for request in requests:
            asked = rpc.WatchRequest.FromString(request)
            if asked.HasField("create_request"):
                begin = asked.create_request.start_revision
            if not asked.HasField("progress_request") or present >= begin:
                yield request

    async for answer in call(heard()):
        present = max(present, rpc.WatchResponse.FromString(answer).header.revision)
        yield answer


class OtherRules(grpc.GenericRpcHandler):  # type: ignore[misc]
    """`rules` by method, as "KV/Range", "Watch/Watch". `url` is where it listens."""

    def __init__(self, member: str, tls: TlsFiles, rules: Mapping[str, Rule]) -> None:
        found = tls.read()
        credentials = grpc.ssl_channel_credentials(found.ca, found.key, found.cert)
        self._channel = grpc.aio.secure_channel(member.removeprefix("https://"), credentials)
        self._rules = rules
        self._server = grpc.aio.server()
        self._server.add_generic_rpc_handlers((self,))
        self.url = f"http://127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"

    async def __aenter__(self) -> Self:
        await self._server.start()
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        at: TracebackType | None,
    ) -> None:
        await self._server.stop(None)
        await self._channel.close()

    def service(self, details: Any) -> Any:
        """The handler of one call; each kind of call is a stream of requests and one of answers."""
        name = details.method.removeprefix("/etcdserverpb.")
        rule = self._rules.get(name, self._listed if name == "Cluster/MemberList" else _pass)
        metadata = [item for item in details.invocation_metadata if item[0] == "hasleader"]

        def call(requests: Stream) -> Any:
            return self._channel.stream_stream(details.method)(requests, metadata=metadata)

        async def handle(requests: Stream, context: Any) -> Stream:
            try:
                async for answer in rule(call, requests, context):
                    yield answer
            except grpc.aio.AioRpcError as error:
                await context.abort(error.code(), error.details())

        return grpc.stream_stream_rpc_method_handler(handle)

    async def _listed(self, call: Call, requests: Stream, _context: Any) -> Stream:
        """The member is found here, not behind."""
        async for answer in call(requests):
            found = rpc.MemberListResponse.FromString(answer)
            for member in found.members:
                member.clientURLs[:] = [self.url]
            yield found.SerializeToString()


async def _pass(call: Call, requests: Stream, _context: Any) -> Stream:
    async for answer in call(requests):
        yield answer
