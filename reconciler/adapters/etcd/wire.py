# mypy: disable-error-code="no-any-return"
"""A gRPC connection to one member. Only this module imports grpc and aetcd's generated stubs.

Every method is one attempt with its own timeout, and raises only `AttemptFailed`. Used by
`endpoints`, which decides about members, and by `watch`.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

# gRPC's C core writes to stderr directly. Everything important arrives here as an error.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")

import grpc
import grpc.aio
from aetcd import rpc

from reconciler.adapters.etcd.failure import AttemptFailed, Kind, classify
from reconciler.ports.store import Delete, KeyValue, Put, Transaction
from reconciler.spare import is_spare

# Fast reconnects, no proxies from the environment, nothing shared between channels. The server
# allows one ping every 5 s at most (--grpc-keepalive-min-time).
_OPTIONS = (
    ("grpc.keepalive_time_ms", 6000),
    ("grpc.keepalive_timeout_ms", 2000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 700),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.max_receive_message_length", 64 * 1024 * 1024),
    ("grpc.max_send_message_length", 16 * 1024 * 1024),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
)
# Lets a member without a leader say so at once instead of staying silent.
_NEEDS_LEADER = (("hasleader", "true"),)
_END_S = 1.0

_CALL_ERRORS = (grpc.RpcError, asyncio.InvalidStateError, asyncio.CancelledError)


@dataclass(frozen=True, slots=True)
class Credentials:
    """The CA certificate, client certificate and private key, as PEM data."""

    ca: bytes
    cert: bytes
    key: bytes


@dataclass(frozen=True, slots=True)
class Header:
    cluster_id: int
    member_id: int
    revision: int
    term: int = 0


@dataclass(frozen=True, slots=True)
class Page:
    header: Header
    items: tuple[KeyValue, ...]
    more: bool


@dataclass(frozen=True, slots=True)
class TransactionAnswer:
    """The answer to a transaction.

    If the transaction's conditions were not met, `found` has every compared key and the guard key.
    """

    header: Header
    succeeded: bool
    found: dict[str, KeyValue | None]


@dataclass(frozen=True, slots=True)
class LeaseAnswer:
    header: Header
    lease: int
    ttl_s: float


@dataclass(frozen=True, slots=True)
class MemberStatus:
    """The status of one member.

    Sizes are in bytes: of the database file, and of the part in use.
    """

    header: Header
    leader_id: int
    errors: tuple[str, ...] = ()
    size: int = 0
    size_in_use: int = 0


@dataclass(frozen=True, slots=True)
class Member:
    member_id: int
    name: str
    client_urls: tuple[str, ...]
    peer_urls: tuple[str, ...] = ()

    @property
    def is_spare(self) -> bool:
        return is_spare(self.name, self.peer_urls, learner=False)


@dataclass(frozen=True, slots=True)
class WatchAnswer:
    header: Header
    created: bool
    canceled: bool
    compact_revision: int
    cancel_reason: str
    changes: tuple[tuple[int, str, KeyValue | None], ...]  # (revision, key, new state)


class Wire:
    """A gRPC channel to one etcd member. `target` is "host:port"."""

    def __init__(self, target: str, credentials: Credentials | None) -> None:
        if credentials is None:
            self._channel: Any = grpc.aio.insecure_channel(target, options=_OPTIONS)
        else:
            tls = grpc.ssl_channel_credentials(credentials.ca, credentials.key, credentials.cert)
            self._channel = grpc.aio.secure_channel(target, tls, options=_OPTIONS)
        # When this member last confirmed a session (the loop's time), and the revision then.
        self.confirmed = (float("-inf"), 0)
        self._kv: Any = rpc.KVStub(self._channel)
        self._lease: Any = rpc.LeaseStub(self._channel)
        # etcd declares a stream, but a stream of one request and one answer is a unary call on the
        # wire. grpcio leaks memory for each stream that fails or is cancelled.
        self._keep_alive: Any = self._channel.unary_unary(
            "/etcdserverpb.Lease/LeaseKeepAlive",
            request_serializer=rpc.LeaseKeepAliveRequest.SerializeToString,
            response_deserializer=rpc.LeaseKeepAliveResponse.FromString,
        )
        self._watch: Any = rpc.WatchStub(self._channel)
        self._cluster: Any = rpc.ClusterStub(self._channel)
        self._maintenance: Any = rpc.MaintenanceStub(self._channel)

    async def page(
        self,
        start: bytes,
        end: bytes | None,
        timeout_s: float,
        *,
        limit: int = 0,
        revision: int = 0,
    ) -> Page:
        """Read one key or the key range [start, end) with a linearizable read.

        With `revision` 0, the current revision is read.
        """
        request = rpc.RangeRequest(key=start, range_end=end, limit=limit, revision=revision)
        answer = await _abandonable(self._kv.Range, request, timeout_s)
        return Page(_header(answer), tuple(_key_value(kv) for kv in answer.kvs), answer.more)

    async def own_copy(self, start: bytes, end: bytes, timeout_s: float, revision: int = 0) -> Page:
        """Read the range from this member's local copy, with or without a leader."""
        request = rpc.RangeRequest(key=start, range_end=end, serializable=True, revision=revision)
        answer = await _abandonable(self._kv.Range, request, timeout_s, metadata=())
        return Page(_header(answer), tuple(_key_value(kv) for kv in answer.kvs), answer.more)

    async def answers(self, key: bytes, timeout_s: float) -> Header | None:
        """Check that this etcd member responds, with or without a leader. Raise if it does not.

        Return the response header, or None if access is denied. This does not use `status`, which
        needs the root role in etcd 3.4.42 and newer, 3.5.28 to 3.5.31 and 3.6.0 to 3.6.11.
        """
        request = rpc.RangeRequest(key=key, serializable=True, count_only=True)
        return await _refusal_is_an_answer(
            _abandonable(self._kv.Range, request, timeout_s, metadata=())
        )

    async def follows(self, key: bytes, timeout_s: float) -> Header | None:
        """Check that this etcd member is in contact with a leader that has a quorum. Raise if not.

        Return the response header, or None if access is denied. A denial passes the check too,
        because etcd confirms the leader before it checks permissions.
        """
        request = rpc.RangeRequest(key=key, count_only=True)
        return await _refusal_is_an_answer(_abandonable(self._kv.Range, request, timeout_s))

    async def transact(
        self,
        transaction: Transaction,
        timeout_s: float,
        is_harmless: Callable[[], bool] = lambda: False,
    ) -> TransactionAnswer:
        """Send a transaction. `is_harmless` tells whether it can no longer change the store."""
        keys = list(dict.fromkeys(compare.key for compare in transaction.compares))
        if transaction.guard is not None and transaction.guard not in keys:
            keys.append(transaction.guard)
        request = rpc.TxnRequest(
            compare=[
                rpc.Compare(
                    result=rpc.Compare.EQUAL,
                    target=rpc.Compare.MOD,
                    key=compare.key.encode(),
                    mod_revision=compare.mod_revision,
                )
                for compare in transaction.compares
            ],
            success=[_operation(operation) for operation in transaction.operations],
            failure=[
                rpc.RequestOp(request_range=rpc.RangeRequest(key=key.encode())) for key in keys
            ],
        )
        answer = await _abandonable(self._kv.Txn, request, timeout_s, is_harmless=is_harmless)
        found: dict[str, KeyValue | None] = {}
        if not answer.succeeded:
            for key, response in zip(keys, answer.responses, strict=True):
                items = response.response_range.kvs
                found[key] = _key_value(items[0]) if items else None
        return TransactionAnswer(_header(answer), answer.succeeded, found)

    async def grant(self, ttl_s: int, timeout_s: float) -> LeaseAnswer:
        answer = await _unary(self._lease.LeaseGrant, rpc.LeaseGrantRequest(TTL=ttl_s), timeout_s)
        return LeaseAnswer(_header(answer), answer.ID, float(answer.TTL))

    async def revoke(self, lease: int, timeout_s: float) -> None:
        await _unary(self._lease.LeaseRevoke, rpc.LeaseRevokeRequest(ID=lease), timeout_s)

    async def keep_alive(self, lease: int, timeout_s: float) -> LeaseAnswer:
        """Renew a lease once. If it is gone, this fails with `LEASE_LOST`."""
        # A late renewal is harmless: it delays an expiry, and revives no lease.
        request = rpc.LeaseKeepAliveRequest(ID=lease)
        answer = await _abandonable(self._keep_alive, request, timeout_s)
        if answer is None:
            raise AttemptFailed(Kind.UNKNOWN, "the keep-alive stream ended")
        if answer.TTL <= 0:
            raise AttemptFailed(Kind.LEASE_LOST, f"lease {lease:x} does not exist any more")
        return LeaseAnswer(_header(answer), lease, float(answer.TTL))

    async def status(self, timeout_s: float) -> MemberStatus:
        """Return this member's status, even if it has no leader.

        Some etcd releases allow this call only for the root user.
        """
        answer = await _abandonable(
            self._maintenance.Status, rpc.StatusRequest(), timeout_s, metadata=()
        )
        return MemberStatus(
            _header(answer),
            answer.leader,
            tuple(answer.errors),
            answer.dbSize,
            answer.dbSizeInUse,
        )

    async def voting_members(
        self, timeout_s: float, *, needs_leader: bool = True, with_spare: bool = False
    ) -> tuple[Member, ...]:
        """Return the voting members. A pair's spare belongs to no server, so it is left out."""
        metadata = _NEEDS_LEADER if needs_leader else ()
        answer = await _abandonable(
            self._cluster.MemberList, rpc.MemberListRequest(), timeout_s, metadata
        )
        voters = (
            Member(member.ID, member.name, tuple(member.clientURLs), tuple(member.peerURLs))
            for member in answer.members
            if not member.isLearner
        )
        return tuple(each for each in voters if with_spare or not each.is_spare)

    async def move_leader(self, to_member_id: int, timeout_s: float) -> None:
        """Transfer the etcd leadership to another member.

        This call must be sent to the leader. Newer etcd releases allow it only for the root user.
        """
        request = rpc.MoveLeaderRequest(targetID=to_member_id)
        await _unary(self._maintenance.MoveLeader, request, timeout_s)

    async def compact(self, revision: int, timeout_s: float) -> None:
        """Remove the history before this revision.

        Return once its space is free inside the file.
        """
        request = rpc.CompactionRequest(revision=revision, physical=True)
        await _unary(self._kv.Compact, request, timeout_s)

    async def defragment(self, timeout_s: float) -> None:
        """Shrink this member's database file to the size in use.

        The member answers no requests in the meantime.
        """
        await _unary(self._maintenance.Defragment, rpc.DefragmentRequest(), timeout_s)

    async def disarm_no_space(self, timeout_s: float) -> None:
        """Clear the NOSPACE alarm of all members. A member that is still full raises it again."""
        ask = rpc.AlarmRequest(action=rpc.AlarmRequest.GET)
        answer = await _unary(self._maintenance.Alarm, ask, timeout_s)
        for raised in answer.alarms:
            if raised.alarm == rpc.NOSPACE:
                off = rpc.AlarmRequest(
                    action=rpc.AlarmRequest.DEACTIVATE,
                    memberID=raised.memberID,
                    alarm=rpc.NOSPACE,
                )
                await _unary(self._maintenance.Alarm, off, timeout_s)

    def watch(self, prefix: str, start_revision: int, start_key: str = "") -> "WatchStream":
        call = self._watch.Watch(metadata=_NEEDS_LEADER)
        request = rpc.WatchRequest(
            create_request=rpc.WatchCreateRequest(
                key=(start_key or prefix).encode(),
                range_end=prefix_end(prefix),
                start_revision=start_revision,
                progress_notify=True,
            )
        )
        return WatchStream(call, request)

    async def close(self, grace_s: float) -> None:
        await self._channel.close(grace_s or None)


