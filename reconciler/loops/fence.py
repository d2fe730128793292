"""Carries out fencing: powers servers off and on, judges the result, and probes addresses.

Each fence request is carried out only once. The outcome goes into the agent's state; this module
writes nothing to the store.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol
from urllib.parse import urlsplit

from reconciler.decide.actions import (
    AskMembers,
    Effect,
    ExecuteFence,
    MoveStoreLeader,
    PowerOn,
    PrepareFence,
    ProbeAddresses,
)
from reconciler.decide.device_identity import Known, typed_guid
from reconciler.decide.fencing.execution import (
    ask_member_for_s,
    delay_s,
    ends_all,
    judge_power_off,
    member_runs_on,
    time_to_silence_s,
    without_moved,
)
from reconciler.decide.fencing.levels import levels_in_force
from reconciler.decide.fencing.quorum import still_missing
from reconciler.decide.records import FenceIntent, FenceOutcome, FenceReason
from reconciler.decide.snapshot import LocalFence, LocalProbe, StoreMember
from reconciler.loops.right_to_fence import RightToFence
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.power import (
    FenceDevice,
    FenceError,
    Power,
    PowerOffReport,
    PowerState,
    SelfTest,
    WatchableDevice,
)
from reconciler.ports.store import Denied, StoreError

PREPARE_AGAIN_S = 3.0
MOVE_LEADER_AGAIN_S = 10.0
ASK_MEMBERS_AGAIN_S = 0.25
_NOTHING_SENT = "; no command was sent to it"

LatestBoot = Callable[[], str | None]
"""Returns the latest known boot of the server that is being fenced."""
Observer = Callable[[FenceIntent], Callable[[LocalFence | None], None]]
"""Called when a fence begins. What it returns is called with the result; None if cancelled."""


def reports_off_wrongly(server: str) -> str:
    """Return the message about a device that reports *off* for a running server."""
    return (
        f"the device reports power off, but {server} is running: either it belongs to another "
        "server, or its report is wrong"
    )


def required_guid(power: Power, level: Mapping[str, Any], known: Known) -> str | None:
    """Return the GUID that the fence device must report, or None if none is required.

    A fence agent cannot report a GUID, and none is known for a boot without an identity. If the
    device has reported another server's GUID, this then raises `FenceError`, because nothing else
    would keep it from powering off the wrong machine.
    """
    outlets = power.outlets(level)
    if power.tells_whose(level) and (guid := known.guid(level, outlets)) is not None:
        return guid
    if outlets in known.foreign:
        raise FenceError(f"{outlets} belongs to another server; no command was sent to it")
    return typed_guid(level)


class Prober(Protocol):
    """Checks whether another machine on the network is using an IP address."""

    async def probe(self, addresses: Sequence[str]) -> Mapping[str, str]:
        """Probe the addresses, and map each that another machine uses to that machine's MAC."""
        ...


