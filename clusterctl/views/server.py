"""Builds the displayed state of each server, using only the records in the store."""

from dataclasses import dataclass
from typing import Any

from clusterctl.views.group import iso
from clusterctl.views.liveness import doubt, ears, fence_reason
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import (
    Drill,
    FenceRecord,
    FencingTest,
    FinalActionTaken,
    Hold,
    Session,
)

ONLINE, SUSPECT, OFFLINE, FENCED, UNKNOWN = "online", "suspect", "offline", "fenced", "unknown"


@dataclass(frozen=True, slots=True)
class SelfTestView:
    """The result of a self-test of this server's fence device, run by the server `by`.

    `live` is false if `by` has no session now, so the result may be outdated.
    """

    by: str
    test: FencingTest
    age_s: float | None
    live: bool

    def to_json(self) -> dict[str, Any]:
        return {
            "by": self.by,
            "level": self.test.level,
            "ok": self.test.ok,
            "detail": self.test.detail,
            "guid": self.test.guid,
            "at": iso(self.test.at_wall),
            "ageSeconds": None if self.age_s is None else round(self.age_s, 1),
            "durationMs": self.test.duration_ms,
            "live": self.live,
        }


@dataclass(frozen=True, slots=True)
class ServerView:
    """A server as shown to users.

    `heartbeats` has the state of the heartbeats that this server receives, as {peer: {network:
    state}}. It is empty if the server has no session. `heard_by` lists the live servers that
    receive this server's heartbeats.
    """

    name: str
    state: str
    reasons: tuple[str, ...] = ()
    boot_id: str = ""
    version: str = ""
    revision: int = 0
    store: str = UNKNOWN
    coordinator: bool = False
    groups: tuple[str, ...] = ()
    heartbeats: dict[str, dict[str, str]] | None = None
    heard_by: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    tests: tuple[SelfTestView, ...] = ()
    last_fence: FenceRecord | None = None
    last_drill: Drill | None = None
    fence_in_progress: str = ""
    fencing_levels: tuple[str, ...] = ()
    drilled_levels: tuple[int, ...] = ()
    reported_wall: float = 0.0
    hold: Hold | None = None
    watchdog_s: float = 0.0
    final_actions: tuple[FinalActionTaken, ...] = ()

    def hold_json(self) -> dict[str, Any] | None:
        """Return the server's hold (how long its agent may stay stopped) as JSON.

        Return None if it has none.
        """
        if self.hold is None:
            return None
        return {
            "until": iso(self.hold.until_wall),
            "inForce": self.hold.in_force,
            "who": self.hold.who,
            "why": self.hold.why,
        }

    @property
    def fencing_ok(self) -> bool | None:
        """Return whether all current self-tests of the fence device passed.

        Return None if there are none.
        """
        live = [test for test in self.tests if test.live]
        return all(test.test.ok for test in live) if live else None

    def to_json(self) -> dict[str, Any]:
        return {
            "state": self.state,
            "reasons": list(self.reasons),
            "bootId": self.boot_id,
            "version": self.version,
            "revision": self.revision,
            "store": self.store,
            "coordinator": self.coordinator,
            "groups": list(self.groups),
            "heartbeats": self.heartbeats or {},
            "heardBy": list(self.heard_by),
            "warnings": list(self.warnings),
            "reported": iso(self.reported_wall),
            "hold": self.hold_json(),
            "watchdogSeconds": self.watchdog_s or None,
            "finalActions": [
                {"action": a.action, "reason": a.reason, "at": iso(a.at_wall)}
                for a in self.final_actions
            ],
            "fencing": {
                "levels": list(self.fencing_levels),
                "drilledLevels": list(self.drilled_levels),
                "ok": self.fencing_ok,
                "tests": [test.to_json() for test in self.tests],
                "inProgress": self.fence_in_progress,
                "last": _fence_json(self.last_fence),
                "drill": _drill_json(self.last_drill),
            },
        }


def _fence_json(record: FenceRecord | None) -> dict[str, Any] | None:
    if record is None:
        return None
    return {
        "outcome": str(record.outcome),
        "provesOff": record.proves_off,
        "covers": list(record.covers),
        "executor": record.executor,
        "detail": record.detail,
        "at": iso(record.at_wall),
        "durationMs": record.duration_ms,
    }


