"""Publishes the status of this server, and of the groups, monitors and mirrors on it.

Only changes are written. A status is never used as proof that something has stopped, but a reset
for a failed stop waits until the status is stored.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from reconciler.decide.local.machine_actions import limit_reached
from reconciler.decide.records import (
    FencingTest,
    FinalActionTaken,
    GroupStatus,
    MonitorStatus,
    Phase,
    Record,
    ServerStatus,
)
from reconciler.decide.servers.store_life import doubt
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import until_next_look
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.state import AgentState
from reconciler.ports.store import Delete, Indeterminate, Put, StoreError, Transaction, Unchanged

REFRESH_S = 5.0
SETTLE_S = 0.02
SETTLES_OF_A_START = 5
BUSY_SETTLE_S = 0.25
OPERATIONS_PER_WRITE = 60
LATE_WRITE_S = 30.0
"""How long after the store is reachable again a timed-out write may still take effect."""


class StatusLoop:
    """Writes the status records of this server."""

    def __init__(
        self,
        state: AgentState,
        runners: Callable[[], Mapping[str, GroupRunner]],
        tests: Mapping[tuple[str, int], FencingTest],
        version: str,
    ) -> None:
        self._state, self._runners, self._tests = state, runners, tests
        self._version = version
        # None: the stored value is unknown, so the key must be written or deleted again.
        self._written: dict[str, bytes | None] = {}
        self._timed_out: set[str] = set()
        self._rewrite_at: float | None = None
        self._store_id = ""
        self._revisions: dict[str, int] = {}
        self._texts: dict[str, tuple[Record, bytes]] = {}
        self._found: dict[str, Any] = {}
        self._reported: ServerStatus | None = None
        self._wake = state.new_wake()

    async def run(self) -> None:
        state = self._state
        while True:
            self._wake.clear()
            try:
                await self._publish()
            except StoreError as error:
                state.events.emit("status_write_failed", error=str(error))
                await state.clock.sleep(state.jitter(0.5))
                continue
            await until_next_look(state, self._wake, REFRESH_S)
            await self._gather()

    async def _gather(self) -> None:
        """Wait briefly to batch changes, because each write wakes all agents.

        A group that starts quickly is thus reported only once, together with other groups.
        """
        clock = self._state.clock
        if self._starting() > 2:
            await clock.sleep(BUSY_SETTLE_S)
            return
        for _ in range(SETTLES_OF_A_START):
            await clock.sleep(SETTLE_S)
            if not self._starting():
                return

    def _starting(self) -> int:
        return sum(group.phase is Phase.STARTING for group in self._state.local_groups.values())

    async def _publish(self) -> None:
        self._invalidate()
        wanted = self._wanted()
        changed = [key for key, value in wanted.items() if self._written.get(key) != value]
        gone = sorted({*self._written, *self._left_behind()} - set(wanted))
        operations: list[Put | Delete] = [Put(key, wanted[key]) for key in changed]
        operations += [Delete(key) for key in gone]
        for start in range(0, len(operations), OPERATIONS_PER_WRITE):
            part = tuple(operations[start : start + OPERATIONS_PER_WRITE])
            keys = [operation.key for operation in part]
            self._written.update(dict.fromkeys(keys))
            try:
                await self._commit(part)
            except Indeterminate:
                self._timed_out.update(keys)
                self._rewrite_at = None
                raise
            for operation in part:
                if isinstance(operation, Put):
                    self._written[operation.key] = operation.value
                else:
                    self._written.pop(operation.key, None)
                    self._revisions.pop(operation.key, None)
        if self._timed_out and self._rewrite_at is None:
            self._rewrite_at = self._state.clock.now() + LATE_WRITE_S

    def _invalidate(self) -> None:
        """Forget which statuses were already stored, so that they are written again.

        A delayed write or a restore of the store may have replaced them.
        """
        state = self._state
        if self._rewrite_at is not None and state.clock.now() >= self._rewrite_at:
            self._written.update(dict.fromkeys(sorted(self._timed_out)))
            self._timed_out, self._rewrite_at = set(), None
        if self._store_id != state.cache.store_id:
            self._store_id, self._written = state.cache.store_id, dict.fromkeys(self._written)

    async def _commit(self, part: tuple[Put | Delete, ...]) -> None:
        """Write a batch of status records, with the first key as the transaction's guard.

        The guard lets the store's client send the write to several members at once. This avoids a
        delay right after a server crash, when operators need the remaining servers' reports. No
        other server writes these keys.
        """
        guard = next((op for op in part if isinstance(op, Put)), None)
        if guard is None:
            await self._state.store.commit(Transaction((), part))
            return
        value = _with_nonce(guard.value, self._state.nonce())
        operations = tuple(Put(op.key, value) if op is guard else op for op in part)
        for _ in range(2):
            known = self._revisions.get(guard.key, 0)
            transaction = Transaction((Unchanged(guard.key, known),), operations, guard.key)
            result = await self._state.store.commit(transaction, timeout_s=1.0)
            if result.succeeded:
                self._revisions |= {op.key: result.revision for op in part if isinstance(op, Put)}
                return
            # An earlier agent of this server wrote this version, so replace that one.
            found = result.found.get(guard.key)
            self._revisions[guard.key] = found.mod_revision if found else 0
        raise Indeterminate("another process is writing this server's status")

    def _left_behind(self) -> list[str]:
        """Return the keys of monitors and mirrors that an earlier agent of this server wrote.

        Some of these monitors and mirrors may no longer exist.
        """
        state, found = self._state, list[str]()
        if state.monitors_known:
            mine = (name for server, name in state.cache.monitor_status if server == state.me)
            found += [state.keys.monitor_status(state.me, name) for name in mine]
        if state.mirror_sides_known:
            mine = (name for server, name in state.cache.mirror_status if server == state.me)
            found += [state.keys.mirror_status(state.me, name) for name in mine]
        return found

    def soon(self) -> None:
        """Schedule a status write without waking the other loops; no decision depends on it."""
        self._wake.set()

    def is_stored(self, monitor: MonitorStatus) -> bool:
        """Return whether exactly this status of the monitor is in the store.

        A monitor uses this to confirm that a recovery step was recorded before it takes the step.
        """
        key = self._state.keys.monitor_status(monitor.server, monitor.monitor)
        return self._written.get(key) == monitor.to_bytes()

    def _wanted(self) -> dict[str, bytes]:
        state, keys = self._state, self._state.keys
        records: dict[str, Record] = {
            keys.monitor_status(state.me, name): status
            for name, status in sorted(state.monitors.items())
        }
        for name, side in sorted(state.mirror_sides.items()):
            records[keys.mirror_status(state.me, name)] = side
        if state.strays is not None and state.cache.status_synced.is_set():
            records[keys.server_strays(state.me)] = state.strays
        if state.links is not None:
            records[keys.server_links(state.me)] = state.links
        if state.readiness is not None:
            records[keys.server_readiness(state.me)] = state.readiness
        snapshot = state.snapshot()
        doubted = doubt(snapshot) if snapshot is not None else None
        if state.own_session is not None or doubted is not None or state.specs_refusal:
            records[keys.server_status(state.me)] = self._server(snapshot, doubted)
        for group, runner in sorted(self._runners().items()):
            status = runner.status()
            if status.phase is Phase.OFFLINE and not self._owns(group):
                continue
            if not state.cache.status_synced.is_set():
                continue  # an earlier agent's status may be the only record of what has run
            if status.stuck or not self._reset_is_uncounted(group):
                records[keys.group_status(state.me, group)] = self._with_earlier_boot(status)
        self._texts = {key: self._text(key, record) for key, record in records.items()}
        return {key: text for key, (_, text) in self._texts.items()}

    def _text(self, key: str, record: Record) -> tuple[Record, bytes]:
        """Return the record with its JSON. Most records do not change, so their JSON is reused."""
        known = self._texts.get(key)
        return known if known is not None and known[0] is record else (record, record.to_bytes())

    def _with_earlier_boot(self, status: GroupStatus) -> GroupStatus:
        """Repeat which resources came up before a reboot. Only the next grant records that."""
        state = self._state
        owned = state.cache.maps["groups"].get(status.group)
        before = state.cache.group_status.get((state.me, status.group))
        if owned is None or before is None or owned.record.boot_id == state.boot_id:
            return status
        if not self._owns(status.group) or before.epoch not in (0, owned.record.epoch):
            return status  # it is left over from an earlier time as the owner
        return status.model_copy(update={"proven": before.proven})

    def _reset_is_uncounted(self, group: str) -> bool:
        """Return whether the group's stored status may show a server reset that is not counted yet.

        After a failed stop resets this server, the status may be the only record of that reset. The
        coordinator counts the reset when it ends the epoch, which can be after the next boot.
        """
        state = self._state
        owned = state.cache.maps["groups"].get(group)
        if owned is None or not self._owns(group) or owned.record.boot_id == state.boot_id:
            return False
        if state.keys.group_status(state.me, group) in self._written:
            return False  # this boot has replaced it already
        before = state.cache.group_status.get((state.me, group))
        return before is not None and bool(before.stuck) and before.epoch == owned.record.epoch

    def _owns(self, group: str) -> bool:
        stored = self._state.cache.maps["groups"].get(group)
        return stored is not None and stored.record.owner == self._state.me

    def _server(self, snapshot: Snapshot | None, doubted: str | None) -> ServerStatus:
        state = self._state
        view = state.peers.view()
        heartbeats: dict[str, dict[str, str]] = {}
        for name, peer in sorted(view.peers.items()):
            if peer.distant and not peer.silent:
                continue  # or the total size of the records would grow quadratically
            heartbeats[name] = {
                path: "heard" if seen.heard_at is not None and seen.missed < 2 else "silent"
                for path, seen in sorted(peer.paths.items())
            }
        warnings = list(state.readiness.disk_problems if state.readiness else ())
        if doubted is not None:
            warnings.append(doubted)
        if not view.pulse_alive:
            warnings.append("the heartbeat daemon is not running")
        if snapshot is not None and (reached := limit_reached(snapshot)):
            warnings.append(reached)
        server = snapshot.specs.servers.get(state.me) if snapshot else None
        wanted = server.spec.watchdog if server else None
        if wanted is not None and not view.watchdog_s:
            warnings.append(f"the watchdog {wanted.device} is not armed")
        warnings += [f"unreadable record {key}" for key in sorted(state.cache.unreadable)]
        found: dict[str, Any] = {
            "incarnation": state.own_session.incarnation if state.own_session else "",
            "revision": state.specs.revision if state.specs else 0,
            "specs_refusal": state.specs_refusal,
            "heartbeats": heartbeats,
            "fencing": tuple(self._tests[key] for key in sorted(self._tests)),
            "warnings": tuple(warnings),
            "watchdog_s": view.watchdog_s,
            "old_pulse": view.pulse_alive and view.self_fencing is None,
            "final_actions": state.machine_actions,
            "store": "quorum" if state.own_session is not None else "unknown",
            "cluster_keys": state.cluster_keys,
            "files_keys": state.files_keys,
            "witness": state.specs is not None and state.me in state.specs.witnesses,
            "store_id": state.cache.store_id,
            "store_generation": state.known_store.generation if state.known_store else 0,
        }
        if self._reported is None or found != self._found:
            self._found, self._reported = found, self._server_status(found)
        return self._reported

    def _server_status(self, found: dict[str, Any]) -> ServerStatus:
        actions = tuple(
            FinalActionTaken(action=a.action, reason=a.reason, at_wall=a.wall)
            for a in self._state.machine_actions
        )
        me, boot, version = self._state.me, self._state.boot_id, self._version
        more = {**found, "final_actions": actions}
        return ServerStatus(server=me, boot_id=boot, version=version, **more)


def _with_nonce(value: bytes, nonce: str) -> bytes:
    """Return the record's JSON with a new nonce, so that it differs from any other write."""
    return json.dumps({**json.loads(value), "nonce": nonce}, separators=(",", ":")).encode()
