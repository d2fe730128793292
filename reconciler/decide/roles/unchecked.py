"""Tracks the servers on which a promotion by hand in maintenance mode may have gone unnoticed.

A server whose agent is down cannot report one. So the other agents mark every server but the owner
for as long as the group is paused. Afterwards, each server ends its mark with a monitor action, and
an owner that is still the primary ends all marks. No replica is promoted while another server has
one.
"""

from collections.abc import Iterator
from dataclasses import replace

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records.agent_metadata import CRASHED, UNCHECKED, Attributes
from reconciler.decide.records.maintenance import pause_name
from reconciler.decide.roles import instances
from reconciler.decide.servers.expiry import expires_at
from reconciler.decide.servers.membership import Standing, session_proven, standing, unreadable
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot


def unchecked_mark(resource: str) -> str:
    """Return the attribute of a server that has not checked its instance since a pause."""
    return f"{UNCHECKED}{resource}"


def _mark_of(snapshot: Snapshot, group: str, server: str) -> str | None:
    mark = unchecked_mark(snapshot.specs.cloned[group].promotable)
    return instances.attributes_of(snapshot, server).get(mark)


def unchecked(snapshot: Snapshot, group: str) -> list[str]:
    """Return the servers that have the mark, including those that have left the group's list."""
    servers = sorted(snapshot.specs.servers) if instances.has_one_primary(snapshot, group) else ()
    return [server for server in servers if _mark_of(snapshot, group, server)]


def has_crashed(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the check has found a crashed primary, whose writes may be the latest."""
    return server in unchecked(snapshot, group) and _mark_of(snapshot, group, server) == CRASHED


def is_check_due(snapshot: Snapshot, group: str) -> bool:
    """Return whether a promotion may be waiting for this server's next monitor action."""
    if snapshot.me not in unchecked(snapshot, group) or has_crashed(snapshot, group, snapshot.me):
        return False
    return pause_of_group(snapshot, group) is None


def may_be_given_up(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the server runs no primary, so that an admin can give up its writes."""
    found = standing(snapshot, server)
    is_seen = found is Standing.ONLINE and has_crashed(snapshot, group, server)
    return is_seen or found is Standing.FENCED


def doubted(snapshot: Snapshot, group: str, server: str, *, is_forced: bool) -> list[str]:
    """Return the servers that keep `server` from being promoted."""
    return [
        other
        for other in unchecked(snapshot, group)
        if other != server
        if not (is_forced and may_be_given_up(snapshot, group, other))
    ]


def lasting(
    snapshot: Snapshot, group: str, server: str = "", *, is_forced: bool = False
) -> list[str]:
    """Return those `doubted` servers whose mark is not about to end."""
    return [
        other
        for other in doubted(snapshot, group, server, is_forced=is_forced)
        if standing(snapshot, other) is not Standing.ONLINE
        or has_crashed(snapshot, group, other)
        or other not in snapshot.specs.servers_of(group)
    ]


def unchecked_words(server: str) -> str:
    return f"{server} may have been promoted by hand in maintenance mode, while its agent was down"


def plan_marks(snapshot: Snapshot, keys: Keys) -> Iterator[Write]:
    """Return the writes that mark the servers of paused groups."""
    due: dict[str, dict[str, str]] = {}
    for group, cloned in sorted(snapshot.specs.cloned.items()):
        if cloned.one_primary and pause_of_group(snapshot, group) is not None:
            for server in _to_mark(snapshot, group):
                due.setdefault(server, {})[unchecked_mark(cloned.promotable)] = "true"
    for server, marks in sorted(due.items()):
        key, stored = keys.attributes(server), snapshot.attributes.get(server)
        if unreadable(snapshot, key) is None:
            known = stored.record if stored else Attributes()
            record = known.model_copy(update={"kept": {**known.kept, **marks}})
            yield Write(key, record, stored.mod_revision if stored else 0)


def marks_as_bystander(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return the same writes for an agent that is not the coordinator.

    A dead coordinator keeps its role until its lease expires, and a pause can end before that.
    Each write compares the pauses, because this agent may not know yet that they have ended.
    """
    if not snapshot.pauses or not session_proven(snapshot):
        return ()
    found = filter(None, (pause_of_group(snapshot, group) for group in snapshot.specs.cloned))
    names = sorted({pause_name(pause.target) for pause in found} & snapshot.pauses.keys())
    pauses = tuple((keys.pause(name), snapshot.pauses[name].mod_revision) for name in names)
    return tuple(replace(write, depends=pauses) for write in plan_marks(snapshot, keys))


def _to_mark(snapshot: Snapshot, group: str) -> list[str]:
    """Leave out the owner, because nobody else is promoted without a proof that it has stopped.

    A fence or an expiry proves that only for one boot, and the next one may have no agent. So a
    fenced server is marked, and so is an absent owner whose deadline is running.
    """
    if (stored := snapshot.ownerships.get(group)) is None:
        return []
    record = stored.record
    is_absent = standing(snapshot, record.owner or "") is not Standing.ONLINE
    expires = is_absent and expires_at(snapshot, record) is not None
    owner = None if expires or proof_of_stop(snapshot, record) else record.owner
    done = {owner, *unchecked(snapshot, group)}
    return [server for server in snapshot.specs.servers_of(group) if server not in done]
