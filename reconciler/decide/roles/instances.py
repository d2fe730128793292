"""Judges the instances of a group: which are wanted and healthy, and which may be promoted.

Everything here reads status reports and scores. They choose among servers, and prove nothing: a
promotion needs the group's grant, which needs a proof that the old owner has stopped.
"""

import math
from collections.abc import Iterator

from reconciler.decide.keys import Keys
from reconciler.decide.memo import memoized
from reconciler.decide.records import Cause, CauseCode, GroupStatus, Phase, Wanted
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.servers.drain import cordon_of
from reconciler.decide.servers.membership import Standing, session_of, standing
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.snapshot import Snapshot
from specs.instances import in_plain_names, instance_name
from specs.placement import number_of

DIVERGED = "it was promoted by hand, and has not followed the primary since; copy its data anew"


def needed_by(snapshot: Snapshot, group: str) -> tuple[str, ...]:
    """Return the groups whose local instance this group needs. Its own comes first."""
    specs = snapshot.specs
    if not specs.cloned or group not in specs.groups:
        return ()
    others = (entry.group for entry in specs.groups[group].spec.with_instance)
    return tuple(name for name in dict.fromkeys((group, *others)) if name in specs.cloned)


def has_one_primary(snapshot: Snapshot, group: str) -> bool:
    cloned = snapshot.specs.cloned.get(group)
    return cloned is not None and cloned.one_primary


@memoized
def attributes_of(snapshot: Snapshot, server: str) -> dict[str, str]:
    stored, session = snapshot.attributes.get(server), snapshot.sessions.get(server)
    return stored.record.in_boot(session.record.boot_id if session else "") if stored else {}


def score(snapshot: Snapshot, group: str, server: str) -> float | None:
    """Return the promotion score that the resource agent has given the server, if any."""
    cloned = snapshot.specs.cloned.get(group)
    name = f"master-{cloned.promotable}" if cloned else ""
    found = number_of(attributes_of(snapshot, server).get(name, ""))
    return found if found == found else None


def divergence_mark(resource: str) -> str:
    """Return the attribute of a server whose instance was promoted by hand beside the primary."""
    return f"diverged-{resource}"


def has_diverged(snapshot: Snapshot, group: str, server: str) -> bool:
    mark = (
        divergence_mark(snapshot.specs.cloned[group].promotable)
        if has_one_primary(snapshot, group)
        else None
    )
    return mark in attributes_of(snapshot, server)


