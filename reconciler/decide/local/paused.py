"""Acknowledges maintenance mode, once this server's actions in progress have finished."""

from reconciler.decide.actions import Write
from reconciler.decide.keys import Keys
from reconciler.decide.records import Phase
from reconciler.decide.records.maintenance import CLUSTER, Pause
from reconciler.decide.servers.membership import session_proven, slot_open
from reconciler.decide.snapshot import Snapshot


def confirm_pauses(snapshot: Snapshot, keys: Keys) -> list[Write]:
    """Return the writes by which this server acknowledges new pauses (maintenance mode).

    `clusterctl pause` waits for these acknowledgements.
    """
    writes = []
    for name, stored in sorted(snapshot.pauses.items()):
        pause = stored.record
        is_due = pause.until_wall and not pause.resumed_by and snapshot.me not in pause.confirmed
        if is_due and session_proven(snapshot) and not _is_busy(snapshot, pause):
            new = pause.model_copy(update={"confirmed": (*pause.confirmed, snapshot.me)})
            writes.append(Write(keys.pause(name), new, stored.mod_revision))
    return writes


def _is_busy(snapshot: Snapshot, pause: Pause) -> bool:
    """Return whether an action that maintenance mode must wait for is still running here."""
    slot = snapshot.fence_slot
    if slot is not None and slot_open(snapshot) and slot.record.executor == snapshot.me:
        return True
    busy = {
        f"group/{name}"
        for name, local in snapshot.local_groups.items()
        if not (local.paused or local.stuck or local.phase in (Phase.OFFLINE, Phase.FAILED))
    }
    for (server, monitor), status in snapshot.monitor_status.items():
        if server == snapshot.me and status.recovering:
            busy |= {f"monitor/{monitor}", *(f"group/{g}" for g in status.recovering_groups)}
    return bool(busy) if pause.target == CLUSTER else pause.target in busy
