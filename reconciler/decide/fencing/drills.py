"""Selects the servers to power off for a fence drill, a real test of their fencing."""

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from reconciler.decide.actions import Advice
from reconciler.decide.fencing.attempts import is_tried
from reconciler.decide.records import Drill, DrillStep, Identity, OperationKind
from reconciler.decide.servers.drain import cordon_of, groups_on, in_words, is_leaving
from reconciler.decide.servers.released import released_on
from reconciler.decide.snapshot import Snapshot
from specs.server import Server

LEVEL_FEATURE = "drill-level"
"""Agents with this feature honour `Operation.level`."""


def drilled(snapshot: Snapshot, server: str) -> bool:
    """Return whether a fence drill of the server is running.

    After a drill the server is powered on again, regardless of its `afterFence` setting.
    """
    stored = snapshot.drills.get(server)
    return stored is not None and stored.record.is_running


def is_returning(snapshot: Snapshot, server: str) -> bool:
    """Return whether a fence drill is powering the server on, or waits for it to boot."""
    return drilled(snapshot, server) and snapshot.drills[server].record.step is not DrillStep.OFF


def has_drilled_session(snapshot: Snapshot, server: str) -> bool:
    """Return whether the server's session is that of a boot which its drill may have ended."""
    session, fence = snapshot.sessions.get(server), snapshot.fences.get(server)
    boots = (snapshot.drills[server].record.boot_id, *(fence.record.covers if fence else ()))
    return session is not None and session.record.boot_id in boots


def device_digest(level: Mapping[str, Any]) -> str:
    """Return a digest of a fence level's spec. A new timeout does not call for a new drill."""
    fields = {name: value for name, value in level.items() if name != "timeout"}
    return hashlib.sha256(json.dumps(fields, sort_keys=True, default=str).encode()).hexdigest()[:12]


def drilled_levels(snapshot: Snapshot, server: str) -> tuple[int, ...]:
    """Return the fence levels that have powered off the server's present machine in a drill."""
    drill, identity = snapshot.drills.get(server), snapshot.identities.get(server)
    spec = snapshot.specs.servers.get(server)
    return levels_proven(
        spec, drill.record if drill else None, identity.record if identity else None
    )


def levels_proven(
    server: Server | None, drill: Drill | None, identity: Identity | None
) -> tuple[int, ...]:
    """Return what `drilled_levels` returns, from the records themselves."""
    if server is None or server.spec.fencing is None or drill is None:
        return ()
    if drill.uuid != (identity.uuid if identity else ""):
        return ()
    levels = enumerate(server.spec.fencing.levels)
    return tuple(number for number, level in levels if device_digest(level) in drill.proven)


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
        return Advice(f"{server} still owns {in_words(left)}", f"clusterctl drain {server}")
    if left := released_on(snapshot, server):
        text = f"group {left[0]} was released, and may run on {server}"
        return Advice(text, f"clusterctl why group/{left[0]}")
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