def _drill_json(record: Drill | None) -> dict[str, Any] | None:
    if record is None:
        return None
    return {
        "result": "running" if record.is_running else "passed" if record.passed else "failed",
        "step": str(record.step),
        "detail": record.detail,
        "at": iso(record.ended_wall or record.began_wall),
        "who": record.who,
    }


def server_view(
    server: str,
    records: StoredRecords,
    *,
    now_wall: float = 0.0,
    fencing_levels: tuple[str, ...] = (),
) -> ServerView:
    """Build the displayed state of a server from the current records. `now_wall` is only used
    for the ages of self-tests."""
    session = records.sessions.get(server)
    status = records.server_status.get(server)
    fresh = status if session and status and status.boot_id == session.boot_id else None
    heard_by, _ = ears(server, records)
    state, reasons = _state(server, records, session, heard_by)
    boot_id = session.boot_id if session else (status.boot_id if status else "")
    slot = records.fence_slot
    being_fenced = slot is not None and slot.victim == server
    return ServerView(
        name=server,
        state=state,
        reasons=reasons,
        boot_id=boot_id,
        version=session.version if session else "",
        revision=fresh.revision if fresh else 0,
        store=fresh.store if fresh else UNKNOWN,
        coordinator=records.coordinator is not None and records.coordinator.server == server,
        groups=tuple(records.groups_on.get(server, ())),
        heartbeats={peer: dict(paths) for peer, paths in fresh.heartbeats.items()} if fresh else {},
        heard_by=heard_by,
        warnings=fresh.warnings if fresh else (),
        tests=_tests(server, records, now_wall),
        last_fence=records.fences.get(server),
        last_drill=records.drills.get(server),
        fence_in_progress=f"{slot.executor}: {fence_reason(slot.reason)}"
        if slot and being_fenced
        else "",
        fencing_levels=fencing_levels,
        reported_wall=status.at_wall if status else 0.0,
        hold=records.holds.get(server),
        watchdog_s=session.watchdog_s if session else 0.0,
        final_actions=fresh.final_actions if fresh else (),
    )


def _state(
    server: str, records: StoredRecords, session: Session | None, heard_by: tuple[str, ...]
) -> tuple[str, tuple[str, ...]]:
    why = doubt(server, records)
    slot = records.fence_slot
    fence = records.fences.get(server)
    proof = fence.proof_for(session.boot_id) if session and fence else None
    if proof is not None and fence is not None:
        return FENCED, (f"{proof} by {fence.executor}",)
    if session is not None or (slot is not None and slot.victim == server):
        return (SUSPECT, (why,)) if why else (ONLINE, ())
    if fence is not None and fence.proves_off and not _seen_after(server, fence, records):
        return FENCED, (f"{fence.outcome} by {fence.executor}",)
    owned = records.groups_on.get(server, [])
    reasons = (
        [f"has no store session and is not confirmed powered off; still owns {', '.join(owned)}"]
        if owned
        else []
    )
    if fence is not None and not fence.proves_off and not _seen_after(server, fence, records):
        reasons.append(
            f"last fence {fence.outcome}" + (f": {fence.detail}" if fence.detail else "")
        )
    if heard_by:
        text = f"has no store session, but its heartbeats still arrive at {', '.join(heard_by)}"
        return SUSPECT, (text, *reasons)
    if owned:
        return UNKNOWN, tuple(reasons)
    if server not in records.server_status:
        return UNKNOWN, ("this server has never reported", *reasons)
    return OFFLINE, ("has no store session: its agent is stopped or the server is down", *reasons)


def _seen_after(server: str, fence: FenceRecord, records: StoredRecords) -> bool:
    """Return whether there is evidence that the server has booted again since it was fenced."""
    boots = {records.groups[name].boot_id for name in records.groups_on.get(server, [])}
    if (status := records.server_status.get(server)) is not None:
        boots.add(status.boot_id)
    return bool(boots - {"", *fence.covers, *fence.earlier})


def _tests(server: str, records: StoredRecords, now_wall: float) -> tuple[SelfTestView, ...]:
    found = []
    for reporter, test in records.tests_of.get(server, ()):
        session = records.sessions.get(reporter)
        live = session is not None and session.boot_id == records.server_status[reporter].boot_id
        age = max(0.0, now_wall - test.at_wall) if now_wall and test.at_wall else None
        found.append(SelfTestView(reporter, test, age, live))
    return tuple(found)
