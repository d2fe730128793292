"""Tests every fence device periodically, and records which server each device controls."""

from collections.abc import Mapping
from typing import Any

from reconciler.decide.device_identity import typed_guid
from reconciler.decide.fencing.execution import delay_s, time_to_silence_s
from reconciler.decide.fencing.identities import Finding, is_drilled, learnt, owner_of
from reconciler.decide.records import Drill, FencingTest, Identity, Session
from reconciler.decide.servers.neighbours import near
from reconciler.decide.snapshot import Stored
from reconciler.loops.fence import reports_off_wrongly
from reconciler.loops.state import AgentState
from reconciler.ports.power import FenceError, Power, PowerState, SelfTest
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged
from specs.guid import same_guid

TEST_EVERY_S = 300.0
POLL_S = 3.0
WRITES = 3
"""The number of attempts to store a result, because several agents may write it at once."""


class SelfTests:
    """Tests fence devices without changing anything.

    `results` has the newest test of each (server, level).
    """

    def __init__(self, state: AgentState, power: Power) -> None:
        self._state, self._power = state, power
        self._tested: dict[tuple[str, int], tuple[float, int]] = {}
        self.results: dict[tuple[str, int], FencingTest] = {}

    async def run(self) -> None:
        """Run forever, and test each fence device of every server.

        This includes the server's own device, which has to work when other servers need it.
        """
        state = self._state
        while True:
            await state.clock.sleep(state.jitter(POLL_S))
            specs, servers = state.specs, []
            if specs is not None and state.me not in specs.witnesses:  # it reaches no device
                servers = near(specs, state.me, specs.servers)
            known = {(name, level) for name in servers for level in range(len(self._levels(name)))}
            for gone in set(self.results) - known:
                del self.results[gone]
            due = [where for where in sorted(known) if self._is_due(*where)]
            for server, level in due:
                await self._test(server, level)
            if due:
                state.wake()

    def forget(self) -> None:
        """Schedule a new test of all devices, because the specs have changed."""
        self._tested.clear()

    def _levels(self, server: str) -> tuple[dict[str, Any], ...]:
        specs = self._state.specs
        spec = specs.servers.get(server) if specs else None
        return spec.spec.fencing.levels if spec and spec.spec.fencing else ()

    def _is_due(self, server: str, level: int) -> bool:
        """Return whether a fence device is due for a test.

        Devices are tested periodically. A device is also tested after a server's reboot or
        replacement, if it is not known to control that server.
        """
        tested_at, revision = self._tested.get((server, level), (float("-inf"), 0))
        if self._state.clock.now() - tested_at >= TEST_EVERY_S:
            return True
        stored = self._identity(server)
        if stored is None or stored.mod_revision <= revision or self._session(server) is None:
            return False
        return stored.record.device(self._power.outlets(self._levels(server)[level])) is None

    async def _test(self, server: str, level: int) -> None:
        state, where = self._state, (server, level)
        levels = self._levels(server)
        if level >= len(levels):
            return  # removed from the specs while another device was tested
        settings, stored = levels[level], self._identity(server)
        try:
            result = await self._power.device(settings).self_test()
        except FenceError as error:
            result = SelfTest(False, str(error), 0.0)
        self._tested[where] = state.clock.now(), stored.mod_revision if stored else 0
        ran = result.ok and await self._ran_then(server, state.clock.now())
        identities = {name: s.record for name, s in state.cache.maps["identities"].items()}
        owner = owner_of(result.guid, identities, server) if result.guid else ""
        if ran and not self._another_level_knows(server, settings):
            reads_on = None if result.power is None else result.power is PowerState.ON
            outlets = self._power.outlets(settings)
            drilled = stored is not None and is_drilled(
                self._drill(server), stored.record, result.guid
            )
            found = Finding(outlets, result.guid, reads_on, ran, owner, drilled)
            await self._remember(server, level, found)
        problem = self._problem(server, settings, result, owner, ran=ran) if result.ok else ""
        before = self.results.get(where)
        test = FencingTest(
            server=server,
            level=level,
            ok=result.ok and not problem,
            detail=problem or result.detail,
            guid=result.guid,
            at_wall=state.clock.wall(),
            duration_ms=result.duration_ms,
        )
        self.results[where] = test
        if before is None or before.ok != test.ok:
            name = "fence_test_passed" if test.ok else "fence_test_failed"
            state.events.emit(name, server=server, level=level, detail=test.detail)

    def _another_level_knows(self, server: str, level: Mapping[str, Any]) -> bool:
        """Return whether another fence level can read this device's GUID, although `level` cannot.

        If so, the test of `level` must not erase the GUID that the other level found.
        """
        power, outlets = self._power, self._power.outlets(level)
        return not power.tells_whose(level) and any(
            power.tells_whose(other) and power.outlets(other) == outlets
            for other in self._levels(server)
        )

    def _problem(
        self, server: str, level: Mapping[str, Any], result: SelfTest, owner: str, *, ran: bool
    ) -> str:
        """Return why a fence device that responds cannot be trusted; "" if it can."""
        typed, stored = typed_guid(level), self._identity(server)
        if result.guid is not None and typed is not None:
            if not same_guid(result.guid, typed):
                return f"the device reports the GUID {result.guid}, but the spec expects {typed}"
        elif owner:
            return f"the device belongs to {owner}, not to {server}: it reports that server's GUID"
        elif result.guid is not None and stored is not None:
            device = stored.record.device(self._power.outlets(level))
            if device is not None and device.guid and not same_guid(device.guid, result.guid):
                return (
                    f"the device now reports the GUID {result.guid} instead of {device.guid}: does "
                    "it belong to another machine? If not, write the new GUID into the spec"
                )
        if ran and result.power is PowerState.OFF:
            return reports_off_wrongly(server)
        return ""

    async def _ran_then(self, server: str, read_at: float) -> bool:
        """Return whether the server sent heartbeats after its fence device was read.

        Only the server's current boot counts. Heartbeats that may have been sent before the reading
        and merely arrived later are ignored.
        """
        state = self._state
        session = self._session(server)
        if session is None or state.specs is None:
            return False
        if server == state.me:
            return True
        since = read_at + delay_s(state.specs, server)
        end = since + time_to_silence_s(state.specs, server)
        while state.clock.now() < end:
            peer = state.peers.view().peers.get(server)
            if peer is None or peer.silent or peer.boot_id != session.record.boot_id:
                return False
            if peer.heard_at is not None and peer.heard_at > since:
                return True
            await state.clock.sleep(state.specs.timing.heartbeat_interval / 2)
        return False

    async def _remember(self, server: str, level: int, finding: Finding) -> None:
        """Store a fence device's test result, unless its server has started a new session."""
        state, keys = self._state, self._state.keys
        for _ in range(WRITES):
            stored, session = self._identity(server), self._session(server)
            if stored is None or session is None:
                return
            if session.record.boot_id not in stored.record.boots:
                return  # this boot has not reported yet on which machine it runs
            changed = learnt(stored.record, finding, state.me, state.clock.wall())
            if changed is None:
                return
            key = keys.identity(server)
            record = changed.model_copy(update={"nonce": state.nonce()})
            compares = (
                Unchanged(key, stored.mod_revision),
                Unchanged(keys.session(server), session.mod_revision),
            )
            transaction = Transaction(compares, (Put(key, record.to_bytes()),), guard=key)
            try:
                result = await state.store.commit(transaction)
            except StoreError as error:
                state.events.emit("store_write_failed", error=str(error))
                return  # the next test finds it again
            if result.succeeded:
                state.cache.apply_own(key, record.to_bytes(), result.revision)
                device = record.device(finding.outlets)
                is_known = device is not None and device.is_own
                name = "fence_device_known" if is_known else "fence_device_unknown"
                state.events.emit(name, server=server, level=level, device=finding.outlets)
                return
            for name, item in result.found.items():
                state.cache.put(name, item, result.revision)

    def _identity(self, server: str) -> Stored[Identity] | None:
        return self._state.cache.maps["identities"].get(server)

    def _drill(self, server: str) -> Drill | None:
        found: Stored[Drill] | None = self._state.cache.maps["drills"].get(server)
        return found.record if found is not None else None

    def _session(self, server: str) -> Stored[Session] | None:
        return self._state.cache.maps["sessions"].get(server)
