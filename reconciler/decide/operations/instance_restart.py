"""Carries out `restart` for a resource that runs on every server.

The operation notes the epochs of the group's instances. They then take turns as after a changed
spec (`roles.instances.next_to_restart`), until each has a newer epoch.
"""

from reconciler.decide.actions import Advice, Write
from reconciler.decide.keys import Keys
from reconciler.decide.operations.recovery_lock import group_of
from reconciler.decide.operations.steps import finish, running, waiting_for
from reconciler.decide.ownership.departures import in_transit
from reconciler.decide.ownership.relations import online_on
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import FailureKind, Operation, OperationPhase
from reconciler.decide.records.maintenance import pause_words, resume_command
from reconciler.decide.roles import instances
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot, Stored
from specs.instances import in_plain_names, instance_name

TURN_S = 120.0
"""The default timeout for one instance's restart."""


def restart_step(snapshot: Snapshot, keys: Keys, stored: Stored[Operation]) -> Write | None:
    operation = stored.record
    group = group_of(snapshot, operation)
    cloned = snapshot.specs.cloned.get(group)
    if cloned is None or operation.target.removeprefix("resource/") not in cloned.resources:
        return finish(snapshot, keys, stored, False, f"{operation.target} has no instances")
    if operation.phase is OperationPhase.PENDING:
        return _begin(snapshot, keys, stored, group)
    epochs, serving = operation.epochs or {}, list(instances.in_service(snapshot, group))
    left = [s for s in serving if _epoch(snapshot, group, s) == epochs.get(s)]
    waits = instances.why_no_restart(snapshot, group) or _why_moving(snapshot, group)
    problem = _obstacle(snapshot, group) or _failure(snapshot, group, epochs)
    if problem is None and not (left or waits):
        done = ", ".join(server for server in serving if server in epochs)
        text = f"the instances of group {group} were restarted on {done}"
        return finish(snapshot, keys, stored, bool(done), text if done else "no instance is left")
    limit_s = operation.for_s or TURN_S
    if problem is None and snapshot.wall > operation.waits_since_wall + limit_s:
        text = f"no progress for {limit_s:g} s: {waits or 'an instance has not stopped'}"
        problem = Advice(text, f"clusterctl why group/{group}")
    if problem is not None:
        spared = f"; not restarted: {', '.join(left)}" if left else ""
        halted = Advice(f"the restart has halted: {problem.text}{spared}", problem.next_command)
        return finish(snapshot, keys, stored, False, halted)
    return waiting_for(keys, stored, _progress(left), snapshot.wall)


def _begin(snapshot: Snapshot, keys: Keys, stored: Stored[Operation], group: str) -> Write | None:
    if (obstacle := _obstacle(snapshot, group)) is not None:
        return finish(snapshot, keys, stored, False, obstacle)
    servers = list(instances.in_service(snapshot, group))
    problems = (
        f"on {server}, {why.removesuffix(' there')}"
        for server in snapshot.specs.servers_of(group)
        if (why := _why_unfit(snapshot, group, server, servers))
    )
    if problem := next(problems, "" if servers else "none of its servers is available"):
        text = f"the instances restart one at a time only while all are healthy: {problem}"
        return finish(snapshot, keys, stored, False, Advice(text, f"clusterctl why group/{group}"))
    epochs = {server: _epoch(snapshot, group, server) for server in servers}
    begun = stored.record.model_copy(update={"epochs": epochs, "waits_since_wall": snapshot.wall})
    return running(keys, Stored(begun, stored.mod_revision, stored.seen_at))


def _why_unfit(snapshot: Snapshot, group: str, server: str, serving: list[str]) -> str | None:
    """Explain why the others must not restart. Commits may depend on the one good replica."""
    if not instances.has_one_primary(snapshot, group):
        return instances.why_unhealthy(snapshot, group, server) if server in serving else None
    if server not in serving:
        return None if instances.why_unwanted(snapshot, group, server) else "the server is down"
    why = instances.why_unhealthy(snapshot, group, server)
    return why or instances.why_not_caught_up(snapshot, group, server)


def _epoch(snapshot: Snapshot, group: str, server: str) -> int:
    stored = snapshot.ownerships.get(instance_name(group, server))
    return stored.record.epoch if stored else 0


def _obstacle(snapshot: Snapshot, group: str) -> Advice | None:
    if (pause := pause_of_group(snapshot, group)) is not None:
        return Advice(pause_words(pause), resume_command(pause))
    if instances.why_group_is_stopped(snapshot, group) is not None:
        return Advice(f"group {group} is not running", f"clusterctl start group/{group}")
    return None


def _failure(snapshot: Snapshot, group: str, epochs: dict[str, int]) -> Advice | None:
    """Return the first failure of an instance since the restart began."""
    for server, epoch in epochs.items():
        verdict = snapshot.verdicts.get(instance_name(group, server))
        for one in verdict.record.failures if verdict else ():
            if one.epoch >= epoch and one.kind is not FailureKind.LOST:
                text = f"the instance on {server} has failed: {in_plain_names(one.reason, server)}"
                return Advice(text, f"clusterctl logs group/{group} --server {server}")
    return None


def _why_moving(snapshot: Snapshot, group: str) -> str | None:
    is_starting = runs(snapshot, group) and online_on(snapshot, group) is None
    return f"group {group} is not online" if is_starting or in_transit(snapshot, group) else None


def _progress(left: list[str]) -> str:
    if not left:
        return "waiting for the last instance to become healthy"
    return f"waiting for the restart on {', '.join(left)}"