class WatchStream:
    """One watch RPC. Do not cancel `read` while the stream is needed: gRPC would end the call."""

    def __init__(self, call: Any, create: Any) -> None:
        self._call = call
        self._create = create

    async def open(self) -> None:
        await self._write(self._create)

    async def ask_progress(self) -> None:
        """Ask for a progress notification, which arrives through `read`."""
        await self._write(rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()))

    async def read(self) -> WatchAnswer:
        try:
            answer = await self._call.read()
        except _CALL_ERRORS as error:
            raise await _failure_of(self._call, error) from None
        if answer is grpc.aio.EOF:
            raise AttemptFailed(Kind.UNKNOWN, "the etcd member closed the watch stream")
        return WatchAnswer(
            _header(answer),
            answer.created,
            answer.canceled,
            answer.compact_revision,
            answer.cancel_reason,
            tuple(_change(event) for event in answer.events),
        )

    def cancel(self) -> None:
        self._call.cancel()

    async def _write(self, request: Any) -> None:
        try:
            await self._call.write(request)
        except _CALL_ERRORS as error:
            raise await _failure_of(self._call, error) from None


def prefix_end(prefix: str) -> bytes:
    """Return the first key after all keys that start with `prefix`, which must not be empty."""
    raw = prefix.encode()
    if not raw:
        raise ValueError("the key prefix must not be empty")
    return raw[:-1] + bytes([raw[-1] + 1])  # UTF-8 has no byte 0xff


