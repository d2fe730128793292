"""Updates the configuration of this server's etcd member, as one step of a rolling restart.

Called by `cluster refresh`. Only one member restarts at a time, and only while the other members
have a quorum without it. The previous configuration is kept until the member works again. Therefore
an interrupted restart can be repeated, and a failed restart is rolled back.

In a pair, the agent yields the spare vote while its server has the turn to restart.
"""

import asyncio
import json
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Literal

from clusterctl.bootstrap import certificates, etcd_member, member_process
from clusterctl.bootstrap.first_server import open_admin
from clusterctl.client.connection import discover_types
from clusterctl.host.facts import Facts, read_facts
from clusterctl.host.layout import BootstrapError, Layout, write_file
from clusterctl.views.cluster_state import parse_kinds
from clusterctl.views.stored import read_records
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd import EtcdStore, TlsFiles
from reconciler.config import load_config
from reconciler.decide.keys import Keys
from reconciler.decide.records import FenceIntent
from reconciler.decide.records.servers import MemberRestart
from reconciler.decide.servers.handover import Handover, handover
from reconciler.ports.store import (
    Indeterminate,
    Put,
    Store,
    StoreError,
    Transaction,
    Unavailable,
    Unchanged,
)
from reconciler.repository import SpecRepository

BACK_S = 60.0
TURN_TTL_S = 4 * BACK_S  # outlasts the waits, a restart that fails and the one that undoes it
TURN_WAIT_S = 300.0
ASK_S = 3.0
SETTLE_S = 10.0
HANDOVER_S = 30.0
POLL_S = 0.25


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a restart. `detail` names the changed settings, or why it was postponed."""

    state: Literal["none", "unchanged", "restarted", "postponed"]
    detail: str = ""


def request(layout: Layout) -> None:
    """Mark the member for a restart by the next call of `roll`.

    This is needed after changing a file that etcd reads only when it starts.
    """
    if layout.etcd_config.exists() and not is_requested(layout):
        write_file(layout.etcd_before_restart, layout.etcd_config.read_bytes())


def is_requested(layout: Layout) -> bool:
    return layout.etcd_before_restart.exists()


async def roll(layout: Layout, *, force: bool = False, allow_outage: bool = False) -> Outcome:
    """Update the configuration of this server's etcd member, and restart the member if necessary.

    Raises `BootstrapError` and `StoreError`.

    `force` restarts the member even if its configuration is unchanged. `allow_outage` permits the
    restart in a store of one or two members, which loses its quorum during a restart unless it is
    a pair's.
    """
    if not layout.etcd_config.exists():
        return Outcome("none")
    if force:
        request(layout)
    config, facts = load_config(layout.agent_config), read_facts(layout.cluster_facts)
    is_admin = layout.certificate("admin").exists() and layout.key("admin").exists()
    user = "admin" if is_admin else "agent"
    tls = TlsFiles(layout.certificate("ca"), layout.certificate(user), layout.key(user))
    store = EtcdStore.connect(config.endpoints, tls, MonotonicClock())
    try:
        outcome = await _Step(layout, facts, config.server, store).run(allow_outage=allow_outage)
    finally:
        await store.close()
    if is_admin and outcome.state != "postponed":  # else the enrolment service does it
        admin = open_admin(layout, config.endpoints)
        try:
            await etcd_member.use_all_networks(admin)
        finally:
            await admin.close()
    return outcome


@dataclass(frozen=True, slots=True)
class _Step:
    layout: Layout
    facts: Facts
    server: str
    store: EtcdStore

    @property
    def keys(self) -> Keys:
        return Keys(self.facts.cluster)

    async def run(self, *, allow_outage: bool) -> Outcome:
        layout = self.layout
        try:
            present = etcd_member.read_config(layout)
        except BootstrapError as error:  # rewritten by hand, and no reason to fail the rest
            return Outcome("postponed", str(error))
        wanted = etcd_member.updated(present, await self._timed_facts())
        changed = sorted(key for key in {*present, *wanted} if present.get(key) != wanted.get(key))
        if not changed and not is_requested(layout):
            return Outcome("unchanged")
        async with _turn(self.store, self.keys, self.server) as has_turn:
            if not has_turn:
                return Outcome("postponed", "another member is still restarting")
            if reason := await self._obstacle(allow_outage=allow_outage):
                return Outcome("postponed", reason)
            request(layout)
            write_file(layout.etcd_config, json.dumps(wanted, indent=2) + "\n")
            loaded = set(certificates.trusted(layout))
            if not await self._restart():
                await self._undo()
                raise BootstrapError(
                    f"etcd did not come back within {BACK_S:.0f} s, so its former configuration "
                    "was restored; see `journalctl -u clusterctl-etcd`"
                )
            layout.etcd_before_restart.unlink(missing_ok=True)
            if set(certificates.trusted(layout)) != loaded:
                request(layout)  # `upkeep` has changed ca.crt meanwhile, perhaps after the start
        return Outcome("restarted", ", ".join(changed))

    async def _timed_facts(self) -> Facts:
        """Return the cluster settings with the etcd timers of the Cluster spec.

        If there is no Cluster spec yet, the timers from `cluster init` are kept.
        """
        stored = await SpecRepository(self.store, self.keys, MonotonicClock().wall).read()
        cluster = parse_kinds(stored, ("Cluster",), discover_types()).cluster
        if cluster is None:
            return self.facts
        timing = cluster.spec.timing.resolved()
        return self.facts.model_copy(
            update={
                "etcd_heartbeat_ms": timing.etcd_heartbeat_ms,
                "etcd_election_ms": timing.etcd_election_ms,
            }
        )

    async def _obstacle(self, *, allow_outage: bool) -> str:
        """Return why the member must not restart now, or ""."""
        voters = await self._settled_voters()
        vote = await self._handover() if len(voters) == 2 else Handover.NO_PAIR
        slot = await self.store.get(self.keys.fence_slot)
        if slot is not None and not FenceIntent.from_bytes(slot.value).closed:
            return "a server is being fenced"
        if self.server not in voters:
            return "this member is not a voting member yet"
        others = {name: follows for name, follows in voters.items() if name != self.server}
        if 2 * sum(others.values()) > len(voters):
            return ""
        if away := sorted(name for name, follows in others.items() if not follows):
            return f"the store would lose its quorum, since {', '.join(away)} does not answer"
        if allow_outage or vote is Handover.DONE:
            return ""
        if vote is not Handover.NO_PAIR:
            return (
                f"{', '.join(others)} has not taken the spare vote, so the store would be "
                "unavailable during the restart; see `clusterctl doctor`, or accept this outage "
                "with --allow-outage"
            )
        return (
            "a store of fewer than 3 members is unavailable during the restart; accept this "
            "outage with --allow-outage"
        )

    async def _handover(self) -> Handover:
        """Wait up to `HANDOVER_S` until the other server of a pair runs the spare member."""
        loop, found = asyncio.get_running_loop(), Handover.PENDING
        deadline = loop.time() + HANDOVER_S
        while found is Handover.PENDING and loop.time() < deadline:
            await asyncio.sleep(POLL_S)  # the agents need a moment to see whose turn it is
            with suppress(Unavailable):  # the server that takes the vote also takes the leadership
                listed = await self.store.list(self.keys.run, timeout_s=ASK_S)
                run = read_records(self.keys, ((item.key, item.value) for item in listed.items))
                found = handover(self.server, run.spare, run.pair, run.sessions, run.cordons)
        return found

    async def _settled_voters(self) -> dict[str, bool]:
        """Return which voting members follow the leader, waiting up to `SETTLE_S` for all of them.

        The wait is needed because the connection to a member that has just restarted is still in
        its reconnect backoff.
        """
        loop = asyncio.get_running_loop()
        deadline = loop.time() + SETTLE_S
        while loop.time() < deadline:
            with suppress(Unavailable):
                voters = await self.store.voters_following(timeout_s=ASK_S)
                if all(voters.values()):
                    return voters
            await asyncio.sleep(POLL_S)
        return await self.store.voters_following(timeout_s=ASK_S)

    async def _restart(self) -> bool:
        """Restart the member, and return whether it follows the store's leader in time."""
        old = member_process.restart(self.layout)
        with suppress(TimeoutError):
            async with asyncio.timeout(BACK_S):
                while old & member_process.running(self.layout) or not await self._follows():  # noqa: ASYNC110 (another process)
                    await asyncio.sleep(POLL_S)
                return True
        return False

    async def _follows(self) -> bool:
        try:
            return (await self.store.voters_following(timeout_s=ASK_S)).get(self.server, False)
        except StoreError:
            return False

    async def _undo(self) -> None:
        """Restore the previous configuration. A requested restart stays pending."""
        write_file(self.layout.etcd_config, self.layout.etcd_before_restart.read_bytes())
        await self._restart()


@asynccontextmanager
async def _turn(store: Store, keys: Keys, server: str) -> AsyncIterator[bool]:
    """Hold the lock that lets one member restart at a time. Yield whether it was acquired.

    If this process is killed, the lock is released when its lease expires.
    """
    key, loop = keys.member_restart, asyncio.get_running_loop()
    value = MemberRestart(server=server, nonce=secrets.token_hex(8)).to_bytes()
    deadline = loop.time() + TURN_WAIT_S
    while loop.time() < deadline:
        lease = None
        try:
            try:
                has_turn = False
                if await store.get(key) is None:
                    lease = (await store.grant(TURN_TTL_S)).lease
                    take = Transaction((Unchanged(key, 0),), (Put(key, value, lease),), guard=key)
                    has_turn = (await store.commit(take)).succeeded
            except (Unavailable, Indeterminate):
                pass  # the restart of another member may cause an election
            if has_turn:
                yield True
                return
        finally:
            if lease is not None:
                with suppress(StoreError):
                    await store.revoke(lease, timeout_s=ASK_S)
        await asyncio.sleep(POLL_S)
    yield False
