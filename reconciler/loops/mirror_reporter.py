"""Reports the state of this server's mirrored disks, and carries out requests about them.

The requests come from operators (`decide.operations.mirror_requests`). This loop looks at each
engine once a second. The result of a request stays in the status until the coordinator has ended
the operation. If the agent ends in between, a request may be carried out twice.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from reconciler.decide.mirrors.eligibility import side_of
from reconciler.decide.operations.mirror_requests import MIRROR_KINDS
from reconciler.decide.records import Operation, OperationKind, OperationPhase
from reconciler.decide.records.mirror_status import MirrorCheck, MirrorResult, MirrorStatus
from reconciler.decide.servers.spare_vote import keeps_mirrors_apart
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import wait_for
from reconciler.loops.idle_mirrors import IdleMirrors, ReadMirror, Seen
from reconciler.loops.state import AgentState
from reconciler.mirror.decide.promotion import order_is_lost
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import STATE_DIRECTORY, DiskBindings, EngineView, Mirrors
from specs.scalars import format_size

POLL_INTERVAL_S = 1.0
WITHOUT_ANY_S = 5.0
AS_OF_STEP_S = 5.0
"""Precision of the reported lag of an asynchronous mirror. Each change is a write to the store."""

KEPT_APART = "it does not connect until both servers are known to have the same history"

KIND = OperationKind


class MirrorReporter:
    """Watches this server's mirror engines, and reports their state.

    `mirrors` controls the engines. `read` reads the metadata of a disk that has no running engine.
    `publish` requests an early status update.
    """

    def __init__(
        self,
        state: AgentState,
        mirrors: Mirrors,
        publish: Callable[[], None],
        read: ReadMirror,
    ) -> None:
        self._state, self._mirrors, self._publish = state, mirrors, publish
        self._idle = IdleMirrors(state.clock, read)
        self._wake, self._new_specs = state.new_wake(), state.new_spec_wake()
        self._results: dict[str, dict[str, MirrorResult]] = {}
        self._whole: dict[str, float | None] = {}
        self._mirrored_disks: dict[str, str] = {}
        self._looked_wall = 0.0
        self._has_retired = False
        self._names: tuple[int, tuple[str, ...]] = (-1, ())

    async def run(self) -> None:
        """Poll the mirror engines forever. An engine that does not answer is reported as such."""
        while True:
            self._wake.clear()
            self._new_specs.clear()
            snapshot = self._state.snapshot()
            names = self._mirrored(snapshot) if snapshot is not None else ()
            if snapshot is not None:
                await self._look(snapshot, names)
                await self._retire_unbound(snapshot, names)
            if names:
                await self._rest(names)
            else:
                await wait_for(self._state, self._new_specs, WITHOUT_ANY_S)

    async def _retire_unbound(self, snapshot: Snapshot, names: tuple[str, ...]) -> None:
        """Retire metadata that older versions left behind for deleted mirrors. Runs once."""
        if self._has_retired or not isinstance(self._mirrors, DiskBindings):
            return
        mirrors = (snapshot.specs.resources[name].spec.mirror() for name in names)
        in_use = {f"{STATE_DIRECTORY}/{name}.mirror" for name in names}
        in_use.update(mirror.metadata for mirror in mirrors if mirror is not None)
        with suppress(HostError):  # it is tried again at the next poll
            await self._mirrors.retire_unbound(frozenset(in_use))
            self._has_retired = True

    async def _rest(self, names: tuple[str, ...]) -> None:
        """Wait until the next poll is due, or until there is a request."""
        deadline = self._state.clock.now() + POLL_INTERVAL_S
        while (left := deadline - self._state.clock.now()) > 0:
            await wait_for(self._state, self._wake, left)
            self._wake.clear()
            snapshot = self._state.snapshot()
            if snapshot is not None and any(self._requests(snapshot, name) for name in names):
                return

    def _mirrored(self, snapshot: Snapshot) -> tuple[str, ...]:
        """Return the mirrors that have a disk on this server, cached per spec revision."""
        if self._names[0] != snapshot.specs.revision:
            me = snapshot.me
            found = (
                name
                for name, resource in sorted(snapshot.specs.resources.items())
                if side_of(snapshot, resource, me) is not None
                and me in snapshot.specs.servers_of(resource.spec.group)
            )
            self._names = (snapshot.specs.revision, tuple(found))
        return self._names[1]

    async def _look(self, snapshot: Snapshot, names: tuple[str, ...]) -> None:
        sides = self._state.mirror_sides
        for name in set(sides) - set(names):
            del sides[name]
        for name in names:
            for operation in self._requests(snapshot, name):
                self._results.setdefault(name, {})[operation.id] = await self._carry_out(
                    name, operation
                )
            self._forget_ended(snapshot, name)
            self._looked_wall = self._state.clock.wall()
            try:
                view = await self._mirrors.view(name)
                seen = await self._idle.look(snapshot, name, engine=view is not None)
                new = self._seen(snapshot, self._status(name, view), seen)
            except HostError as error:
                failed = {"problem": str(error), "starting": False}
                new = self._status(name, None).model_copy(update=failed)
            old = sides.get(name)
            if old is not None and 0 < old.size < new.size:
                events = self._state.events
                events.emit("mirror_grown", resource=name, size=new.size, before=old.size)
            self._report_lost_lineage(new)
            if old is None or _differs(old, new):
                sides[name] = new
                self._publish()
        self._state.mirror_sides_known = True

    def _report_lost_lineage(self, side: MirrorStatus) -> None:
        """Emit an event when a disk is no longer recognised as a copy of its mirror."""
        name = side.resource
        if name not in self._mirrored_disks:
            stored = self._state.cache.mirror_status.get((self._state.me, name))
            if stored is not None and stored.disk and not stored.fresh:
                self._mirrored_disks[name] = stored.disk
        if side.disk:
            if side.fresh and not side.discard and self._mirrored_disks.get(name) == side.disk:
                self._state.events.emit("mirror_lineage_lost", resource=name, disk=side.disk)
            self._mirrored_disks[name] = "" if side.fresh else side.disk

    # -- requests ----------------------------------------------------------------------------

    def _requests(self, snapshot: Snapshot, name: str) -> list[Operation]:
        """Return the operators' mirror requests that this server has yet to carry out."""
        done = self._results.get(name, {})
        return [
            stored.record
            for _, stored in sorted(snapshot.operations.items())
            if stored.record.kind in MIRROR_KINDS
            and stored.record.phase is OperationPhase.RUNNING
            and stored.record.target == f"resource/{name}"
            and stored.record.to == snapshot.me
            and stored.record.id not in done
        ]

    def _forget_ended(self, snapshot: Snapshot, name: str) -> None:
        done = self._results.get(name, {})
        for number in list(done):
            stored = snapshot.operations.get(number)
            if stored is not None and stored.record.phase is not OperationPhase.RUNNING:
                del done[number]

    async def _carry_out(self, name: str, operation: Operation) -> MirrorResult:
        try:
            answer = await self._mirrors.ask(name, request(operation, name))
        except HostError as error:
            return MirrorResult(operation=operation.id, ok=False, text=str(error))
        generation = str(answer.get("generation", ""))
        text = result_text(operation, name, self._state.me)
        return MirrorResult(operation=operation.id, ok=True, text=text, generation=generation)

    # -- status ------------------------------------------------------------------------------

    def _status(self, name: str, view: EngineView | None) -> MirrorStatus:
        state = self._state
        known = state.known_store
        common: dict[str, Any] = {
            "resource": name,
            "server": state.me,
            "boot_id": state.boot_id,
            "results": tuple(result for _, result in sorted(self._results.get(name, {}).items())),
            "store_generation": known.generation if known is not None else 0,
            "at_wall": round(state.clock.wall(), 3),
        }
        if view is None:
            common["disk"] = ""
            why = self._mirrors.problem(name) if isinstance(self._mirrors, DiskBindings) else ""
            problem = why or "the mirror engine is not running"
            return MirrorStatus(**common, engine=False, starting=not why, problem=problem)
        fields = side(view)
        if fields["as_of_wall"] is None:
            fields["as_of_wall"] = self._last_in_sync(name, view)
        return MirrorStatus(**common, **fields)

    def _seen(self, snapshot: Snapshot, status: MirrorStatus, seen: Seen) -> MirrorStatus:
        fields: dict[str, Any] = {"roles": seen.roles}
        # The snapshot is older than the engine's report, so a side that is only late is never
        # reported as missing data.
        stored = snapshot.mirrors.get(status.resource)
        if stored is not None and status.disk and status.server in stored.record.servers:
            named = stored.record.generation
            if not status.serving and named not in (status.generation, *status.pending):
                fields["lacks_generation"] = named
        if status.engine and not status.connected and keeps_mirrors_apart(snapshot):
            fields["problem"] = KEPT_APART
        if seen.problem:
            fields["problem"] = seen.problem
        if seen.mirror is not None:
            mirror = snapshot.specs.resources[status.resource].spec.mirror()
            details = {
                "asynchronous": mirror is not None and mirror.asynchronous,
                "bytes_to_copy": seen.mirror.to_copy,
            }
            header, boot = seen.mirror.header, self._state.boot_id
            fields |= side(EngineView(False, 0, "", False, "", header, boot, details))
            fields["at_rest"] = True
        return status.model_copy(update=fields)

    def _last_in_sync(self, name: str, view: EngineView) -> float | None:
        """Return when the disconnected side of the mirror was last seen in sync, or None."""
        if view.serves or view.header.fresh:
            self._whole.pop(name, None)
            return None
        if view.details.get("connected"):
            if view.header.consistent and not view.details.get("asynchronous"):
                self._whole[name] = self._looked_wall // 0.001 / 1000
            return None
        if name not in self._whole:
            before = self._state.cache.mirror_status.get((self._state.me, name))
            if before is not None and not before.serving:
                whole = before.connected and before.consistent and not before.asynchronous
                self._whole[name] = before.as_of_wall or (before.at_wall if whole else None)
        return self._whole.get(name)