async def _unary(
    method: Any, request: Any, timeout_s: float, metadata: tuple[Any, ...] = _NEEDS_LEADER
) -> Any:
    return await _answer_to(method(request, timeout=timeout_s, metadata=metadata))


class _Waiter(asyncio.Future[None]):
    """Cancels a harmful call at once. One turn of the loop later, it may have been sent."""

    def __init__(self, call: Any, is_harmless: Callable[[], bool]) -> None:
        super().__init__()
        self._call, self._is_harmless = call, is_harmless

    def cancel(self, msg: Any = None) -> bool:
        if not self._is_harmless():
            self._call.cancel()
        return super().cancel(msg)

    def wake(self, answer: "asyncio.Future[Any]") -> None:
        if not answer.cancelled():
            answer.exception()  # or that of an abandoned call would be logged
        if not self.done():
            self.set_result(None)


async def _abandonable(
    method: Any,
    request: Any,
    timeout_s: float,
    metadata: tuple[Any, ...] = _NEEDS_LEADER,
    is_harmless: Callable[[], bool] = lambda: True,
) -> Any:
    """Make a call that runs on to its answer or timeout if the caller is cancelled.

    grpcio leaks each cancelled request, so only one that could do harm is cancelled too.
    """
    # The call begins here, because the channel may be closed before the task first runs.
    call = method(request, timeout=timeout_s, metadata=metadata)
    answer, waiter = asyncio.create_task(_answer_to(call)), _Waiter(call, is_harmless)
    answer.add_done_callback(waiter.wake)
    await waiter
    return answer.result()


