"""Judges a switchover that an operator has made by hand in maintenance mode.

Each new primary marks itself with the next number, because it may take writes from then on. The
group follows the latest mark, and no other server is promoted. A mark outlasts its server's session
and boot. It ends with the cluster's next promotion, or when an earlier primary outlasts it. Two
primaries that run side by side get the same number, so that only the operator chooses between them.
"""

from reconciler.decide.records.agent_metadata import CRASHED, PROBED_PRIMARY
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles import instances
from reconciler.decide.roles.instances import holder
from reconciler.decide.roles.unchecked import has_crashed, lasting, unchecked, unchecked_words
from reconciler.decide.servers.membership import proven_off, session_may_predate
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot
from specs.instances import instance_name

_UNREPORTED = (None, InstanceRole.UNKNOWN)


def switchover_mark(resource: str) -> str:
    """Return the attribute of a server whose instance was promoted in maintenance mode."""
    return f"promoted-in-pause-{resource}"


def probe_mark(resource: str) -> str:
    """Return the attribute of a server that runs a primary which the cluster has not started."""
    return f"{PROBED_PRIMARY}{resource}"


def probed_boot(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Return the boot in which the server has published such a primary, if any."""
    mark = probe_mark(snapshot.specs.cloned[group].promotable)
    return instances.attributes_of(snapshot, server).get(mark)


def is_probed_primary(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether such a primary may still run. The end of a session proves nothing."""
    boot, session = probed_boot(snapshot, group, server), snapshot.sessions.get(server)
    if boot is None or proven_off(snapshot, server, boot):
        return False
    stored = snapshot.attributes[server]
    if session is None or session.record.boot_id == boot:
        return True
    is_of_other_boot = stored.record.boot_id != session.record.boot_id
    return is_of_other_boot and session_may_predate(snapshot, server, stored.mod_revision)


def _primaries(snapshot: Snapshot, group: str) -> list[str]:
    """Return the primaries, including those that have no status report since a reboot."""
    reported, servers = instances.primaries(snapshot, group), snapshot.specs.servers_of(group)
    return [s for s in servers if s in reported or is_probed_primary(snapshot, group, s)]


def _numbers(snapshot: Snapshot, group: str) -> dict[str, int]:
    if not instances.has_one_primary(snapshot, group):
        return {}
    mark = switchover_mark(snapshot.specs.cloned[group].promotable)
    found = {s: instances.attributes_of(snapshot, s).get(mark) for s in snapshot.specs.servers}
    return {s: int(text) if text.isdecimal() else 0 for s, text in found.items() if text}


def marked(snapshot: Snapshot, group: str) -> list[str]:
    return sorted(_numbers(snapshot, group))


def last_number(snapshot: Snapshot, group: str) -> int:
    return max(_numbers(snapshot, group).values(), default=0)


def latest(snapshot: Snapshot, group: str) -> list[str]:
    """Return the servers with the highest mark."""
    numbers, last = _numbers(snapshot, group), last_number(snapshot, group)
    return sorted(server for server, number in numbers.items() if number == last)


def _owner_is_primary(snapshot: Snapshot, group: str) -> bool:
    return holder(snapshot, group) in instances.primaries(snapshot, group)


def _owner_prevails(snapshot: Snapshot, group: str) -> bool:
    """Return whether the owner reports a primary that has run since before any mark."""
    is_marked = holder(snapshot, group) in marked(snapshot, group)
    return _owner_is_primary(snapshot, group) and not is_marked


def needs_mark(snapshot: Snapshot, group: str, *, is_first_look: bool) -> bool:
    """Return whether this server marks itself, now that its monitor has found a new primary.

    With `is_first_look`, the agent has just started, and the primary may be an old one.
    """
    stored, found, me = snapshot.ownerships.get(group), marked(snapshot, group), snapshot.me
    if stored is None or not instances.has_one_primary(snapshot, group):
        return False
    if is_first_look and me in (*found, holder(snapshot, group)):
        return False
    is_news = bool(found) or holder(snapshot, group) != me
    return is_news and not instances.has_diverged(snapshot, group, me)


def checked_marks(snapshot: Snapshot, group: str, role: InstanceRole) -> dict[str, str | None]:
    """Return the `unchecked` marks that change if this server's monitor now reports `role`.

    A primary that is not the owner keeps its mark until the other servers can see that it is one. A
    crashed one keeps it for good, unless it is the last owner, whose loss is an ordinary failover.
    """
    found, me, stored = unchecked(snapshot, group), snapshot.me, snapshot.ownerships.get(group)
    if role is InstanceRole.UNKNOWN or pause_of_group(snapshot, group) is not None:
        return {}
    if role is InstanceRole.PRIMARY and holder(snapshot, group) == me:
        return dict.fromkeys(found)
    if me not in found or (role is InstanceRole.PRIMARY and me not in _primaries(snapshot, group)):
        return {}
    last = (stored.record.owner or stored.record.previous_owner) if stored else None
    if role is InstanceRole.FAILED_PRIMARY and me not in (last, *marked(snapshot, group)):
        return {} if has_crashed(snapshot, group, me) else {me: CRASHED}
    return {me: None}


def switched_to(snapshot: Snapshot, group: str) -> str | None:
    """Return the marked server that the group leaves its owner for, if any."""
    owner = holder(snapshot, group)
    found = [server for server in latest(snapshot, group) if server != owner]
    if not found or owner is None or _owner_is_primary(snapshot, group):
        return None
    return found[-1] if _may_be_replaced(snapshot, group, owner) else None


def _may_be_replaced(snapshot: Snapshot, group: str, owner: str) -> bool:
    record, status = snapshot.ownerships[group].record, snapshot.group_status.get((owner, group))
    if record.is_forced and (status is None or status.epoch != record.epoch or not status.proven):
        return False  # an admin has chosen the owner, whose promotion is still to come
    return instances.role_of(snapshot, group, owner) not in _UNREPORTED


def owner_waits_for(snapshot: Snapshot, group: str) -> str | None:
    """Return an `unchecked` server, because of which the owner cannot be promoted again."""
    owner = holder(snapshot, group)
    found = unseen_rivals(snapshot, group, owner, is_forced=False) if owner else []
    return found[0] if owner and found and _may_be_replaced(snapshot, group, owner) else None


def why_passed_over(snapshot: Snapshot, group: str, server: str, *, is_forced: bool) -> str | None:
    """Explain which other server must be the next primary; None if this one may be.

    An admin can give up the other server's writes, but only once that is no primary any more.
    """
    last = latest(snapshot, group)
    is_chosen = is_forced or (server in last and server in _primaries(snapshot, group))
    for other in (name for name in marked(snapshot, group) if name != server):
        if (other in last and not is_chosen) or may_be_primary(snapshot, group, other):
            return f"{other} was promoted by hand in maintenance mode"
    unseen = unseen_rivals(snapshot, group, server, is_forced=is_forced)
    return unchecked_words(unseen[0]) if unseen else None


def unseen_rivals(snapshot: Snapshot, group: str, server: str, *, is_forced: bool) -> list[str]:
    """Return the `unchecked` servers that keep this one from becoming a primary."""
    found = lasting(snapshot, group, server, is_forced=is_forced)
    return found if found and server not in _primaries(snapshot, group) else []


def may_be_primary(snapshot: Snapshot, group: str, server: str) -> bool:
    if is_probed_primary(snapshot, group, server):
        return True
    stored = snapshot.ownerships.get(instance_name(group, server))
    if stored is None or not stored.record.owner or proof_of_stop(snapshot, stored.record):
        return False
    return instances.role_of(snapshot, group, server) in (*_UNREPORTED, InstanceRole.PRIMARY)


def outlasted(snapshot: Snapshot, group: str) -> list[str]:
    """Return the marked servers that lose their marks if this one stays a primary.

    Only an owner that has been the primary all along wins against another one that still runs.
    Between two marked primaries, the operator chooses by stopping one.
    """
    found, me = _numbers(snapshot, group), snapshot.me
    if instances.has_diverged(snapshot, group, me):
        return []
    if me not in found:
        return sorted(found) if holder(snapshot, group) == me else []
    later = (server for server in sorted(found) if server != me and found[server] >= found[me])
    return [server for server in later if not may_be_primary(snapshot, group, server)]


def successors(snapshot: Snapshot, group: str) -> list[str]:
    """Return the servers that were promoted after this marked one."""
    last = latest(snapshot, group)
    return last if snapshot.me in marked(snapshot, group) and snapshot.me not in last else []


def is_settled(snapshot: Snapshot, group: str) -> bool:
    """Return whether this server has the latest mark, and no other marked one is a primary."""
    is_latest = snapshot.me in latest(snapshot, group)
    return is_latest and why_passed_over(snapshot, group, snapshot.me, is_forced=False) is None


def contending(snapshot: Snapshot, group: str) -> list[str]:
    """Return the primaries among which the cluster does not choose; empty if there are none."""
    found = marked(snapshot, group)
    running = [server for server in found if server in _primaries(snapshot, group)]
    return running if len(running) > 1 and not _owner_prevails(snapshot, group) else []


def to_be_demoted(snapshot: Snapshot, group: str) -> list[str]:
    """Return the primaries that the cluster demotes once the group is not paused."""
    stored = snapshot.ownerships.get(group)
    if stored is None or not instances.has_one_primary(snapshot, group):
        return []
    followed = () if _owner_prevails(snapshot, group) else marked(snapshot, group)
    kept = (stored.record.owner, *followed)
    return [server for server in _primaries(snapshot, group) if server not in kept]