def _differs(old: MirrorStatus, new: MirrorStatus) -> bool:
    """Return whether the new status differs from the stored one in more than its timestamps."""
    return old.model_copy(update={"at_wall": new.at_wall}) != new


def side(view: EngineView) -> dict[str, Any]:
    """Return the fields of `MirrorStatus` that follow from an engine's report.

    Another kind of engine may report less; missing fields keep their defaults.
    """
    header, details = view.header, view.details
    fields: dict[str, Any] = {
        "serving": view.serves,
        "epoch": view.epoch,
        "suspended": view.suspended,
        "over": view.over,
        "size": header.size,
        "room": int(details.get("room", 0)),
        "generation": header.current,
        "ancestors": tuple(dict.fromkeys((*header.bases, *header.history)))[:16],
        "served": header.primary and not header.clean,
        "fresh": header.fresh,
        "disk": view.disk if view.inspected else "",
        "content": view.content,
        "pending": header.pending,
        "floor": header.floor,
        "consistent": header.consistent,
        "clean": header.clean,
        "discard": header.discard,
        "isolated": header.isolated,
        "isolated_until_wall": header.isolated_until if header.isolated else None,
        "unfit": unfit(view),
        "as_of_wall": as_of(view),
        "to_copy": int(details.get("bytes_to_copy", 0)),
        "verdict_reason": str(details.get("verdict_reason", "")),
    }
    for name in ("peer", "stage", "connected", "address", "problem", "asynchronous", "verdict"):
        if name in details:
            fields[name] = details[name]
    for name in ("copied", "rate", "seconds_left", "backlog", "limit"):
        if details.get(name) is not None:
            fields[name] = details[name]
    if (check := details.get("verify")) is not None:
        fields["check"] = _check(check)
    return fields


