"""Delays the shutdown of a server until its groups have stopped.

When the wait is over, systemd stops the agent. A server that still owns a group at that point is
fenced while the group is stopping. So this module waits for the groups themselves, whose stops have
their own timeouts. It does not wait for the drain operation, which also finishes when an agent
merely restarts.

A server of a pair also waits until the other one runs the spare member. Otherwise the store would
lose its quorum, and the other server would fence this one to get it back.
"""

from contextlib import suppress

from clusterctl.client.connection import Connection
from clusterctl.views.cluster_state import read_run
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Phase
from reconciler.decide.servers.handover import Handover, handover
from reconciler.ports.store import StoreError

POLL_S = 0.5


async def wait_for_groups(connection: Connection, server: str, idle_s: float) -> None:
    """Wait until the server may shut down, or until no group has been stopping for `idle_s`."""
    clock = connection.clock
    deadline = clock.now() + idle_s
    while clock.now() < deadline:
        with suppress(StoreError):  # an election is no reason to give up
            records = await read_run(connection)
            stopping = _stopping_servers(records)
            if not _is_needed(records, server, stopping):
                return
            if stopping:  # on any server: a group here may have to stop after one there
                deadline = clock.now() + idle_s
        await clock.sleep(POLL_S)


def _is_needed(records: StoredRecords, server: str, stopping: set[str]) -> bool:
    """Return whether the server must stay up.

    Even a server without groups must stay up while other servers that are shutting down need its
    vote for the store's quorum.
    """
    leaving = {name for name, cordon in records.cordons.items() if cordon.ending_boot}
    held = (group for group, owned in records.groups.items() if owned.owner == server)
    owns = any(not _is_released(records, group) for group in held)  # instances, too
    if owns or records.pending_operations(f"server/{server}") or stopping & leaving:
        return True
    found = handover(server, records.spare, records.pair, records.sessions, records.cordons)
    return found is Handover.PENDING


def _is_released(records: StoredRecords, group: str) -> bool:
    release = records.releases.get(group)
    return release is not None and release.epoch == records.groups[group].epoch


def _stopping_servers(records: StoredRecords) -> set[str]:
    """Return the servers whose agents are stopping or migrating a group, so far without failure."""
    found = set()
    for group, owned in records.groups.items():
        status = records.group_status.get((owned.owner or "", group))
        if status is None or status.server not in records.sessions or status.stuck:
            continue
        is_asked = owned.releasing and status.phase is not Phase.OFFLINE
        if is_asked or status.phase is Phase.STOPPING:
            found.add(status.server)
    return found
