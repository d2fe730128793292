"""Promotes the instances of an `all-primary` resource. The first one is promoted alone.

Two that start together, each without seeing a primary, could found separate clusters.
"""

import asyncio
from typing import Protocol

from reconciler.decide.records.roles import InstanceRole, Intent
from reconciler.decide.roles.instances import hides_primary, role_of, why_unpromotable
from reconciler.decide.servers.membership import session_proven
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot
from reconciler.first_of import first_of
from reconciler.loops.role_changes import RoleChanges, Step
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Permit, ResourceError
from reconciler.ports.roles import Promotes

POLL_S = 0.25
ORPHANED_S = 15.0
"""How long an instance keeps joining after the last primary has gone."""


class Member(Protocol):
    """The instance that joins; see `loops.instance.Instance`."""

    group: str
    epoch: int
    role: InstanceRole
    driver: Promotes
    changes: RoleChanges

    async def promote(self, permit: Permit) -> None: ...

    async def stop(self, epoch: int, *, restarts: bool) -> None: ...


async def join(state: AgentState, member: Member, snapshot: Snapshot, permit: Permit) -> None:
    """Promote the instance if it is its turn. Raises `ResourceError` or `PermitExpired`."""
    if hides_primary(snapshot, member.group):
        return
    if _has_primary(snapshot, member.group):
        await _follow(state, member, permit)
    elif (await member.driver.role_timing()).notify_s:
        await member.promote(permit)  # notifications order the steps anyway
    else:
        await _found(state, member, permit)


async def _follow(state: AgentState, member: Member, permit: Permit) -> None:
    """Join the primaries, and give up once none is left.

    Galera would wait for them until its timeout, while their next bootstrap waits for this server.
    """
    promotion = asyncio.ensure_future(member.promote(permit))
    led_at = state.clock.now()
    try:
        while not promotion.done():
            await first_of(asyncio.wait([promotion]), state.clock.sleep(1.0))
            now = state.snapshot()
            if now is None or not _is_orphaned(now, member.group):
                led_at = state.clock.now()
            elif not promotion.done() and now.now - led_at > ORPHANED_S:
                raise ResourceError("the primaries that it was joining are gone")
        promotion.result()
    finally:
        promotion.cancel()
        await asyncio.wait([promotion])


def _is_orphaned(snapshot: Snapshot, group: str) -> bool:
    if not session_proven(snapshot) or pause_of_group(snapshot, group):
        return False
    return not _has_primary(snapshot, group) and not hides_primary(snapshot, group)


async def _found(state: AgentState, member: Member, permit: Permit) -> None:
    group, step = member.group, Step("promote", Intent(promote=(state.me,)), 0.0, permit.is_valid)
    async with member.changes.alone(step):
        now = state.snapshot()
        if now is None or _has_primary(now, group) or pause_of_group(now, group):
            return
        if hides_primary(now, group):
            return
        try:
            if why_unpromotable(now, group, state.me) is None:
                await member.promote(permit)
        except ResourceError:
            await member.stop(member.epoch, restarts=True)  # it may have founded a cluster
            raise
        # The next one's agent looks for this primary in the status reports.
        while member.role is InstanceRole.PRIMARY and permit.is_valid():
            if (now := state.snapshot()) is None or _has_primary(now, group):
                return
            await state.clock.sleep(POLL_S)


def _has_primary(snapshot: Snapshot, group: str) -> bool:
    roles = (role_of(snapshot, group, server) for server in snapshot.specs.servers_of(group))
    return InstanceRole.PRIMARY in roles
