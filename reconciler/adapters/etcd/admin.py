"""Administration of an etcd cluster: members, users, roles, authentication.

Only `clusterctl.bootstrap` uses this, as the user `root`. Every call is idempotent: anything that
exists already is fine, so an interrupted init or join can be repeated.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

import aetcd.rpc as pb
import grpc
import grpc.aio

from reconciler.ports.store import Denied, Indeterminate, StoreError, Unavailable
from reconciler.spare import is_spare

CALL_TIMEOUT_S = 5.0
# The timeout of a connection attempt: an endpoint on a dead network must leave time for the next.
_OPTIONS = (("grpc.min_reconnect_backoff_ms", 3000),)
_DONE = ("already", "user name not found", "role name not found")


class TooManyLearners(StoreError):
    """Raised when another server is still joining: etcd allows only one learner at a time."""


class MemberAway(Unavailable):
    """Raised when etcd refuses to add a member because a voting member is unreachable."""


class NotCaughtUp(StoreError):
    """Raised when a learner cannot be promoted: it lags behind the leader, or has not started."""


@dataclass(frozen=True, slots=True)
class EtcdMember:
    """One member of the etcd cluster. `name` is empty until its first start."""

    member_id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    learner: bool

    @property
    def is_spare(self) -> bool:
        return is_spare(self.name, self.peer_urls, learner=self.learner)


@dataclass(frozen=True, slots=True)
class Permission:
    """One permission of an etcd role: read or read-write access to all keys with a prefix."""

    prefix: str
    write: bool


class EtcdAdmin:
    """An administration client that tries each endpoint in turn until one responds."""

    def __init__(self, endpoints: Sequence[str], ca: bytes, certificate: bytes, key: bytes) -> None:
        self._credentials = grpc.ssl_channel_credentials(ca, key, certificate)
        self._endpoints = tuple(endpoints)
        self._channels: dict[str, Any] = {}

    def _channel(self, endpoint: str) -> Any:
        if endpoint not in self._channels:
            target = endpoint.removeprefix("https://")
            self._channels[endpoint] = grpc.aio.secure_channel(target, self._credentials, _OPTIONS)
        return self._channels[endpoint]

    async def close(self) -> None:
        for channel in self._channels.values():
            await channel.close()

    async def members(self) -> tuple[EtcdMember, ...]:
        """Return the members that servers run. A pair's spare is not among them."""
        return tuple(each for each in await self._all_members() if not each.is_spare)

    async def spare(self) -> EtcdMember | None:
        return next((each for each in await self._all_members() if each.is_spare), None)

    async def add_spare(self, peer_url: str) -> None:
        """Add a pair's spare as a voter. Two members are a quorum with and without it."""
        request = pb.MemberAddRequest(peerURLs=[peer_url])
        await self._call(
            lambda channel: pb.ClusterStub(channel).MemberAdd, request, done_is_fine=True
        )

    async def _all_members(self) -> tuple[EtcdMember, ...]:
        answer = await self._call(
            lambda channel: pb.ClusterStub(channel).MemberList, pb.MemberListRequest()
        )
        return tuple(_member(member) for member in answer.members)

    async def add_learner(self, peer_url: str) -> EtcdMember:
        """Add a non-voting member, so that a server that never starts cannot break the quorum."""
        answer = await self._call(
            lambda channel: pb.ClusterStub(channel).MemberAdd,
            pb.MemberAddRequest(peerURLs=[peer_url], isLearner=True),
        )
        return _member(answer.member)

    async def promote(self, member_id: int) -> None:
        """Promote a learner to a voting member. Raises `NotCaughtUp` while it is behind.

        This calls the leader directly. Another member would forward the request without the user,
        so the leader would refuse it, and that member would retry without backoff until the
        timeout.
        """
        await self._call(
            lambda channel: pb.ClusterStub(channel).MemberPromote,
            pb.MemberPromoteRequest(ID=member_id),
            endpoints=await self._leader(),
        )

    async def _leader(self) -> list[str]:
        status = await self._call(
            lambda channel: pb.MaintenanceStub(channel).Status, pb.StatusRequest()
        )
        for member in await self.members():
            if member.member_id == status.leader and member.client_urls:
                return sorted(member.client_urls, key=lambda url: url not in self._endpoints)
        raise Unavailable("the store has no leader now")

    async def set_peer_urls(self, member_id: int, urls: Sequence[str]) -> None:
        """Change the URLs at which the other members contact the member `member_id`.

        Connections that are already open are not affected.
        """
        await self._call(
            lambda channel: pb.ClusterStub(channel).MemberUpdate,
            pb.MemberUpdateRequest(ID=member_id, peerURLs=urls),
        )

    async def remove(self, member_id: int) -> None:
        await self._call(
            lambda channel: pb.ClusterStub(channel).MemberRemove,
            pb.MemberRemoveRequest(ID=member_id),
        )

    async def set_role(self, role: str, permissions: Sequence[Permission]) -> None:
        """Create the role and grant the permissions."""
        await self._auth("RoleAdd", pb.AuthRoleAddRequest(name=role))
        for permission in permissions:
            end = permission.prefix[:-1] + chr(ord(permission.prefix[-1]) + 1)
            kind = pb.Permission.READWRITE if permission.write else pb.Permission.READ
            grant = pb.Permission(
                permType=kind, key=permission.prefix.encode(), range_end=end.encode()
            )
            request = pb.AuthRoleGrantPermissionRequest(name=role, perm=grant)
            await self._auth("RoleGrantPermission", request)

    async def set_user(self, user: str, role: str) -> None:
        """Create a user that logs in only by its certificate, and give it the role."""
        options = pb.UserAddOptions(no_password=True)
        await self._auth("UserAdd", pb.AuthUserAddRequest(name=user, options=options))
        await self._auth("UserGrantRole", pb.AuthUserGrantRoleRequest(user=user, role=role))

    async def remove_user(self, user: str) -> None:
        """Remove the user and the role of the same name, if they exist."""
        await self._auth("UserDelete", pb.AuthUserDeleteRequest(name=user))
        await self._auth("RoleDelete", pb.AuthRoleDeleteRequest(role=user))

    async def enable_auth(self) -> None:
        await self._auth("AuthEnable", pb.AuthEnableRequest())

    async def _auth(self, method: str, request: Any) -> Any:
        return await self._call(
            lambda channel: getattr(pb.AuthStub(channel), method), request, done_is_fine=True
        )

    async def _call(
        self,
        method: Callable[[Any], Callable[..., Awaitable[Any]]],
        request: Any,
        *,
        done_is_fine: bool = False,
        endpoints: Sequence[str] = (),
    ) -> Any:
        last: StoreError = Unavailable("no endpoint of the store is known")
        for endpoint in endpoints or self._endpoints:
            try:
                return await method(self._channel(endpoint))(request, timeout=CALL_TIMEOUT_S)
            except grpc.aio.AioRpcError as error:
                if done_is_fine and any(word in (error.details() or "") for word in _DONE):
                    return None
                last = _store_error(error)
                if not isinstance(last, Unavailable):
                    raise last from error
        raise last

    async def wait_until_answers(self, timeout_s: float) -> None:
        """Return once a member answers. Raises `Unavailable` after `timeout_s`."""
        deadline = asyncio.get_running_loop().time() + timeout_s
        while True:
            try:
                await self.members()
            except (Unavailable, Indeterminate) as error:  # etcd listens before it answers
                if asyncio.get_running_loop().time() > deadline:
                    raise Unavailable(str(error)) from error
                await asyncio.sleep(0.1)
            else:
                return


def _member(member: Any) -> EtcdMember:
    return EtcdMember(
        member.ID,
        member.name,
        tuple(member.peerURLs),
        tuple(member.clientURLs),
        member.isLearner,
    )


def _store_error(error: grpc.aio.AioRpcError) -> StoreError:
    details = error.details() or ""
    code = error.code()
    if "too many learner" in details:
        return TooManyLearners(details)
    if "unhealthy cluster" in details:
        return MemberAway(details)
    if "not supported for learner" in details:
        return Unavailable(details)  # the member that was asked has no vote itself
    if "in sync with leader" in details or "learner" in details:
        return NotCaughtUp(details)
    if code in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNAUTHENTICATED):
        return Denied(details)
    if code == grpc.StatusCode.UNAVAILABLE or "not capable" in details:
        return Unavailable(details)
    if code == grpc.StatusCode.DEADLINE_EXCEEDED:
        return Indeterminate(details)
    return StoreError(f"{code.name}: {details}")
