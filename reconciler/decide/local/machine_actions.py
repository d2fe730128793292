"""Decides when a server stops its agent, reboots or shuts down as a final recovery action.

Two limits apply to final actions. The other servers must form a majority without this server. The
number of actions within a time window is limited, across reboots.

These limits do not apply to safety mechanisms: the dead-man timer, the watchdog, and the reset
after a failed stop.
"""

from collections.abc import Container, Iterable
from enum import StrEnum

from reconciler.decide.actions import ActOnMachine, Effect, ForgetMachineActions, Write
from reconciler.decide.fencing.drills import drilled_levels
from reconciler.decide.keys import Keys
from reconciler.decide.ownership.final_actions import failure_limit, reached_before
from reconciler.decide.records import (
    CauseCode,
    Operation,
    OperationKind,
    OperationPhase,
    Requester,
    Wanted,
)
from reconciler.decide.records.maintenance import pause_words
from reconciler.decide.records.surveys import FEATURE
from reconciler.decide.servers.cluster_stop import is_cluster_stopped
from reconciler.decide.servers.drain import cordon_of, in_procedure, is_leaving, is_shutdown
from reconciler.decide.servers.membership import Standing, session_proven, standing
from reconciler.decide.servers.pause import pause_of, pause_of_group, pause_on
from reconciler.decide.servers.spare_vote import partner, spare_can_replace, spare_replaces
from reconciler.decide.snapshot import Snapshot
from reconciler.decide.wall_time import is_recent
from specs.scalars import format_duration


class MachineAction(StrEnum):
    """A final recovery action that a server can apply to itself.

    STOP_AGENT, SHUTDOWN and REBOOT first wait a limited time for the groups to move away. The other
    actions take effect immediately.
    """

    STOP_AGENT = "stop-agent"
    SHUTDOWN = "shutdown"
    REBOOT = "reboot"
    CRASH = "crash"
    POWER_OFF = "power-off"
    POWER_CYCLE = "power-cycle"


IN_ORDER = (MachineAction.STOP_AGENT, MachineAction.SHUTDOWN, MachineAction.REBOOT)
OF_GROUPS = {
    "power-off-server": MachineAction.SHUTDOWN,
    "reboot-server": MachineAction.REBOOT,
}


def machine_obstacle(snapshot: Snapshot, action: str = MachineAction.REBOOT) -> str:
    """Explain why this server must not take a final action on itself; "" if it may."""
    if not session_proven(snapshot):
        return "a final action needs a valid store session, which this server does not have"
    if (pause := pause_on(snapshot, snapshot.me)) is not None:
        return pause_words(pause)
    if is_cluster_stopped(snapshot):
        return "the cluster is stopped"
    return needed_by_the_rest(snapshot) or needs_drill(snapshot, action) or limit_reached(snapshot)


def why_withdrawn(snapshot: Snapshot, groups: Iterable[str], monitor: str) -> str:
    """Explain why a final action in progress must be withdrawn; "" if it may go on.

    `groups` ran here when it began, and may have been released since. `monitor` requested it.
    """
    of_groups = (pause_of_group(snapshot, group) for group in groups)
    of_monitor = pause_of(snapshot, f"monitor/{monitor}") if monitor else None
    pause = pause_on(snapshot, snapshot.me) or of_monitor or next(filter(None, of_groups), None)
    if pause is not None:
        return pause_words(pause)
    return "the cluster is stopped" if is_cluster_stopped(snapshot) else ""


def shares_drain(snapshot: Snapshot) -> bool:
    """Return whether withdrawing the drain of a final action could end another drain with it."""
    shutdown: Operation | None = None
    # By revision, because an id follows the clock of whoever made the request.
    for stored in sorted(snapshot.operations.values(), key=lambda one: one.mod_revision):
        one = stored.record
        if one.target != f"server/{snapshot.me}" or one.requester is Requester.FINAL_ACTION:
            continue
        if one.kind is OperationKind.DRAIN and one.boot_id == snapshot.boot_id:
            shutdown = one
        elif one.kind is OperationKind.UNDRAIN and one.phase is not OperationPhase.FAILED:
            # An undrain that has begun is older than a drain that has not, whatever its revision.
            is_older = shutdown is not None and _is_pending(shutdown) and not _is_pending(one)
            shutdown = shutdown if is_older else None
    if shutdown is not None:
        return True
    if (cordon := cordon_of(snapshot, snapshot.me)) is None:
        return False
    if cordon.boot_id:
        return is_shutdown(cordon)
    # A coordinator of 0.2.0 or older would end the operator's drain as well.
    deciders = [snapshot.coordinator.record.server] if snapshot.coordinator else snapshot.sessions
    sessions = map(snapshot.sessions.get, deciders)
    return any(one is None or FEATURE not in one.record.features for one in sessions)


def _is_pending(operation: Operation) -> bool:
    return operation.phase is OperationPhase.PENDING


def needs_drill(snapshot: Snapshot, action: str) -> str:
    """Explain why a pair would lose its store by an action that hands over no vote, or ""."""
    me, other = snapshot.me, partner(snapshot, snapshot.me)
    if other is None or action in IN_ORDER:
        return ""
    if spare_replaces(snapshot, me) or drilled_levels(snapshot, me):
        return ""
    return f"{other} would lose the store, because no fence device of {me} has passed a drill"


