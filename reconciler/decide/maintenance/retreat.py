"""Moves groups back to their last working server when they fail during an update.

A failing group may fail over in the meantime, which cancels an ordinary move-back. The move-back is
therefore repeated until the group has arrived, an operator has intervened, or the step has timed
out.
"""

from reconciler.decide.actions import Write
from reconciler.decide.maintenance.progress import Progress
from reconciler.decide.maintenance.requests import request, requested_groups
from reconciler.decide.maintenance.return_order import why_not_home
from reconciler.decide.maintenance.way_back import ways_back
from reconciler.decide.ownership.waits import runs
from reconciler.decide.records import OperationKind
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.snapshot import Snapshot


def plan_retreat(progress: Progress) -> list[Write]:
    """Return the next writes that move groups back to their old servers after a failed update."""
    procedure, snapshot, keys = progress.procedure, progress.snapshot, progress.keys
    in_time = progress.waited_s < procedure.step_timeout_s
    left = {g: s for g, s in procedure.retreat.items() if in_time and _is_due(snapshot, g, s)}
    if left != procedure.retreat:
        return progress.note(retreat=left)
    requested = requested_groups(snapshot)
    idle = {g: s for g, s in left.items() if g not in requested and not pause_of_group(snapshot, g)}
    for group, home in sorted(idle.items()):
        if _has_failed(snapshot, group) and not why_not_home(snapshot, group, home):
            asked = {"to": home, "who": procedure.who, "why": "move-back after a failed update"}
            return progress.guarded([request(snapshot, keys, OperationKind.START, group, **asked)])
    return progress.guarded(ways_back(snapshot, keys, idle, procedure.who))


def _is_due(snapshot: Snapshot, group: str, home: str) -> bool:
    owned = snapshot.ownerships.get(group)
    if owned is None or group not in snapshot.specs.groups:
        return False
    last = snapshot.operations.get(owned.record.operation)
    if last is not None and not last.record.move_back:
        return False
    return owned.record.owner != home or owned.record.releasing


def _has_failed(snapshot: Snapshot, group: str) -> bool:
    """Return whether the group is down because its last run failed.

    Its failover policy may then prevent an automatic restart.
    """
    verdict, epoch = snapshot.verdicts.get(group), snapshot.ownerships[group].record.epoch
    failures = verdict.record.failures if verdict else ()
    return not runs(snapshot, group) and any(failure.epoch == epoch for failure in failures)
