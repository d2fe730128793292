"""Reclaims space in a full store (alarm NOSPACE) for `clusterctl store repair`.

First the history is compacted. Then the members are defragmented one at a time, since a member does
not respond meanwhile. The leader is last, after it has transferred the leadership to a member that
is done. Finally the alarm is cleared. Current data is never touched.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from reconciler.adapters.etcd.endpoints import Endpoint, TlsFiles
from reconciler.adapters.etcd.failure import AttemptFailed, Kind, store_error
from reconciler.adapters.etcd.wire import Member, MemberStatus
from reconciler.ports.store import Unavailable

CALL_S = 5.0
COMPACT_S = 60.0
DEFRAGMENT_S = 120.0
_LEAD_S = 5.0


@dataclass(frozen=True, slots=True)
class Usage:
    """The database size of one member in bytes: that of its file, and the part in use."""

    server: str
    size: int
    used: int


@dataclass(frozen=True, slots=True)
class _Place:
    """One etcd member with its endpoint and status."""

    member: Member
    endpoint: Endpoint
    status: MemberStatus

    @property
    def leads(self) -> bool:
        return self.status.leader_id == self.member.member_id

    @property
    def usage(self) -> Usage:
        return Usage(self.member.name, self.status.size, self.status.size_in_use)


class StoreSpace:
    """Measures and reclaims the space of all members.

    `endpoints` are URLs of the store. Needs the administrator's certificate.
    """

    def __init__(self, endpoints: Sequence[str], tls: TlsFiles | None) -> None:
        self._urls, self._tls = tuple(endpoints), tls
        self._known: dict[str, Endpoint] = {}

    def _endpoint(self, url: str) -> Endpoint:
        return self._known.setdefault(url, Endpoint(url, self._tls))

    async def close(self) -> None:
        for endpoint in self._known.values():
            await endpoint.close()

    async def repair(
        self, tell: Callable[[str], None], spare_url: str = ""
    ) -> tuple[tuple[Usage, ...], tuple[Usage, ...]]:
        """Reclaim space, and return the usage (before, after) by server.

        `tell` is called with a progress message for each step. `spare_url` is a pair's spare
        member, if it is running: it would raise the alarm again.

        Raises `StoreError`. Completed steps are not undone, and it is safe to call this again.
        """
        places = await self._places()
        before = tuple(place.usage for place in places)
        await self._forget_history(places, tell)
        done: list[_Place] = []
        for place in sorted(places, key=lambda one: one.leads):
            if place.leads and done:
                await self._hand_over(place, done[0], tell)
            tell(f"{place.member.name} is being defragmented")
            await self._call(place, "defragment", place.endpoint.wire().defragment(DEFRAGMENT_S))
            done.append(place)
        if spare_url:
            tell("the spare member is being defragmented")
            try:
                await self._endpoint(spare_url).wire().defragment(DEFRAGMENT_S)
            except AttemptFailed as failure:
                raise store_error([failure], "defragment the spare member") from None
        await self._call(done[0], "disarm", done[0].endpoint.wire().disarm_no_space(CALL_S))
        return before, tuple(place.usage for place in await self._places())

    async def _places(self) -> list[_Place]:
        """Return all voting members. Raises `Unavailable` if one is missing.

        A missing member would keep its full file, and raise the alarm again when it is back.
        """
        members = await self._members()
        found = []
        for member in sorted(members, key=lambda one: one.name):
            own = [url for url in self._urls if url in member.client_urls]
            if not (own or member.client_urls):
                raise Unavailable(f"{member.name} has never started")
            endpoint = self._endpoint((own or list(member.client_urls))[0])
            try:
                status = await endpoint.wire().status(CALL_S)
            except AttemptFailed as failure:
                text = f"{member.name} does not answer, but the repair needs all members: {failure}"
                raise Unavailable(text) from None
            found.append(_Place(member, endpoint, status))
        if not any(place.status.leader_id for place in found):
            raise Unavailable("the store has no leader")
        return found

    async def _members(self) -> tuple[Member, ...]:
        failures: list[AttemptFailed] = []
        for url in self._urls:
            try:
                return await self._endpoint(url).wire().voting_members(CALL_S)
            except AttemptFailed as failure:
                failures.append(failure)
        raise store_error(failures, "list members")

    async def _forget_history(self, places: Sequence[_Place], tell: Callable[[str], None]) -> None:
        place = max(places, key=lambda one: one.status.header.revision)
        revision = place.status.header.revision
        tell(f"the history before revision {revision} is compacted")
        try:
            await place.endpoint.wire().compact(revision, COMPACT_S)
        except AttemptFailed as failure:
            if failure.kind is not Kind.COMPACTED:  # else the history is removed already
                raise store_error([failure], "compact") from None

    async def _hand_over(self, place: _Place, to: _Place, tell: Callable[[str], None]) -> None:
        """Transfer the leadership, so that writes do not wait for the defragmentation.

        A failed transfer is harmless: it only means that writes are delayed.
        """
        try:
            status = await place.endpoint.wire().status(CALL_S)
            if status.leader_id == place.member.member_id:
                await place.endpoint.wire().move_leader(to.member.member_id, _LEAD_S)
        except AttemptFailed as failure:
            tell(f"{place.member.name} remains the leader: {failure}")

    async def _call(self, place: _Place, what: str, call: Awaitable[None]) -> None:
        try:
            await call
        except AttemptFailed as failure:
            raise store_error([failure], f"{what} {place.member.name}") from None
