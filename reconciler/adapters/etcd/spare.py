"""Runs a pair's spare member, and asks single members directly (`ports.pair.SpareMember`).

Transfers of the leadership use the administrator's certificate, because newer etcd releases refuse
them to agents.
"""

import asyncio
import json
import os
import shutil
import socket
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Protocol, TypeVar
from urllib.parse import urlsplit

from reconciler import spare
from reconciler.adapters.etcd.endpoints import Endpoint, TlsFiles
from reconciler.adapters.etcd.failure import AttemptFailed
from reconciler.adapters.etcd.member_files import LOOPBACK
from reconciler.adapters.etcd.versions import ask_lines, line_of
from reconciler.adapters.etcd.wire import Header, MemberStatus, Wire, prefix_end
from reconciler.adapters.etcd.wire import Member as Voter
from reconciler.config import AgentConfig
from reconciler.decide.keys import Keys
from reconciler.decide.pair.view import Histories, Member, SpareState
from reconciler.files import replace_file
from reconciler.ports.clock import Clock

CALL_TIMEOUT_S = 1.0
READ_TIMEOUT_S = 5.0
CONNECT_TIMEOUT_S = 0.02
RESTART_S = 10.0
"""A supervisor gets this long to start the launcher before its absence is reported."""
PLAN_EVERY_S = 60.0
VERSIONS_EVERY_S = 10.0
LOG_FILE_BYTES = 64_000_000
"""etcd allocates each file of its write-ahead log in advance."""

_T = TypeVar("_T")


class Process(Protocol):
    """See `adapters.linux.spare_process.SpareProcess`."""

    def is_asleep(self) -> bool: ...
    def is_running(self) -> bool: ...
    def is_waiting(self) -> bool: ...
    def wake(self) -> None: ...
    async def sleep(self) -> bool: ...
    async def end(self) -> bool: ...


