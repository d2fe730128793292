"""Selects the servers to power off for a fence drill, a real test of their fencing."""

from reconciler.decide.actions import Advice
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.records import DrillStep, OperationKind
from reconciler.decide.servers.drain import cordon_of, groups_on, is_leaving
from reconciler.decide.snapshot import Snapshot


def drilled(snapshot: Snapshot, server: str) -> bool:
    """Return whether a fence drill of the server is running.

    After a drill the server is always powered on again, regardless of its `afterFence` setting.
    """
    stored = snapshot.drills.get(server)
    return stored is not None and stored.record.is_running


def drills_asked(snapshot: Snapshot) -> list[str]:
    """Return the servers for which a fence drill is requested or running."""
    return sorted(
        stored.record.target.removeprefix("server/")
        for stored in snapshot.operations.values()
        if stored.record.is_open and stored.record.kind is OperationKind.FENCE_DRILL
    )


def why_in_use(snapshot: Snapshot, server: str) -> Advice | None:
    """Explain why the server cannot be powered off for a fence drill, and suggest a command.

    Return None if the server is drained.
    """
    cordon = cordon_of(snapshot, server)
    if cordon is None:
        return Advice(f"{server} is not drained", f"clusterctl drain {server}")
    if is_leaving(snapshot, server):
        return Advice(f"{server} is being shut down", f"clusterctl describe server/{server}")
    if left := groups_on(snapshot, server):
        return Advice(f"{server} still owns {', '.join(left)}", f"clusterctl drain {server}")
    return None


def to_switch_off(snapshot: Snapshot) -> list[str]:
    """Return the servers to power off for a drill, leaving out those that are in use.

    A server stays listed until an attempt has succeeded or all attempts have failed.
    """
    return [
        name
        for name, stored in sorted(snapshot.drills.items())
        if stored.record.is_running
        and stored.record.step is DrillStep.OFF
        and not is_tried(snapshot, name, stored.mod_revision)
        and why_in_use(snapshot, name) is None
    ]