async def _answer_to(call: Any) -> Any:
    try:
        return await call
    except _CALL_ERRORS as error:
        raise await _failure_of(call, error) from None


async def _refusal_is_an_answer(call: Awaitable[Any]) -> Header | None:
    try:
        return _header(await call)
    except AttemptFailed as failure:
        if failure.kind is not Kind.DENIED:
            raise
        return None


async def _failure_of(call: Any, error: BaseException) -> AttemptFailed:
    if isinstance(error, asyncio.CancelledError):
        task = asyncio.current_task()
        if task is not None and task.cancelling():
            raise error
        # gRPC raises this if the channel was closed during the call.
        return AttemptFailed(Kind.UNKNOWN, "this client closed the connection to etcd")
    try:
        # Both calls wait for the end of the RPC, which does not come after some errors.
        async with asyncio.timeout(_END_S):
            code, detail = await call.code(), await call.details()
    except TimeoutError:
        call.cancel()
        return AttemptFailed(Kind.UNKNOWN, f"{error} (the gRPC call returned no status)")
    name = getattr(code, "name", str(code))
    return AttemptFailed(classify(name, detail or ""), f"{detail or error} ({name})")


def _operation(operation: Put | Delete) -> Any:
    if isinstance(operation, Put):
        return rpc.RequestOp(
            request_put=rpc.PutRequest(
                key=operation.key.encode(), value=operation.value, lease=operation.lease
            )
        )
    end = prefix_end(operation.key) if operation.prefix else b""
    return rpc.RequestOp(
        request_delete_range=rpc.DeleteRangeRequest(key=operation.key.encode(), range_end=end)
    )


def _header(answer: Any) -> Header:
    header = answer.header
    return Header(header.cluster_id, header.member_id, header.revision, header.raft_term)


def _key_value(kv: Any) -> KeyValue:
    key = kv.key.decode("utf-8", "replace")
    return KeyValue(key, kv.value, kv.create_revision, kv.mod_revision, kv.lease)


def _change(event: Any) -> tuple[int, str, KeyValue | None]:
    stored = _key_value(event.kv)
    deleted = event.type == rpc.Event.DELETE
    return stored.mod_revision, stored.key, None if deleted else stored