def needed_by_the_rest(snapshot: Snapshot) -> str:
    """Explain why the servers that stay need this one for their majority; "" if they do not.

    One fault often hits several servers at once. Of those that are leaving, the first one goes.
    """
    turns = {n: one.mod_revision for n, one in snapshot.cordons.items() if is_leaving(snapshot, n)}
    for name, stored in snapshot.departures.items():
        if has_announced(snapshot, name):
            turns[name] = min(stored.mod_revision, turns.get(name, stored.mod_revision))
    own = turns.get(snapshot.me, float("inf"))
    earlier = {name for name, turn in turns.items() if (turn, name) < (own, snapshot.me)}
    return needed_here(snapshot, earlier)


def has_announced(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server has announced a final action in its current session."""
    stored, session = snapshot.departures.get(server), snapshot.sessions.get(server)
    if stored is None or session is None:
        return False
    return stored.record.incarnation == session.record.incarnation


def own_departure(snapshot: Snapshot, keys: Keys) -> tuple[Write, ...]:
    """Return the write that deletes the announcement of a final action that was not taken."""
    stored = snapshot.departures.get(snapshot.me)
    if stored is None or snapshot.departing:
        return ()
    return (Write(keys.departure(snapshot.me), None, stored.mod_revision),)


def needed_here(snapshot: Snapshot, leaving: Container[str] = ()) -> str:
    """Explain why the other servers would lack a majority without this one; "" if they have one."""
    others = [name for name in snapshot.specs.servers if name != snapshot.me]
    staying = (name for name in others if not in_procedure(snapshot, name) and name not in leaving)
    online = sum(standing(snapshot, name) is Standing.ONLINE for name in staying)
    if online == 0:
        return "this is the last healthy server"
    if online * 2 <= len(others) + 1 and not spare_can_replace(snapshot, snapshot.me):
        return "the other servers would have no majority without this one"
    return ""


def limit_reached(snapshot: Snapshot) -> str:
    """Return a message if this server has reached its limit of final actions; otherwise ""."""
    limit = snapshot.specs.cluster.spec.reboot_limit
    recent = [a for a in snapshot.machine_actions if is_recent(a.wall, limit.window, snapshot.wall)]
    if len(recent) < limit.max:
        return ""
    return (
        f"the reboot limit is reached ({limit.max} in {format_duration(limit.window)}): "
        f"clusterctl clear server/{snapshot.me}"
    )


def plan_machine(snapshot: Snapshot) -> tuple[Effect, ...]:
    """Return the final actions, such as a reboot, that this server must now apply to itself.

    An action is due when a group has failed too often, and its last failure was on this server
    since it booted. If an operator has cleared the count of final actions, the result also includes
    the order to reset that count.
    """
    effects: list[Effect] = []
    if snapshot.machine_actions:
        cleared = _cleared_wall(snapshot)
        if any(action.wall <= cleared for action in snapshot.machine_actions):
            effects.append(ForgetMachineActions(cleared))
    judged = sorted(snapshot.specs.groups.keys() & snapshot.verdicts.keys())
    effects.extend(filter(None, (_final_action(snapshot, name) for name in judged)))
    return tuple(effects)


def _cleared_wall(snapshot: Snapshot) -> float:
    """Return when an operator last cleared this server's count of final actions.

    The time comes from the coordinator's clock. The operator's clock could be hours ahead, and
    actions within those hours would then not be counted.
    """
    done = (
        stored.record.finished_wall or float("-inf")
        for stored in snapshot.operations.values()
        if stored.record.kind is OperationKind.CLEAR
        and stored.record.target == f"server/{snapshot.me}"
        and stored.record.phase is OperationPhase.DONE
    )
    past = (at for at in done if is_recent(at, float("inf"), snapshot.wall))
    return max(past, default=float("-inf"))


def _final_action(snapshot: Snapshot, name: str) -> ActOnMachine | None:
    """Return the group's final action if it is due on this server; otherwise None.

    The action is taken at most once per epoch. After a reboot the boot id no longer matches, and a
    restarted agent finds the action in its saved list.
    """
    stored, release = snapshot.ownerships.get(name), snapshot.releases.get(name)
    verdict = snapshot.verdicts.get(name)
    if stored is None or release is None or verdict is None:
        return None
    record, given_up = stored.record, release.record
    parked = record.owner is None and record.wanted is Wanted.ONLINE
    mine = (given_up.server, given_up.boot_id) == (snapshot.me, snapshot.boot_id)
    if not (parked and mine and given_up.epoch == record.epoch):
        return None
    limit = failure_limit(snapshot, name, verdict.record.failures)
    action = OF_GROUPS.get(limit.action)
    if action is None or not limit.is_reached or given_up.cause_code is not CauseCode.FAILED:
        return None
    # The group is retried afterwards; its later failures must not take down another server.
    if not reached_before(snapshot, name, verdict.record.failures).isdisjoint(OF_GROUPS):
        return None
    key = f"{name}/{record.epoch}"
    if any(taken.key == key for taken in snapshot.machine_actions):
        return None
    pause = pause_of_group(snapshot, name)
    obstacle = machine_obstacle(snapshot) or (pause_words(pause) if pause else "")
    return ActOnMachine(action.value, f"group {name} {record.cause}", key, obstacle, name)
