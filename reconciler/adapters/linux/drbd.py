"""Runs mirrors that use DRBD as their engine (`ports.mirrors.Mirrors`).

DRBD is a kernel module that is controlled with its own tools. As with the built-in engine, the
mirror's record in the store and the owner's permit decide what DRBD may do. The rules are in
`reconciler.drbd.rules`.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from reconciler.adapters.linux import drbd_requests
from reconciler.adapters.linux.atomic_file import is_there
from reconciler.adapters.linux.drbd_side import DrbdSide
from reconciler.adapters.linux.mirror_gate import Gate
from reconciler.drbd import comparison, rules
from reconciler.drbd.comparison import Comparison
from reconciler.drbd.resource_file import device_of
from reconciler.drbd.rules import Ask, Known
from reconciler.drbd.state import Generations, State
from reconciler.patience import awake_timeout
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import Decide, EngineView, MirrorPlan, Question, Stopped

SETTLE_LOOKS = 50
RECHECK_S = 0.1
RETRY_S = 0.5
WATCH_LIMIT_S = 5.0
"""Poll at least this often, so that a lost event does no harm."""

NONE = Generations("0" * 16)
_UNSETTLED = ("Attaching", "Negotiating")


class LinuxDrbd:
    """The DRBD mirrors of this server.

    They are in `<run directory>/mirrors/<name>`, like those of the built-in engine. `cluster_key`
    is the file that all servers of the cluster share, `boot` this server's boot ID.
    """

    def __init__(self, run_directory: Path, cluster_key: Path | None, boot: str) -> None:
        self._root, self._cluster_key, self._boot = run_directory / "mirrors", cluster_key, boot
        self._locks: dict[str, asyncio.Lock] = {}
        self._unsaved: dict[str, dict[str, Any]] = {}
        self.gate = Gate()

    def _side(self, name: str) -> DrbdSide:
        return DrbdSide(name, self._root / name, self.gate, self._unsaved.setdefault(name, {}))

    def has(self, name: str) -> bool:
        """Return whether DRBD was configured for this mirror in this boot."""
        return bool(self._side(name).notes())

    def _alone_with(self, name: str) -> asyncio.Lock:
        return self._locks.setdefault(name, asyncio.Lock())

    async def ensure(self, plan: MirrorPlan) -> None:
        if plan.shared:
            raise HostError("DRBD can mirror only local disks, not shared disks")
        side = self._side(plan.name)
        async with self._alone_with(plan.name):
            await side.set_up(plan, self._cluster_key)
            state = await self._settled(side)
            if state.connected:
                side.split.unlink(missing_ok=True)
            if not state.serves:
                side.alone.unlink(missing_ok=True)
            side.end_isolation()
            problem = None
            try:
                await side.renew_secret(plan, self._cluster_key, state)
            except HostError as error:
                problem = error
            if state.connection == "StandAlone" and side.may_connect(serves=state.serves):
                await side.admin("connect")
            # A takeover calls this too, and must not fail because of an old secret.
            if problem is not None and state.serves:
                raise problem

    async def renew_keys(self) -> None:
        """Give each mirror its present secret. One that fails does not hold up the others."""
        problem = None
        for path in sorted(self._root.glob("*/drbd.json")):
            side = self._side(path.parent.name)
            try:
                async with self._alone_with(side.name):
                    if "plan" in side.notes() and (state := await side.state()) is not None:
                        await side.renew_secret(side.plan(), self._cluster_key, state)
            except HostError as error:
                problem = error
        if problem is not None:
            raise problem

    async def adopt(self, plan: MirrorPlan, generation: str) -> None:
        """Start DRBD on existing data, as the source of the first copy."""
        side = self._side(plan.name)
        async with self._alone_with(plan.name):
            await side.adopt(plan, self._cluster_key, generation)
            await self._settled(side)

    async def _settled(self, side: DrbdSide) -> State:
        for _ in range(SETTLE_LOOKS):
            state = await self._state(side)
            if state.disk not in _UNSETTLED:
                break
            await asyncio.sleep(RECHECK_S)
        return state

    async def _state(self, side: DrbdSide) -> State:
        state = await side.state()
        if state is None:
            raise HostError(f"mirror {side.name} is not configured in DRBD")
        return state

    async def view(self, name: str) -> EngineView | None:
        side = self._side(name)
        notes = side.notes()
        state = await side.state() if notes else None
        if state is None or "plan" not in notes:
            return None
        plan, ids = notes["plan"], await self._ids(side, state)
        asked = self._due(side, state, ids)
        return EngineView(
            serves=state.serves,
            epoch=int(notes.get("epoch", 0)) if state.serves else 0,
            over=rules.over(state, str(notes.get("refusal", ""))),
            suspended=bool(state.suspended),
            path=device_of(plan["port"]),
            header=rules.header_of(
                name,
                state,
                ids,
                begun=side.begun(),
                isolated_until=notes.get("isolated_until", 0.0) if notes.get("isolated") else None,
            ),
            boot=self._boot,
            details=rules.details(
                state,
                peer=plan["peer"],
                address=plan["peers"][0],
                asynchronous=plan["asynchronous"],
                split=is_there(side.split),
                limit=plan["limit"],
                comparison=_compared(side, comparison.noted(notes.get("check")), state, ids),
            ),
            owes_record=asked is not None and asked.kind != "both",
        )

    async def _ids(self, side: DrbdSide, state: State) -> Generations:
        """Return DRBD's generation IDs for the local disk. There are none if the disk was lost."""
        return NONE if state.disk in rules.WITHOUT_DISK else await side.generations()

    async def prepare(self, name: str, named: str) -> str:  # noqa: ARG002 - DRBD has ids of its own
        """Prepare the local side for promotion, and return its current generation ID.

        DRBD itself starts a new generation when it writes without its peer.
        """
        side = self._side(name)
        async with self._alone_with(name):
            state, ids = await self._state(side), await side.generations()
            if state.serves:
                raise HostError(f"mirror {name} is already primary")
            if ids.never_written:
                await side.begin(f"{secrets.randbits(60) << 4:016X}", self._cluster_key)
                await self._settled(side)
                ids = await side.generations()
            return ids.current

    async def promote(self, name: str, epoch: int, generation: str) -> None:
        side = self._side(name)
        async with self._alone_with(name):
            ids = await side.generations()
            if generation not in (ids.current, ids.base):
                raise HostError(
                    f"the data generation of mirror {name} changed before the promotion"
                )
            # `held` stays: writes that the last service left suspended must still be resumed.
            side.note(epoch=epoch, refusal="", isolated=False, told="", both=False)
            side.note(check=None)  # the comparison is out of date
            side.split.unlink(missing_ok=True)
            side.alone.touch(mode=0o600)
            if (await self._state(side)).peer_role == "Primary":
                # The record names this side already. The peer loses the connection, asks, and is
                # refused.
                await side.part()
            # Never use force: DRBD itself refuses incomplete data.
            await side.admin("primary")
            side.note_begun("")
            if (await self._state(side)).connection == "StandAlone":
                await side.admin("connect")

    async def stop(self, name: str, limit_s: float = 5.0) -> Stopped:
        side = self._side(name)
        async with self._alone_with(name):
            if await side.state() is None:
                return Stopped(clean=False, handed_over=False)
            await side.admin("secondary")
            state = await self._state(side)
            with suppress(TimeoutError):
                async with awake_timeout(limit_s):
                    while state.connected and state.pending:
                        await asyncio.sleep(RECHECK_S)
                        state = await self._state(side)
            handed_over = state.both_current and not state.pending and not is_there(side.alone)
            side.alone.unlink(missing_ok=True)
            side.remember(epoch=0, refusal="")
            return Stopped(clean=True, handed_over=handed_over)

    async def ask(self, name: str, request: Mapping[str, Any]) -> Mapping[str, Any]:
        side = self._side(name)
        async with self._alone_with(name):
            return await drbd_requests.carry_out(side, await self._state(side), request)

    async def quit(self, name: str) -> None:
        side = self._side(name)
        async with self._alone_with(name):
            state = await side.state() if side.notes() else None
            if state is not None:
                if state.serves:
                    raise HostError(f"mirror {name} serves")
                await side.down(state)
            side.forget()

    async def abort(self, name: str, reason: str) -> None:
        """Raise if writes are suspended, because DRBD cannot make them fail.

        DRBD could only complete those writes as if they had succeeded. That would be a false
        acknowledgement, so the server has to go down instead.
        """
        state = await self._side(name).state()
        if state is not None and state.suspended:
            raise HostError(
                f"{reason}, but mirror {name} has suspended writes, which DRBD cannot abort"
            )

    # -- its questions ---------------------------------------------------------------------------

    async def attend(self, name: str, decide: Decide) -> None:
        side = self._side(name)
        async with self._watched(name) as changed:
            while True:
                try:
                    state = await side.state()
                    if state is None:
                        return
                    asked = self._due(side, state, await self._ids(side, state))
                    if asked is not None:
                        await self._settle(side, asked, decide)
                        continue
                except (HostError, OSError):
                    # `view` gets the same error and reports it. Writes may be waiting, so try
                    # again.
                    await asyncio.sleep(RETRY_S)
                    continue
                await changed()

    def _due(self, side: DrbdSide, state: State, ids: Generations) -> Ask | None:
        notes = side.notes()
        if notes.get("refusal"):
            return None
        known = Known(
            alone=is_there(side.alone),
            told=str(notes.get("told", "")),
            both=bool(notes.get("both")),
            held=bool(notes.get("held")),
            repairs=self._repairs(side),
        )
        return rules.question(state, ids, known)

    @staticmethod
    def _repairs(side: DrbdSide) -> bool:
        known = comparison.noted(side.notes().get("check"))
        return known is not None and known.wants_copy

    async def _settle(self, side: DrbdSide, asked: Ask, decide: Decide) -> None:
        """Request an update of the mirror's store record, and resume DRBD's I/O if it succeeds.

        If it is refused, I/O stays suspended permanently. The marker file that lets DRBD write
        without its peer is created only after the record allows that.
        """
        if asked.kind == "both":
            await self._name_both(side, asked, decide)
            return
        if asked.kind == "peer":
            if await self._is_granted(side, asked, decide):
                side.remember(refusal=rules.DISK_FAILED)
            return
        side.remember(both=False)
        if asked.hold:
            side.remember(held=True)
            await side.admin("suspend-io")
        if await self._is_granted(side, asked, decide):
            side.alone.touch(mode=0o600)
            await self._part(side)
            held = bool(side.notes().get("held"))
            if rules.stands_still(await self._state(side), held=held):
                await side.admin("resume-io")
            side.remember(told=asked.generation, held=False)

    async def _part(self, side: DrbdSide) -> None:
        """Disconnect DRBD from its peer for a moment.

        On the reconnect DRBD copies the differences that a comparison found.
        """
        known = comparison.noted(side.notes().get("check"))
        if known is None or not known.wants_copy:
            return
        if (await self._state(side)).connection != "StandAlone":
            await side.part()
        side.remember(check=replace(known, repair=False).to_json())

    async def _name_both(self, side: DrbdSide, asked: Ask, decide: Decide) -> None:
        side.alone.unlink(missing_ok=True)
        if not rules.may_name_both(await self._state(side), await side.generations(), asked):
            side.alone.touch(mode=0o600)  # as the record still says
        elif await self._is_granted(side, asked, decide):
            side.remember(both=True)

    async def _is_granted(self, side: DrbdSide, asked: Ask, decide: Decide) -> bool:
        epoch = int(side.notes()["epoch"])
        refusal = await decide(Question(asked.kind, asked.generation, epoch))
        if refusal is not None:
            side.remember(refusal=refusal)
        return refusal is None

    async def changed(self, name: str) -> None:
        async with self._watched(name) as changed:
            await changed()

    @asynccontextmanager
    async def _watched(self, name: str) -> AsyncIterator[Any]:
        """Yield a function that waits for the next event of a resource, or for `WATCH_LIMIT_S`."""
        try:
            process = await asyncio.create_subprocess_exec(
                "drbdsetup",
                "events2",
                name,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.DEVNULL,
            )
        except OSError as error:
            raise HostError(f"drbdsetup cannot be run: {error.strerror}") from error
        output = process.stdout
        assert output is not None  # noqa: S101 - it is a pipe

        async def changed() -> None:
            with suppress(TimeoutError):
                async with asyncio.timeout(WATCH_LIMIT_S):
                    while line := await output.readline():
                        if not line.startswith(b"exists"):
                            return
                    await asyncio.sleep(WATCH_LIMIT_S)  # the process ended, so only wait

        try:
            yield changed
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.wait()


def _compared(
    side: DrbdSide, known: Comparison | None, state: State, ids: Generations
) -> Comparison | None:
    """Return the state of DRBD's online comparison of the two disks.

    `known` must have been read before `state`. Otherwise a comparison that began in between would
    look finished.
    """
    if known is None or known.ended:
        return known
    found = comparison.looked_at(known, state, ids, side.percent(state))
    if found.ended and comparison.noted(side.notes().get("check")) == known:
        side.remember(check=found.to_json())
    return found
