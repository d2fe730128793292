"""Tells an OCF agent about its other instances, in the variables that Pacemaker uses."""

from collections.abc import Sequence

from reconciler.decide.records.roles import InstanceRole, Stage
from reconciler.decide.roles.changes import OPERATIONS, Notice
from reconciler.ports.probes import Sample
from reconciler.ports.roles import Siblings
from specs.instances import ALL_PRIMARY, ONCE, PROMOTABLE

_ROLES = {
    0: InstanceRole.REPLICA,
    190: InstanceRole.REPLICA,
    7: InstanceRole.STOPPED,
    8: InstanceRole.PRIMARY,
    191: InstanceRole.PRIMARY,
    9: InstanceRole.FAILED_PRIMARY,
}
_DONE = {"demote": "demoted", "stop": "stopped", "start": "running", "promote": "promoted"}


def role_in(said: Sample) -> InstanceRole:
    """Return the role that a monitor action has reported."""
    if said.exit_code is None:
        return InstanceRole.UNKNOWN
    return _ROLES.get(said.exit_code, InstanceRole.FAILED)


def clone_variables(
    runs: str, resource: str, server: str, siblings: Siblings, *, notify: bool
) -> dict[str, str]:
    """Return the environment that describes the instances of a resource; {} if it runs once."""
    if runs == ONCE:
        return {}
    servers = siblings.servers if server in siblings.servers else (*siblings.servers, server)
    meta = {
        "clone": str(servers.index(server)),
        "clone_max": str(len(servers)),
        "clone_node_max": "1",
        "globally_unique": "false",
        "notify": "true" if notify and runs in PROMOTABLE else "false",
    }
    if runs in PROMOTABLE:
        most = str(len(servers) if runs == ALL_PRIMARY else 1)
        meta |= {"promotable": "true", "master_max": most, "promoted_max": most}
        meta |= {"master_node_max": "1", "promoted_node_max": "1"}
    if siblings.notice is not None:
        meta |= _of_change(siblings.notice, resource, servers)
    return {f"OCF_RESKEY_CRM_meta_{name}": value for name, value in meta.items()}


def _of_change(notice: Notice, resource: str, servers: Sequence[str]) -> dict[str, str]:
    roles = {name: notice.roles.get(name, InstanceRole.STOPPED) for name in servers}
    # Agents wait for every active instance, so a failed one counts only if the change handles it.
    handled = {name for operation in OPERATIONS for name in getattr(notice.intent, operation)}
    active = [
        name
        for name, role in roles.items()
        if role.is_running or (role is not InstanceRole.STOPPED and name in handled)
    ]
    primaries = [name for name in active if roles[name].is_primary]
    replicas = [name for name in active if name not in primaries]
    lists = {name: getattr(notice.intent, name) for name in OPERATIONS}
    lists |= {"active": active, "master": primaries, "promoted": primaries}
    lists |= {"slave": replicas, "unpromoted": replicas}
    found = {"notify_all_uname": _joined(servers), "notify_available_uname": _joined(servers)}
    for name, listed in {**lists, "inactive": [s for s in servers if s not in active]}.items():
        known = [server for server in servers if server in listed]
        found[f"notify_{name}_resource"] = _joined(
            [f"{resource}:{servers.index(s)}" for s in known]
        )
        if name != "inactive":
            found[f"notify_{name}_uname"] = _joined(known)
    if notice.stage is not None:
        found |= {"notify_type": notice.stage.value, "notify_operation": notice.operation}
        key = _DONE[notice.operation] if notice.stage is Stage.POST else notice.operation
        found |= {"notify_key_type": notice.stage.value, "notify_key_operation": key}
    return found


def _joined(words: Sequence[str]) -> str:
    return " ".join(words) or " "  # agents compare an empty list with one space
