"""Answers what the tools of resource agents, such as crm_mon, need to know about instances."""

from reconciler.decide.keys import Keys
from reconciler.decide.records import Phase
from reconciler.decide.records.roles import InstanceRole, Stage
from reconciler.decide.roles.changes import is_taken
from reconciler.decide.roles.first_primary import awaits_choice
from reconciler.decide.roles.instances import is_granted, may_rival_a_primary, status_of
from reconciler.decide.servers.membership import (
    Standing,
    owned_by,
    proven_off,
    session_of,
    session_proven,
    standing,
    unreadable,
)
from reconciler.decide.servers.proofs import proof_of_stop
from reconciler.decide.servers.store_life import in_doubt
from reconciler.decide.snapshot import Snapshot
from specs.instances import instance_name, plain_name

_ROLE_AFTER = {
    "demote": InstanceRole.REPLICA,
    "stop": InstanceRole.STOPPED,
    "start": InstanceRole.REPLICA,
    "promote": InstanceRole.PRIMARY,
}


def is_member(snapshot: Snapshot, server: str) -> bool:
    """Return whether agents see the server as online: its attributes count while it has a session.

    Missed heartbeats do not end that. Agents lower the score of a stale replica only if it is
    online, and it may be back a moment later.
    """
    return server == snapshot.me or session_of(snapshot, server) is not None


def is_unclean(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server is lost, and nothing proves that its resources have stopped.

    Agents take a lost server that is not unclean for one that is off, and go on without it.
    """
    found = standing(snapshot, server)
    if server == snapshot.me or found in (Standing.ONLINE, Standing.SUSPECT):
        return False
    if not session_proven(snapshot):
        return True  # it may have been given resources since the proofs that are known here
    keys, specs = Keys(snapshot.specs.cluster.metadata.name), snapshot.specs
    if unreadable(snapshot, keys.session(server), *map(keys.group, specs.groups)) is not None:
        return True
    if found is Standing.FENCED:
        return False
    instances = (instance_name(g, server) for g in specs.cloned if server in specs.servers_of(g))
    if in_doubt(snapshot, server) or any(name not in snapshot.ownerships for name in instances):
        return True  # it may run what the cluster has not started
    owned = owned_by(snapshot).get(server, {}).values()
    return any(proof_of_stop(snapshot, stored.record) is None for stored in owned)


def instance_roles(snapshot: Snapshot) -> dict[str, dict[str, str]]:
    """Map each resource that runs on every server to its role on each server where it is active."""
    found: dict[str, dict[str, str]] = {}
    for group, cloned in snapshot.specs.cloned.items():
        found |= {name: {} for name in cloned.resources}
        for server in snapshot.specs.servers_of(group):
            status = status_of(snapshot, group, server)
            for one in status.resources if status else ():
                if one.state == "active" and plain_name(one.name) in cloned.resources:
                    found[plain_name(one.name)][server] = one.role or "started"
        if cloned.promotable in found:
            roles = found[cloned.promotable] | _roles_in_change(snapshot, group)
            if awaits_choice(snapshot, group):
                # A Redis that restarts or is demoted would replace its data with a primary's.
                roles = {s: r for s, r in roles.items() if r != InstanceRole.PRIMARY}
            found[cloned.promotable] = {s: r for s, r in roles.items() if r != InstanceRole.STOPPED}
    return found


def may_only_score_itself(snapshot: Snapshot, resource: str) -> bool:
    """Return whether the scores of the other servers are another server's business.

    A replica that was promoted by hand would else disqualify the real primary, and take its place.
    """
    found = snapshot.specs.resources.get(instance_name(resource, snapshot.me))
    return found is not None and may_rival_a_primary(snapshot, plain_name(found.spec.group))


def _roles_in_change(snapshot: Snapshot, group: str) -> dict[str, str]:
    """Return the roles that a step under way knows. Status reports can be a step behind.

    A Redis replica that starts without seeing the primary would never connect to it.
    """
    stored = snapshot.changes.get(group)
    if stored is None or (change := stored.record).stage is Stage.ROLL_CALL:
        return {}
    if change.actor != snapshot.me and not is_taken(snapshot, change):
        return {}
    roles = {server: role for server, role in change.roles.items() if role.is_running}
    for operation in (*change.finished, *[change.operation] * (change.stage is Stage.POST)):
        roles |= dict.fromkeys(getattr(change.intent, operation), _ROLE_AFTER[operation])
    return {s: role.value for s, role in roles.items() if is_granted(snapshot, group, s)}


def right_to_write(snapshot: Snapshot, resource: str) -> tuple[tuple[str, int], ...] | None:
    """Return the (key, revision) pairs on which an instance's write of an attribute depends.

    Return None if it must not write: a server that was fenced, or that still runs a group which has
    a new owner, could otherwise change the scores that choose the next primary.
    """
    found = snapshot.specs.resources.get(instance_name(resource, snapshot.me))
    if found is None:
        return ()
    keys, group = Keys(snapshot.specs.cluster.metadata.name), plain_name(found.spec.group)
    owned, local = snapshot.ownerships.get(group), snapshot.local_groups.get(group)
    runs_here = local is not None and local.phase is not Phase.OFFLINE
    is_deposed = runs_here and owned is not None and owned.record.owner not in (None, snapshot.me)
    if is_deposed or proven_off(snapshot, snapshot.me, snapshot.boot_id):
        return None
    compared = {
        keys.group(found.spec.group): snapshot.ownerships.get(found.spec.group),
        keys.group(group): owned,
        keys.fence(snapshot.me): snapshot.fences.get(snapshot.me),
    }
    return tuple((key, stored.mod_revision if stored else 0) for key, stored in compared.items())
