"""Publishes measurements of this server from time to time. No decision depends on them."""

from reconciler.decide.records import ServerFacts
from reconciler.decide.snapshot import Specs
from reconciler.loops.state import AgentState
from reconciler.ports.gauges import Gauges
from reconciler.ports.store import Put, StoreError, Transaction
from specs.server import DEFAULT_WATCHDOG

FIRST_S = 3.0
AGAIN_S = 30.0
EVERY_S = 300.0
MEMBER_POLL_S = 10.0
STORE_TRIES = 5
DAY_S = 86400.0
EXPIRY_WARNING_DAYS = 30


class FactsLoop:
    """Measures this server and publishes the results at intervals.

    The second measurement follows soon after the first. At the first, the other servers' clocks
    have not been compared yet, and this server may still be missing from the specs.
    """

    def __init__(self, state: AgentState, gauges: Gauges) -> None:
        self._state, self._gauges = state, gauges
        self._warned: dict[str, int] = {}

    async def run(self) -> None:
        state = self._state
        await state.clock.sleep(state.jitter(FIRST_S))
        pause = AGAIN_S
        while True:
            member = self._gauges.store_member()
            self.warn_of_expiry()
            if state.specs is not None and state.own_session is not None:
                try:
                    await self._publish(state.specs)
                    whole = state.cache.clock_offsets and state.me in state.specs.servers
                    pause = EVERY_S if whole else AGAIN_S
                except (StoreError, OSError) as error:
                    state.events.emit("facts_not_published", error=str(error))
            # After a rolling step, `doctor` must not go on asking for it for minutes.
            end = state.clock.now() + state.jitter(pause)
            while (left := end - state.clock.now()) > 0 and member == self._gauges.store_member():
                await state.clock.sleep(min(left, MEMBER_POLL_S))

    def warn_of_expiry(self) -> None:
        for name, until_wall in self._gauges.certificates().items():
            days = max(0, int((until_wall - self._state.clock.wall()) // DAY_S))
            if days < EXPIRY_WARNING_DAYS and self._warned.get(name) != days:
                self._warned[name] = days
                self._state.events.emit("certificate_expires", certificate=name, days=days)

    async def _publish(self, specs: Specs) -> None:
        state, gauges = self._state, self._gauges
        fsync_ms = await gauges.fsync_ms()
        server = specs.servers.get(state.me)
        interfaces = {}
        for network, address in sorted(server.spec.addresses.items() if server else ()):
            interfaces[network] = await gauges.interface_for(str(address)) or ""
        store_ms = await self._store_ms()
        watchdog = server.spec.watchdog if server else None
        facts = ServerFacts(
            server=state.me,
            boot_id=state.boot_id,
            fsync_ms=round(fsync_ms, 2),
            store_ms=round(store_ms, 2),
            boot_s=gauges.boot_s(),
            interfaces=interfaces,
            clock_offsets={s: round(o, 3) for s, o in sorted(state.cache.clock_offsets.items())},
            realtime=gauges.realtime(),
            certificates=gauges.certificates(),
            storage=await gauges.storage(),
            watchdog_turns=gauges.watchdog_turns(watchdog.device if watchdog else DEFAULT_WATCHDOG),
            watchdog_least_s=gauges.watchdog_least_s(
                watchdog.device if watchdog else DEFAULT_WATCHDOG
            ),
            store_member=await gauges.tested_store_member(),
            hypervisor=gauges.hypervisor(),
            nvme_host=gauges.nvme_host(),
            at_wall=state.clock.wall(),
        )
        put = Put(state.keys.server_facts(state.me), facts.to_bytes())
        await state.store.commit(Transaction((), (put,)))

    async def _store_ms(self) -> float:
        """Return the milliseconds taken by the slowest of several quorum reads from the store."""
        state, slowest = self._state, 0.0
        for _ in range(STORE_TRIES):
            began = state.clock.now()
            await state.store.get(state.keys.head)
            slowest = max(slowest, state.clock.now() - began)
        return slowest * 1000