class FenceLoop:
    """Runs each fencing action as a separate task."""

    def __init__(self, state: AgentState, power: Power, prober: Prober) -> None:
        self._state, self._power, self._prober = state, power, prober
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._devices: dict[tuple[str, int, str | None], FenceDevice] = {}
        self.observer: Observer = lambda _: lambda _: None
        self._prepared: dict[str, float] = {}
        self._members_asked_at = float("-inf")
        self._members_stored_at = float("-inf")
        self._may_move_leader = True  # newer etcd refuses this to agents: there enrolment does it

    def start(self, effects: Sequence[Effect]) -> None:
        """Start a task for each of these fencing actions that is not already running."""
        for effect in effects:
            name = self._name(effect)
            if name is None or name in self._tasks:
                continue
            task = asyncio.create_task(self._perform(effect), name=name)
            self._tasks[name] = task
            task.add_done_callback(self._ended)

    def _ended(self, task: "asyncio.Task[None]") -> None:
        self._tasks.pop(task.get_name(), None)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._state.events.emit("effect_failed", effect=task.get_name(), error=repr(error))

    def _name(self, effect: Effect) -> str | None:
        match effect:
            case ExecuteFence():
                done = effect.intent.nonce in self._state.local_fences
                return None if done else f"fence-{effect.intent.nonce}"
            case PrepareFence() if effect.look_again_s:
                return f"look-{effect.server}"
            case PrepareFence():
                now, last = self._state.clock.now(), self._prepared.get(effect.server)
                if last is not None and now - last < PREPARE_AGAIN_S:
                    return None
                self._prepared[effect.server] = now
                return f"prepare-{effect.server}"
            case PowerOn():
                return f"power-on-{effect.server}"
            case ProbeAddresses():
                done = effect.operation in self._state.local_probes
                return None if done else f"probe-{effect.operation}"
            case AskMembers():
                now = self._state.clock.now()
                if now - self._members_asked_at < ASK_MEMBERS_AGAIN_S:
                    return None  # asking again does not make a missing member answer sooner
                self._members_asked_at = now
                return "ask-members"
            case MoveStoreLeader():
                return "move-store-leader" if self._may_move_leader else None
        return None

    async def _perform(self, effect: Effect) -> None:
        match effect:
            case ExecuteFence():
                await self._fence(effect)
            case PrepareFence() if effect.look_again_s:
                await self._look(effect)
            case PrepareFence():
                await self._prepare(effect.server, effect.known)
            case PowerOn():
                await self._power_on(effect)
            case ProbeAddresses():
                self._state.local_probes[effect.operation] = await self.probe(effect.addresses)
            case AskMembers():
                await self._ask_members()
            case MoveStoreLeader():
                await self._move_leader(effect.server)
        self._state.wake()

    def _levels(self, server: str) -> tuple[dict[str, Any], ...]:
        specs = self._state.fence_specs
        return levels_in_force(specs, server) if specs else ()

    def _device(self, server: str, level: int, guid: str | None = None) -> FenceDevice:
        """Return the fence device of a server's fencing level.

        With `guid`, a device that can read the machine's GUID refuses to act on any other machine.
        """
        levels, key = self._levels(server), (server, level, guid)
        if level >= len(levels):
            raise FenceError(f"{server} has no fence level {level}")
        if key not in self._devices:
            self._devices[key] = self._power.device(levels[level], guid)
        return self._devices[key]

    def _guid(self, server: str, level: int, known: Known) -> str | None:
        levels = self._levels(server)
        return required_guid(self._power, levels[level], known) if level < len(levels) else None

    def _outlets(self, server: str, level: int) -> str:
        levels = self._levels(server)
        return self._power.outlets(levels[level]) if level < len(levels) else ""

    async def _fence(self, effect: ExecuteFence) -> None:
        state, intent = self._state, effect.intent
        latest = partial(self._newest_boot, intent.victim)
        done = await self.execute(effect, RightToFence(state, intent), latest)
        state.local_fences[intent.nonce] = done

    async def execute(
        self, effect: ExecuteFence, right: RightToFence, latest: LatestBoot
    ) -> LocalFence:
        """Power a server off, and judge the result."""
        state, intent, done = self._state, effect.intent, None
        began, ended = state.clock.now(), self.observer(intent)
        try:
            outcome, detail, guid = await self._power_off(effect, right, latest)
            duration_ms = (state.clock.now() - began) * 1000
            done = LocalFence(outcome, detail, guid, duration_ms)
            state.announced_proof = None  # the event of a new proof can equal the last one
        finally:
            ended(done)
        state.events.emit(
            "fence_executed",
            server=intent.victim,
            outcome=outcome.value,
            detail=detail,
            duration_ms=round(duration_ms, 1),
        )
        return done

    def device(self, server: str, level: int, known: Known) -> FenceDevice:
        """Return a fence device that acts only on this server's machine. Raises `FenceError`."""
        return self._device(server, level, self._guid(server, level, known))

    async def _power_off(
        self, effect: ExecuteFence, right: RightToFence, latest: LatestBoot
    ) -> tuple[FenceOutcome, str, str | None]:
        state, intent = self._state, effect.intent
        # Read this first: the device may be removed from the specs while it works.
        outlets = self._outlets(intent.victim, intent.level)
        try:
            guid = self._guid(intent.victim, intent.level, effect.known)
            device = self._device(intent.victim, intent.level, guid)
            if intent.reason == FenceReason.DRILL and guid is None:
                await right.while_it_lasts(self._check_device_first(device, effect))
            elif guid is None and self._may_be_anothers(effect):
                await right.while_it_lasts(self._refuse_anothers(device, effect.known))
            # A device that stops a particular boot must not stop one that began after the decision.
            boots = tuple(boot for boot in intent.covers if ends_all(boot, intent.covers, latest()))
            work = device.power_off(effect.valid_until, boots, right.check)
            report = await right.while_it_lasts(work)
        except FenceError as error:
            return FenceOutcome.FAILED, str(error), None
        if guid is None and effect.known.is_anothers(report.guid):
            text = f"the device belongs to another server: its GUID is {report.guid}"
            return FenceOutcome.FAILED, text, report.guid
        late_s = delay_s(state.fence_specs, intent.victim) if state.fence_specs else 0.0
        confirmed_at = state.clock.now() + late_s
        if not ends_all(report.boot_id, intent.covers, latest()):
            text = f"the device ended boot {report.boot_id}, but the server may have rebooted since"
            return FenceOutcome.FAILED, text, report.guid
        probe, member_answers = LocalProbe(), False
        if report.after is PowerState.OFF:
            probe, member_answers = await asyncio.gather(
                self._probe_victim(effect), self._member_answers(effect, report)
            )
            await self._listen(intent.victim, confirmed_at, effect.valid_until)
        if probe.error:
            return (
                FenceOutcome.FAILED,
                f"cannot check whether the server's addresses still answer: {probe.error}",
                report.guid,
            )
        outcome, detail = judge_power_off(
            before_on=report.before is PowerState.ON,
            after_off=report.after is PowerState.OFF,
            guid=report.guid,
            expected_guid=guid,
            identified=effect.known.identifies(report.guid, guid, outlets),
            peers=state.peers.view(),
            victim=intent.victim,
            confirmed_at=confirmed_at,
            answered=dict(probe.answered),
            member_answers=member_answers,
            ended_boots=intent.covers if report.boot_id is not None else (),
        )
        return outcome, detail, report.guid

    async def _check_device_first(self, device: FenceDevice, effect: ExecuteFence) -> None:
        """Verify before a fence drill that the device controls the intended server.

        A device with a known GUID compares the GUID itself. Raises `FenceError`.
        """
        found = await self._refuse_anothers(device, effect.known)
        if found.power is PowerState.OFF:
            raise FenceError(f"{reports_off_wrongly(effect.intent.victim)}{_NOTHING_SENT}")

    def _may_be_anothers(self, effect: ExecuteFence) -> bool:
        """Return whether only the other servers' machines are known, as after a restore.

        No self-test can change that while the victim has no session.
        """
        levels, level, known = self._levels(effect.intent.victim), effect.intent.level, effect.known
        return not known.uuid and bool(known.others) and self._power.tells_whose(levels[level])

    async def _refuse_anothers(self, device: FenceDevice, known: Known) -> SelfTest:
        """Test the device. Raise `FenceError` if it fails, or reports another server's GUID."""
        found = await device.self_test()
        if not found.ok:
            raise FenceError(f"{found.detail}{_NOTHING_SENT}")
        if known.is_anothers(found.guid):
            text = f"the device belongs to another server: its GUID is {found.guid}"
            raise FenceError(f"{text}{_NOTHING_SENT}")
        return found

    def _newest_boot(self, server: str) -> str | None:
        session = self._state.cache.maps["sessions"].get(server)
        return session.record.boot_id if session else None

    async def probe(self, addresses: Sequence[str]) -> LocalProbe:
        try:
            return LocalProbe(await self._prober.probe(addresses))
        except HostError as error:
            return LocalProbe(error=str(error))

    async def _probe_victim(self, effect: ExecuteFence) -> LocalProbe:
        """Probe the addresses of the fenced server. Its groups may have moved during the fence."""
        probe = await self.probe(effect.probe_addresses)
        if not probe.answered or (snapshot := self._state.snapshot()) is None:
            return probe
        return LocalProbe(without_moved(snapshot, effect.intent.victim, probe.answered))

    async def _member_answers(self, effect: ExecuteFence, report: PowerOffReport) -> bool:
        """Return whether the etcd member on the server being fenced still answers.

        A running server's etcd member answers even if its agent hangs.
        """
        state, intent = self._state, effect.intent
        if state.fence_specs is None or report.boot_id is not None:  # a new boot may answer by now
            return False
        timeout_s = ask_member_for_s(
            state.fence_specs, intent, state.store_members, state.clock.now()
        )
        # The result must be stored while the intent lasts.
        left_s = effect.valid_until - state.clock.now()
        timeout_s = min(timeout_s, max(left_s / 2, state.fence_specs.timing.challenge_timeout))
        members = await self._members(timeout_s) if timeout_s else ()
        return member_runs_on(intent.victim, members)

    async def _listen(self, victim: str, since: float, until: float) -> None:
        """Wait, with a timeout, until it is clear whether the fenced server sends heartbeats.

        For a server that is already silent, this returns at once. A server that an operator fences
        may have been healthy until now, so its next heartbeat could arrive at any moment.
        """
        state = self._state
        if state.fence_specs is None:
            return
        end = min(until, since + time_to_silence_s(state.fence_specs, victim))
        while state.clock.now() < end:
            peer = state.peers.view().peers.get(victim)
            if peer is None or peer.silent or (peer.heard_at or since) > since:
                return
            await state.clock.sleep(state.fence_specs.timing.heartbeat_interval / 4)

    async def _prepare(self, server: str, known: Known) -> None:
        try:
            await self.device(server, 0, known).prepare()
        except FenceError as error:
            # The fence itself reports its own error. Only its head start is lost.
            self._state.events.emit("fence_prepare_failed", server=server, error=str(error))

    async def _look(self, effect: PrepareFence) -> None:
        """Poll the power state of a silent server, and record it if its device reports off.

        This reading does not prove that the server is off. It only allows fencing to begin; fencing
        reads the state again and evaluates it.
        """
        state, server, known = self._state, effect.server, effect.known
        began, outlets = state.clock.now(), self._outlets(server, 0)
        expected, guid, power, pause_s = None, None, None, PREPARE_AGAIN_S
        with suppress(FenceError):  # the fence itself reports its own error
            expected = self._guid(server, 0, known)
            device = self._device(server, 0, expected)
            if isinstance(device, WatchableDevice):
                guid, power = await device.look()
                pause_s = effect.look_again_s
            elif expected is not None:
                found = await device.self_test()
                guid, power = found.guid, found.power if found.ok else None
        if power is PowerState.OFF and known.identifies(guid, expected, outlets):
            state.read_off_at[server] = began
            state.wake()
        await state.clock.sleep(pause_s)

    async def _power_on(self, effect: PowerOn) -> None:
        """Power a server on, trying each fencing level, since any may have powered it off.

        Retries are scheduled from the records in the store, not here.
        """
        server = effect.server
        for level in range(max(1, len(self._levels(server)))):
            try:
                await self._device(server, level).power_on()
            except FenceError as error:
                self._state.events.emit(
                    "server_power_on_failed", server=server, level=level, error=str(error)
                )
                continue
            self._state.local_power_ons[server] = effect.fenced_wall
            return

    async def _ask_members(self) -> None:
        # A short timeout, because a missing member would use all of it, and the other answers
        # count.
        specs = self._state.fence_specs
        timeout_s = specs.timing.challenge_timeout if specs else 0.15
        members = self._state.store_members = await self._members(timeout_s)
        self._members_stored_at = self._state.clock.now()
        if members and all(member.answered_at is not None for member in members):
            self._members_asked_at = float("-inf")  # a suspicion may ask again at once

    async def _members(self, timeout_s: float) -> tuple[StoreMember, ...]:
        specs, began = self._state.fence_specs, self._state.clock.now()
        members = await self._state.store.members(timeout_s=timeout_s)
        # Some versions of etcd hide the members' names from agents, so find them by their
        # addresses.
        names = {
            address: name
            for name, server in (specs.servers if specs else {}).items()
            for address in server.spec.addresses.values()
        }
        found: dict[str, StoreMember] = {}
        known = self._state.store_members
        foreign = {m.server: m.foreign_since for m in known if m.foreign_since is not None}
        missing = still_missing(known, began - self._members_stored_at)
        for member in members:
            server = names.get(member.server, member.server)
            hosts = [urlsplit(url).hostname or "" for url in member.urls or (member.endpoint,)]
            is_at_server = any(names.get(host, host) == server for host in hosts)
            at = member.answered_at if member.reachable else None
            # A nameless member may appear once for each network, but it has one vote.
            if server not in found or found[server].answered_at is None:
                since = foreign.get(server, self._state.clock.now()) if member.is_foreign else None
                lost = missing.get(server, began) if at is None else None
                waited_s = 0.0 if at is None else min(timeout_s, self._state.clock.now() - at)
                found[server] = StoreMember(
                    server, at, member.is_leader, is_at_server, since, lost, waited_s
                )
        return tuple(found.values())

    async def _move_leader(self, server: str) -> None:
        try:
            await self._state.store.move_leader(server)
        except StoreError as error:
            self._state.events.emit("store_leader_kept", to=server, error=str(error))
            self._may_move_leader = not isinstance(error, Denied)
            await self._state.clock.sleep(self._state.jitter(MOVE_LEADER_AGAIN_S))
            return
        self._state.events.emit("store_leader_moved", to=server)
        await self._ask_members()

    def forget_devices(self) -> None:
        """Discard the cached fence devices after a spec change; they are rebuilt when needed."""
        self._devices.clear()
        self._prepared.clear()