def _check(said: Mapping[str, Any]) -> MirrorCheck:
    """Return the result of comparing the two sides of a mirror, from its engine's report.

    The built-in engine lists the parts that differ, whereas DRBD only counts them.
    """
    different = said["different"]
    found = MirrorCheck(
        done=said["done"],
        different=different if isinstance(different, int) else len(different),
        ended=said["ended"],
        operation=said.get("id", ""),
        repair=bool(said.get("repair", False)),
        rate=said.get("rate"),
        seconds_left=said.get("seconds_left"),
    )
    return found.model_copy(update={"part": said["part"]}) if "part" in said else found


def unfit(view: EngineView) -> str:
    """Return why this side of a mirror cannot become primary, or "" if it can.

    Only the engine's report is considered. The mirror's record in the store is not, because the
    record may be newer than this status.
    """
    header = view.header
    if view.serves:
        return ""
    if view.over:
        return view.over
    if header.isolated:
        return "this side is isolated as a snapshot"
    if order_is_lost(header, view.boot):
        return "this side lost power while it was the secondary of an asynchronous mirror"
    return ""


def as_of(view: EngineView) -> float | None:
    """Return the time up to which the secondary has all writes; None if current or unknown."""
    found = view.details.get("data_as_of")
    if view.serves or found is None:
        return None
    if not view.details.get("connected"):
        return float(found)
    if not view.details.get("asynchronous"):
        return None
    return float(found) // AS_OF_STEP_S * AS_OF_STEP_S


def request(operation: Operation, name: str) -> Mapping[str, Any]:
    """Translate an operator's operation into a request for the mirror engine."""
    kind, confirmed = operation.kind, {"confirm": name, "who": operation.who}
    requests: dict[OperationKind, dict[str, Any]] = {
        KIND.MIRROR_RESYNC: {"do": "resync", "how": operation.how or "difference"},
        KIND.MIRROR_VERIFY: {"do": "verify"},
        KIND.MIRROR_LIMIT: {"do": "limit", "bytes": operation.limit or 0},
        KIND.MIRROR_ISOLATE: {"do": "isolate", "seconds": operation.for_s or 0.0},
        KIND.MIRROR_REJOIN: {"do": "rejoin"},
        KIND.MIRROR_DISCARD: {"do": "discard", **confirmed},
        KIND.MIRROR_PROMOTE: {"do": "accept", **confirmed},
    }
    return {**requests[kind], "id": operation.id}


def result_text(operation: Operation, name: str, me: str) -> str:
    """Return a message that describes the result of an operator's mirror operation."""
    how = {
        "full": "all data is being copied again",
        "checksum": "the differing blocks are being copied again",
    }
    limit = f"limited to {format_size(operation.limit)}/s" if operation.limit else "unlimited"
    texts = {
        KIND.MIRROR_RESYNC: how.get(operation.how, "the changed blocks are being copied"),
        KIND.MIRROR_VERIFY: "the two sides are being compared",
        KIND.MIRROR_LIMIT: f"the resync rate of {name} is {limit}",
        KIND.MIRROR_ISOLATE: f"{me} is isolated as a snapshot of {name}",
        KIND.MIRROR_REJOIN: f"{me} is the secondary again",
        KIND.MIRROR_DISCARD: f"the data of {name} on {me} is discarded",
        KIND.MIRROR_PROMOTE: f"{me} is ready to become the primary of {name}",
    }
    return texts[operation.kind]