class EtcdSpare:
    """This server's copy of the spare. It connects to nothing until it is used."""

    def __init__(
        self, config: AgentConfig, paths: spare.SparePaths, process: Process, clock: Clock
    ) -> None:
        self._paths, self._process, self._clock = paths, process, clock
        self._config, self._keys = config, Keys(config.cluster)
        self._port = urlsplit(config.endpoints[0]).port or 0
        pki = config.pki_directory
        self._agent = TlsFiles(config.ca_file, config.certificate_file, config.key_file)
        self._admin = TlsFiles(config.ca_file, pki / "admin.crt", pki / "admin.key")
        self._certificate = pki / "server.crt"
        self._endpoints: dict[tuple[str, TlsFiles], Endpoint] = {}
        self._seen_at: float | None = None
        self._planned = "", float("-inf")
        self._new_term_for = 0
        self._versions_due = "", float("-inf")

    async def close(self) -> None:
        for endpoint in self._endpoints.values():
            await endpoint.close()

    # -- the spare ------------------------------------------------------------------------------

    def planned_peer(self) -> str | None:
        return spare.planned_peer(self._paths, self._config.server, self._config.endpoints)

    def forget_peer(self) -> None:
        with suppress(OSError):  # a stale plan starts no spare, because there is no holder file
            self._paths.own("plan.json").unlink()

    def is_asleep(self) -> bool:
        return self._process.is_asleep()

    async def wake(self) -> None:
        self._process.wake()

    async def sleep(self) -> bool:
        if self._process.is_running():
            await self.lead()
        was_running, has_ended = self._process.is_running(), await self._process.sleep()
        if was_running and has_ended:
            # Not a failed start. The count is left alone if the spare has ended by itself.
            self._note("starts", str(max(0, spare.failed_starts(self._paths) - 1)))
        return has_ended

    async def lead(self) -> None:
        own = await self._call(self._url(LOOPBACK), _status, admin=True)
        if own is None or not own.leader_id:
            return
        me, starts = own.header.member_id, spare.failed_starts(self._paths)
        # A leader remembers how far the spare had come, and a spare that has lost data crashes on
        # that. The next term forgets it.
        needs_term = starts > 1 and starts != self._new_term_for
        if own.leader_id == me and not needs_term:
            return
        voters = await self._call(self._url(LOOPBACK), _voters) or ()
        leader = next((each for each in voters if each.member_id == own.leader_id), None)
        others = [each.member_id for each in voters if each.member_id != me and not each.is_spare]
        target = me if own.leader_id != me else next(iter(others), me)
        self._new_term_for = starts

        async def move(wire: Wire, timeout_s: float) -> bool:
            await wire.move_leader(target, timeout_s)
            return True

        await self._first(leader.client_urls if leader else (), move, admin=True)

    async def state(self, member: str) -> SpareState:
        paths, now, running = self._paths, self._clock.now(), self._process.is_running()
        if self._seen_at is None or running or self._process.is_waiting():
            self._seen_at = now
        with suppress(OSError):  # the supervisor starts the launcher once this folder exists
            paths.own("").mkdir(mode=0o700, exist_ok=True)
        version = spare.read_text(paths.own("version"))
        has_plan = await self._plan(member)
        awake = running and await self._has_caught_up()
        if awake:
            self._note("starts", "0")
            self._note("filled", f"{member} {version}")
        if running and self._has_old_certificate():
            await self._process.end()
        has_data = (paths.data(member) / "member" / "wal").is_dir()
        is_filled = spare.read_text(paths.own("filled")) == f"{member} {version}"
        problem = self._problem(version, has_plan=has_plan, absent_s=now - self._seen_at)
        if not problem and not awake and not self._has_room(member, has_data=has_data):
            problem = f"{paths.own('')} has too little free space for a copy of the store"
        is_ready = has_data and is_filled and not await self._holds_back(version, awake=awake)
        return SpareState(problem, is_ready, running, awake)

    def _has_room(self, member: str, *, has_data: bool) -> bool:
        """Return whether a snapshot fits, which a spare needs after a long sleep.

        This keeps no reserve, because a problem forbids a failover.
        """
        try:
            config = json.loads(spare.read_text(self._paths.member_config))
            needed = Path(config["data-dir"], "member/snap/db").stat().st_size
            arriving = self._paths.data(member).glob("member/snap/tmp*")
            disk = os.statvfs(self._paths.own(""))
            room = disk.f_bfree * disk.f_frsize + sum(each.stat().st_size for each in arriving)
        except (OSError, ValueError, KeyError):
            return True
        return room >= needed + (0 if has_data else LOG_FILE_BYTES)

    async def _holds_back(self, version: str, *, awake: bool) -> bool:
        """Return whether the cluster's version waits only for the spare, after an upgrade.

        The leader raises it when all voters answer, so the spare must be awake for some seconds.
        """
        now, (checked, due_at) = self._clock.now(), self._versions_due
        is_due = version != checked or now >= due_at or (awake and due_at < float("inf"))
        if not is_due or not spare.is_tested(version):
            return False
        own = await ask_lines(self._url(LOOPBACK), self._agent, CALL_TIMEOUT_S)
        if own is not None and own.cluster >= line_of(version):
            self._versions_due = version, float("inf")
            return False
        if own is not None and own.member > own.cluster and await self._all_newer(own.cluster):
            self._versions_due = version, now
            return True
        self._versions_due = version, now + VERSIONS_EVERY_S
        return False

    async def _all_newer(self, line: tuple[int, ...]) -> bool:
        """Return whether both real members answer, and run a newer release line than this."""

        async def is_newer(voter: Voter) -> bool:
            asked = (ask_lines(url, self._agent, CALL_TIMEOUT_S) for url in voter.client_urls)
            return any(each and each.member > line for each in await asyncio.gather(*asked))

        voters = [v for v in await self._call(self._url(LOOPBACK), _voters) or () if not v.is_spare]
        return bool(voters) and all(await asyncio.gather(*map(is_newer, voters)))

    def _problem(self, version: str, *, has_plan: bool, absent_s: float) -> str:
        if not version or absent_s > RESTART_S:
            return "clusterctl-spare.service is not running"
        if not spare.is_tested(version):
            lines = " and ".join(spare.TESTED_LINES)
            return f"the spare member is tested with etcd {lines}, but etcd is {version}"
        if not os.access(self._paths.state, os.W_OK):  # a fence would be followed by no take
            return f"{self._paths.state} is read-only"
        if not Path(self._admin.key).exists():
            return "the server has no administrator's certificate"
        return "" if has_plan else f"{self._paths.own('plan.json')} could not be written yet"

    async def _plan(self, member: str) -> bool:
        """Tell the launcher the member's id and all peer URLs. Return whether it knows them."""
        path, now = self._paths.own("plan.json"), self._clock.now()
        has_plan = f'"{member}"' in spare.read_text(path)
        if has_plan and self._planned[0] == member and now - self._planned[1] < PLAN_EVERY_S:
            return True
        self._planned = member, now
        voters = await self._call(self._url(LOOPBACK), _voters) or ()
        if not any(each.is_spare and f"{each.member_id:x}" == member for each in voters):
            return has_plan
        listed = (
            f"{spare.NAME if each.is_spare else each.name}={url}"
            for each in voters
            for url in each.peer_urls
        )
        for old in set(path.parent.glob("data-*")) - {self._paths.data(member)}:
            await asyncio.to_thread(shutil.rmtree, old, ignore_errors=True)
        plan = {"member": member, "initial-cluster": ",".join(listed)}
        return self._note("plan.json", json.dumps(plan)) or has_plan

    def _note(self, name: str, text: str) -> bool:
        path = self._paths.own(name)
        try:
            if spare.read_text(path) != text:
                replace_file(path, text, durable=name == "plan.json")
        except OSError:
            return False
        return True

    async def _has_caught_up(self) -> bool:
        """Return whether this server's member leads, and the spare serves a linearizable read."""
        own = await self._call(self._url(LOOPBACK), _status, admin=True)
        if own is None or own.leader_id != own.header.member_id:
            return False
        try:
            url, _ = spare.urls_of(json.loads(spare.read_text(self._paths.member_config)))
        except (ValueError, KeyError):
            return False
        return await self._call(url, self._follows) is not None

    def _has_old_certificate(self) -> bool:
        """Return whether the spare trusts a certificate that its server no longer presents."""
        pinned, own = (
            spare.read_text(self._paths.own("pinned.crt")),
            spare.read_text(self._certificate),
        )
        return bool(pinned and own) and not own.startswith(pinned)

    # -- the real members -----------------------------------------------------------------------

    async def ask(self, addresses: Sequence[str], timeout_s: float) -> Member:
        async def answers(wire: Wire, timeout_s: float) -> bool:
            await wire.answers(self._keys.head.encode(), timeout_s)
            return True

        if await self._first(map(self._url, addresses), answers, timeout_s):
            return Member.ANSWERS
        is_open = await asyncio.to_thread(_accepts_connections, addresses, self._port)
        return Member.LISTENS if is_open else Member.ABSENT

    async def is_current(self, addresses: Sequence[str]) -> bool:
        return await self._first(map(self._url, addresses), self._follows) is not None

    async def compare(self, addresses: Sequence[str]) -> Histories:
        async def header(wire: Wire, timeout_s: float) -> Header | None:
            return await wire.answers(self._keys.head.encode(), timeout_s)

        sides = [self._url(LOOPBACK)], [self._url(each) for each in addresses]
        own, peer = await asyncio.gather(*(self._first(urls, header) for urls in sides))
        if not own or not peer or own.cluster_id != peer.cluster_id:
            return Histories.UNKNOWN
        if own.member_id == peer.member_id:
            return Histories.UNKNOWN

        # The member that is behind must reach the other's revision too. If it was restored from a
        # snapshot, its history is the same so far, but it may go on without the rest.
        found = Histories.UNKNOWN
        for revision in sorted({own.revision, peer.revision}):
            if (found := await self._compare_at(sides, revision)) is not Histories.SAME:
                break
        return found

    async def _compare_at(self, sides: Iterable[Sequence[str]], revision: int) -> Histories:
        # Every take writes under run/, and from then on the members number their revisions apart.
        async def records(wire: Wire, timeout_s: float) -> list[tuple[str, bytes, int]]:
            run = self._keys.run
            page = await wire.own_copy(run.encode(), prefix_end(run), timeout_s, revision)
            return [(item.key, item.value, item.mod_revision) for item in page.items]

        found = await asyncio.gather(*(self._first(u, records, READ_TIMEOUT_S) for u in sides))
        if None in found:
            return Histories.UNKNOWN
        return Histories.SAME if found[0] == found[1] else Histories.DIFFERENT

    async def _follows(self, wire: Wire, timeout_s: float) -> Header | None:
        return await wire.follows(self._keys.head.encode(), timeout_s)

    def _url(self, address: str) -> str:
        return f"https://{f'[{address}]' if ':' in address else address}:{self._port}"

    async def _call(
        self,
        url: str,
        send: Callable[[Wire, float], Awaitable[_T]],
        timeout_s: float = CALL_TIMEOUT_S,
        *,
        admin: bool = False,
    ) -> _T | None:
        tls = self._admin if admin else self._agent
        if (url, tls) not in self._endpoints:
            self._endpoints[url, tls] = Endpoint(url, tls)
        endpoint = self._endpoints[url, tls]
        try:
            return await send(endpoint.wire(), timeout_s)
        except AttemptFailed:
            await endpoint.renew()
            return None

    async def _first(
        self,
        urls: Iterable[str],
        send: Callable[[Wire, float], Awaitable[_T]],
        timeout_s: float = CALL_TIMEOUT_S,
        *,
        admin: bool = False,
    ) -> _T | None:
        """Ask one member at all its URLs at once, and return the first answer."""
        calls = [asyncio.create_task(self._call(u, send, timeout_s, admin=admin)) for u in urls]
        try:
            for call in asyncio.as_completed(calls):
                if (answer := await call) is not None:
                    return answer
            return None
        finally:
            for each in calls:
                each.cancel()


async def _status(wire: Wire, timeout_s: float) -> MemberStatus:
    return await wire.status(timeout_s)


async def _voters(wire: Wire, timeout_s: float) -> tuple[Voter, ...]:
    return await wire.voting_members(timeout_s, needs_leader=False, with_spare=True)


def _accepts_connections(addresses: Sequence[str], port: int) -> bool:
    for address in addresses:
        with suppress(OSError), socket.create_connection((address, port), CONNECT_TIMEOUT_S):
            return True
    return False