def _is_disconnected(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether `heartbeat:pgsql` has let the primary go on without this replica.

    It stores that first, and lowers the score later, but only if the server is online then.
    """
    cloned = snapshot.specs.cloned.get(group)
    name = f"{cloned.promotable}-data-status" if cloned else ""
    is_replica = role_of(snapshot, group, server) != InstanceRole.PRIMARY
    return is_replica and attributes_of(snapshot, server).get(name) == "DISCONNECT"


def why_unpromotable(snapshot: Snapshot, group: str, server: str) -> str | None:
    if has_diverged(snapshot, group, server):
        return DIVERGED
    if _is_disconnected(snapshot, group, server):
        return "its resource agent has marked its data as outdated (DISCONNECT)"
    if (found := score(snapshot, group, server)) is None:
        return "the resource agent has given it no promotion score"
    return f"its promotion score is {found:g}" if found < 0 else None


def is_granted(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the server has been given its instance in its present session's boot."""
    stored, session = (
        snapshot.ownerships.get(instance_name(group, server)),
        session_of(snapshot, server),
    )
    if stored is None or session is None or stored.record.owner != server:
        return False
    is_this_boot = stored.record.boot_id == session.record.boot_id
    return is_this_boot and proof_of_stop(snapshot, stored.record) is None


def status_of(snapshot: Snapshot, group: str, server: str) -> GroupStatus | None:
    """Return the server's report on its present instance."""
    name = instance_name(group, server)
    status = snapshot.group_status.get((server, name))
    if status is None or not is_granted(snapshot, group, server):
        return None
    return status if status.epoch == snapshot.ownerships[name].record.epoch else None


def role_of(snapshot: Snapshot, group: str, server: str) -> str | None:
    status = status_of(snapshot, group, server)
    return next((one.role for one in status.resources if one.role), None) if status else None


def holder(snapshot: Snapshot, group: str) -> str | None:
    """Return the group's owner, unless it is proven to have stopped."""
    stored = snapshot.ownerships.get(group)
    return stored.record.owner if stored and not proof_of_stop(snapshot, stored.record) else None


def primaries(snapshot: Snapshot, group: str) -> list[str]:
    """Return the servers that report a primary, except one that has just released the group."""
    stored = snapshot.ownerships.get(group)
    is_over = stored is not None and proof_of_stop(snapshot, stored.record) is not None
    demoted = stored.record.owner if stored and is_over and _is_same_boot(snapshot, group) else None
    return [
        server
        for server in snapshot.specs.servers_of(group)
        if role_of(snapshot, group, server) == InstanceRole.PRIMARY and server != demoted
    ]


def follows_a_primary(snapshot: Snapshot, group: str) -> bool:
    """Return whether another server owns the group, and reports the one primary."""
    stored = snapshot.ownerships.get(group)
    if stored is None or stored.record.owner == snapshot.me or not has_one_primary(snapshot, group):
        return False
    return stored.record.owner in primaries(snapshot, group)


def may_rival_a_primary(snapshot: Snapshot, group: str) -> bool:
    """Return whether another server may be the primary. A cut-off owner reports nothing."""
    if follows_a_primary(snapshot, group):
        return True
    stored = snapshot.ownerships.get(group)
    if stored is None or (owner := stored.record.owner) in (None, snapshot.me):
        return False
    is_silent = role_of(snapshot, group, owner or "") in (None, InstanceRole.UNKNOWN)
    is_held = proof_of_stop(snapshot, stored.record) is None
    return is_silent and is_held and has_one_primary(snapshot, group)


def _is_same_boot(snapshot: Snapshot, group: str) -> bool:
    record = snapshot.ownerships[group].record
    session = snapshot.sessions.get(record.owner or "")
    return session is not None and session.record.boot_id == record.boot_id


def has_live_owner(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group may still run on a server that is online."""
    stored = snapshot.ownerships.get(group)
    if stored is None or stored.record.owner is None or proof_of_stop(snapshot, stored.record):
        return False
    return standing(snapshot, stored.record.owner) is Standing.ONLINE


def why_group_is_stopped(snapshot: Snapshot, group: str) -> Cause | None:
    """Explain why none of the group's instances should run; None if they should."""
    stored, spec = snapshot.ownerships.get(group), snapshot.specs.groups[group].spec
    if stored is None or stored.record.cause_code is CauseCode.DELETED:
        return Cause("startup is manual") if spec.startup == "manual" else None
    return Cause(f"group {group} is stopped") if stored.record.wanted is Wanted.OFFLINE else None


def why_unwanted(snapshot: Snapshot, group: str, server: str) -> Cause | None:
    """Explain why the server should not run its instance; None if it should."""
    drained = Cause.drained(f"{server} is drained") if cordon_of(snapshot, server) else None
    return why_group_is_stopped(snapshot, group) or drained


def last_failure(snapshot: Snapshot, group: str, server: str) -> str | None:
    verdict = snapshot.verdicts.get(instance_name(group, server))
    failures = verdict.record.failures if verdict else ()
    own = (one.reason for one in reversed(failures) if one.kind != "lost")
    return next((in_plain_names(reason, server) for reason in own), None)


def why_unhealthy(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain why the server has no healthy instance of the group; None if it has one."""
    subject, status = f"the instance of group {group}", status_of(snapshot, group, server)
    if server not in snapshot.specs.servers_of(group):
        return f"group {group} has no instance there"
    if status is None or status.phase is not Phase.ONLINE:
        if failure := last_failure(snapshot, group, server):
            return f"{subject} has failed: {failure}"
        if stopped := why_group_is_stopped(snapshot, group):
            return f"{subject} is not running: {stopped.text}"
        return f"{subject} is {status.phase.value if status else 'not running yet'}"
    if snapshot.ownerships[status.group].record.releasing:
        return f"{subject} is stopping"
    cloned = snapshot.specs.cloned[group]
    seen = {one.name: one for one in status.resources}
    for name in cloned.resources:
        one = seen.get(instance_name(name, server))
        if one is None or one.state != "active":
            return f"{name} is {one.state if one else 'not started yet'} there"
    role = role_of(snapshot, group, server)
    fit = (InstanceRole.PRIMARY, InstanceRole.REPLICA)[: 1 + cloned.one_primary]
    if cloned.promotable and role not in fit:
        if not cloned.one_primary and (hidden := hides_primary(snapshot, group)):
            return f"the first promotion waits until {hidden} reports its instance or is fenced"
        return f"the role of {cloned.promotable} is {role or InstanceRole.UNKNOWN.value} there"
    return None


def is_starting(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the server's instance is about to be online, and has not failed recently."""
    if standing(snapshot, server) is not Standing.ONLINE or why_unwanted(snapshot, group, server):
        return False
    status = status_of(snapshot, group, server)
    is_up = status is not None and status.phase in (Phase.ONLINE, Phase.FAILED)
    listed = server in snapshot.specs.servers_of(group)
    return listed and not is_up and last_failure(snapshot, group, server) is None


def is_being_promoted(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the server is about to promote its `all-primary` instance by itself."""
    is_replica = role_of(snapshot, group, server) == InstanceRole.REPLICA
    is_due = is_replica and why_unpromotable(snapshot, group, server) is None
    return is_due and not has_one_primary(snapshot, group) and not hides_primary(snapshot, group)


def hides_primary(snapshot: Snapshot, group: str) -> str | None:
    """Return a server that may run the only `all-primary` primary without reporting it, if any.

    No instance is promoted meanwhile, because it could found a second cluster.
    """
    roles = {name: role_of(snapshot, group, name) for name in snapshot.specs.servers_of(group)}
    if InstanceRole.PRIMARY in roles.values():
        return None
    for server, role in roles.items():
        stored = snapshot.ownerships.get(instance_name(group, server))
        if stored is None or stored.record.owner is None:
            continue
        if role in (None, InstanceRole.UNKNOWN) and proof_of_stop(snapshot, stored.record) is None:
            return server
    return None


def why_down(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain why groups should leave the server's instance. A restart in place is no reason."""
    status = status_of(snapshot, group, server)
    is_online = status is not None and status.phase is Phase.ONLINE and not status.retries
    is_demoted = role_of(snapshot, group, server) == InstanceRole.REPLICA
    if is_demoted and not has_one_primary(snapshot, group):
        is_online = is_online and is_being_promoted(snapshot, group, server)
    if is_online or is_starting(snapshot, group, server):
        return None
    return why_unhealthy(snapshot, group, server)


def in_service(snapshot: Snapshot, group: str) -> Iterator[str]:
    for server in snapshot.specs.servers_of(group):
        is_online = standing(snapshot, server) is Standing.ONLINE
        if is_online and why_unwanted(snapshot, group, server) is None:
            yield server


def is_outdated(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether the instance must restart, for a changed spec or an operator's `restart`."""
    status = status_of(snapshot, group, server)
    if status is None:
        return False
    return bool(status.outdated) or (status.group, status.epoch) in _asked_to_restart(snapshot)


@memoized
def _asked_to_restart(snapshot: Snapshot) -> set[tuple[str, int]]:
    """Return the (derived group, epoch) pairs that open `restart` operations are to end."""
    return {
        (instance_name(group, server), epoch)
        for stored in snapshot.operations.values()
        if stored.record.epochs and stored.record.is_open
        for group, cloned in snapshot.specs.cloned.items()
        if stored.record.target.removeprefix("resource/") in cloned.resources
        for server, epoch in stored.record.epochs.items()
    }


def restart_reason(snapshot: Snapshot, group: str, server: str) -> str:
    """Return why an outdated instance restarts, as the end of a sentence."""
    status = status_of(snapshot, group, server)
    return "with a changed spec" if status and status.outdated else "at an operator's request"


def why_not_caught_up(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain why a replica does not seem to follow its primary; None if it does.

    Agents such as `heartbeat:pgsql` give all replicas but one -INFINITY, even if they are current.
    """
    has_successor = any(
        role_of(snapshot, group, other) == InstanceRole.REPLICA
        and why_unpromotable(snapshot, group, other) is None
        for other in in_service(snapshot, group)
    )
    is_spare = has_successor and score(snapshot, group, server) == -math.inf
    return None if is_spare else why_unpromotable(snapshot, group, server)


def why_no_restart(snapshot: Snapshot, group: str) -> str | None:
    """Explain why no instance may be restarted now; None if one may."""
    reports = {server: status_of(snapshot, group, server) for server in in_service(snapshot, group)}
    changed_at = min((one.revision for one in reports.values() if one and one.outdated), default=0)
    for server in snapshot.specs.servers_of(group) if has_one_primary(snapshot, group) else ():
        if server not in reports and why_unwanted(snapshot, group, server) is None:
            return f"on {server}, the server is down"  # commits may depend on the other replica
    for server, status in reports.items():
        why = why_unhealthy(snapshot, group, server)
        if status is not None and status.revision < changed_at:  # else the owner might be first
            why = why or "the agent has not read the changed spec yet"
        if status is not None and status.settling and not status.outdated:
            why = why or "the instance has only just started"
        if has_one_primary(snapshot, group) and not is_outdated(snapshot, group, server):
            why = why or why_not_caught_up(snapshot, group, server)
        if why is not None:
            return f"on {server}, {why.removesuffix(' there')}"
    return None


@memoized
def next_to_restart(snapshot: Snapshot, group: str) -> str | None:
    """Return the server whose turn it is to restart its outdated instance, if any.

    The owner comes last, and nobody has a turn while any instance is unhealthy.
    """
    outdated = [s for s in in_service(snapshot, group) if is_outdated(snapshot, group, s)]
    if not outdated or why_no_restart(snapshot, group) is not None:
        return None
    stored = snapshot.ownerships.get(group)
    owner = stored.record.owner if stored else None
    # A replica that is behind comes first, and must then catch up before a good one restarts.
    return min(outdated, key=lambda s: (s == owner, why_unpromotable(snapshot, group, s) is None))


def ruled_out_by_instances(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain which instance keeps the group off the server; None if none does."""
    for needed in needed_by(snapshot, group):
        if (why := why_unhealthy(snapshot, needed, server)) is not None:
            return why
        if next_to_restart(snapshot, needed) == server:
            why = restart_reason(snapshot, needed, server)
            return f"the instance of group {needed} is about to restart {why}"
    if not has_one_primary(snapshot, group):
        return None
    stored = snapshot.ownerships.get(group)
    is_held = stored is not None and proof_of_stop(snapshot, stored.record) is None
    owner = stored.record.owner if stored and is_held else None
    if others := [name for name in primaries(snapshot, group) if name not in (server, owner)]:
        return f"the instance on {others[0]} is already a primary"
    if (
        role_of(snapshot, group, server) == InstanceRole.PRIMARY
        and score(snapshot, group, server) is None
        and not has_diverged(snapshot, group, server)
    ):
        return None  # it ran before the cluster managed it
    return why_unpromotable(snapshot, group, server)


def eligibility_keys(
    snapshot: Snapshot, keys: Keys, group: str, server: str
) -> Iterator[tuple[str, int]]:
    """Yield the (key, revision) pairs that made `server` eligible, for the grant to compare."""
    for needed in needed_by(snapshot, group):
        name = instance_name(needed, server)
        for key, stored in (
            (keys.group(name), snapshot.ownerships.get(name)),
            (keys.release(name), snapshot.releases.get(name)),
        ):
            yield key, stored.mod_revision if stored else 0
    found = snapshot.specs.groups.get(group)
    by_attribute = found is not None and any(rule.attribute for rule in found.spec.placement)
    if by_attribute or has_one_primary(snapshot, group):
        attributes = snapshot.attributes.get(server)
        yield keys.attributes(server), attributes.mod_revision if attributes else 0
