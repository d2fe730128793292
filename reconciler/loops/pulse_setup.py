"""Configures this server's heartbeat daemon: settings, keys, watchdog and kill list.

The daemon runs independently of the agent. If the daemon is replaced, the whole configuration is
sent again. A timeout is increased only after the new value has been published to the other servers.
"""

import asyncio
import json
import math
from collections.abc import Callable
from pathlib import Path
from typing import Any

from reconciler.adapters.linux.emergency import kill_list
from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.watchdog import WatchdogKeeper
from reconciler.adapters.peers.configuration import (
    KillEntry,
    PulseConfiguration,
    device_paths,
    heartbeat_paths,
)
from reconciler.adapters.peers.pulse_peers import PulseError, PulsePeers
from reconciler.config import AgentConfig
from reconciler.config_sync.encryption import id_of, read_files_keys
from reconciler.decide.local.confirmation import (
    confirm_within,
    may_be_taken_alive,
    may_freeze,
)
from reconciler.decide.records import Session
from reconciler.decide.servers.expiry import has_unreadable_deadlines, longest_deadlines
from reconciler.decide.snapshot import Specs
from reconciler.loops.act import until_next_look, wait_for
from reconciler.loops.own_announcements import announce_during_silences
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.pulse.packet import key_id
from specs.cluster import Timing
from specs.server import WatchdogSpec

KILL_LIST_EVERY_S = 1.0
KILL_LIST_PAUSE_S = 0.1
PAUSE_PER_ENTRY_S = 0.002
CONFIRM_PAUSES_S = (0.0, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.3)
KEYS_POLL_S = 1.0
ANNOUNCED_AFTER_S = (0.0, 0.05, 0.2)


class PulseSetup:
    """Keeps the heartbeat daemon configured.

    `group_of` names the group of a resource that runs here. `adopted` is set as soon as the agent
    knows what an earlier agent started.
    """

    def __init__(
        self,
        config: AgentConfig,
        state: AgentState,
        peers: PulsePeers,
        host: LinuxHost,
        group_of: Callable[[str], str],
        adopted: asyncio.Event,
    ) -> None:
        self._config, self._state, self._peers, self._host = config, state, peers, host
        self._group_of, self._adopted = group_of, adopted
        self._watchdog = WatchdogKeeper()
        self._armed: tuple[float, float] | None = None  # timeout, stall
        self._deadline, self._has_waited = 0.0, False
        self._applied = self._saved = state.local_state.timeouts()
        self._registered: list[KillEntry] | None = None  # unknown: maybe a previous agent's
        self._listing = asyncio.Lock()
        state.send_kill_list = self._confirm_kill_list

    async def run(self) -> None:
        """Keep the heartbeat daemon's configuration up to date. Never returns."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.keep_kill_list())
            tasks.create_task(self.keep_cluster_keys())
            tasks.create_task(self.keep_watchdog())
            tasks.create_task(self.announce_thawed())
            tasks.create_task(announce_during_silences(self._state, self._host.network))

    async def keep_cluster_keys(self) -> None:
        """Reconfigure the heartbeat daemon whenever the cluster's key file is replaced."""
        path, seen = self._config.cluster_key_file, (0, 0)
        while True:
            await self._state.clock.sleep(self._state.next_look(KEYS_POLL_S))
            specs = self._state.specs
            try:
                entry = path.stat()
                if specs is None or (entry.st_mtime_ns, entry.st_ino) == seen:
                    continue
                known = json.loads(path.read_text())["keys"]
                names = tuple(key_id(bytes.fromhex(key)).hex() for key in known)
            except (OSError, ValueError, KeyError, TypeError):
                continue  # the heartbeat daemon keeps its keys; `pulse_not_configured` reports it
            self.configure(specs)
            try:
                await self._peers.ready()
            except PulseError:
                continue  # the heartbeat daemon's own events report this; try again
            seen = (entry.st_mtime_ns, entry.st_ino)
            self._state.cluster_keys = names
            self._state.files_keys = tuple(map(id_of, read_files_keys(path)))
            self._state.wake()

    def configure(self, specs: Specs) -> None:
        if self._state.me not in specs.servers:
            self._state.events.emit("server_not_in_specs", name=self._state.me)
            return
        timing = specs.timing
        if not self._choose_deadline(specs):
            return
        addresses = {name: server.spec.addresses for name, server in specs.servers.items()}
        ports = {name: port for name, s in specs.servers.items() if (port := s.spec.heartbeat_port)}
        networks = [n.name for n in specs.cluster.spec.networks if n.heartbeat]
        try:
            keys = json.loads(self._config.cluster_key_file.read_text())["keys"]
        except (OSError, ValueError, KeyError, TypeError) as error:
            # The groups here still need their agent, so it continues. Others see the old heartbeat
            # daemon.
            self._state.events.emit("pulse_not_configured", error=type(error).__name__)
            return
        self._peers.configure(
            PulseConfiguration(
                cluster=self._config.cluster,
                server=self._state.me,
                boot_id=self._state.boot_id,
                keys=tuple(keys),
                interval=timing.heartbeat_interval,
                misses=timing.heartbeat_misses,
                dead_man=self._deadline,
                session_ttl=timing.session_ttl,
                confirm_within=confirm_within(timing),
                neighbours=specs.cluster.spec.heartbeat_neighbours or 0,
                paths={
                    **heartbeat_paths(
                        self._state.me, networks, addresses, self._config.heartbeat_port, ports
                    ),
                    **device_paths(
                        self._state.me,
                        specs.cluster.spec.heartbeat_paths,
                        timing.heartbeat_interval,
                    ),
                },
            )
        )

    def _choose_deadline(self, specs: Specs) -> bool:
        """Set and save the dead-man timeout. Return False if no safe value is known yet."""
        if self._must_wait(specs, self._applied[0] or self._peers.view().dead_man_s):
            return False
        self._deadline = self._dead_man(specs.timing.dead_man)
        self._save_timeouts(self._deadline, self._applied[1] or self._peers.view().watchdog_s)
        return True

    def _must_wait(self, specs: Specs, last_s: float) -> bool:
        """Return whether an earlier agent may have published a timeout that this one cannot find.

        `last_s` is its saved value or the daemon's, or 0. Nobody feeds the watchdog during the
        wait, so that is the last resort. The first wait is reported.
        """
        server, is_open = specs.servers.get(self._state.me), self._watchdog.is_open
        if last_s or not (is_open or (server and server.spec.watchdog)):
            return False
        snapshot = self._state.snapshot()
        if snapshot is not None and not has_unreadable_deadlines(snapshot):
            return False
        if not is_open and not self._state.local_state.started_groups():
            return False  # nothing runs, and a start compares the timeouts with the records
        if not self._has_waited:
            self._has_waited = True
            self._state.events.emit("timeouts_unknown")
        return True

    def _promise(self) -> Session | None:
        """Return the store session of this boot, in which this server publishes its timeouts."""
        stored = self._state.cache.maps["sessions"].get(self._state.me)
        mine = stored is not None and stored.record.boot_id == self._state.boot_id
        return stored.record if stored is not None and mine else None

    def _dead_man(self, wanted: float) -> float:
        """Return the dead-man timeout that may be applied now.

        An increase takes effect only after it has been published, and has been recorded in the
        ownership records of the groups that were granted with the old timeout.
        """
        promise = self._promise()
        promised = promise.dead_man_s if promise and promise.dead_man_s else wanted
        return min(wanted, promised, self._bound()[0])

    def _bound(self) -> tuple[float, float]:
        """Return the maximum dead-man and watchdog timeouts that this server's records allow.

        While a record is unknown, the timeouts in use must not grow. A new heartbeat daemon has
        none, so those that were last applied in this boot count. Records limit only a server with a
        watchdog, so an unreadable one does not matter without it.
        """
        snapshot, pulse = self._state.snapshot(), self._peers.view()
        recorded = longest_deadlines(snapshot) if snapshot is not None else None
        dead_man_s, watchdog_s = recorded or (math.inf, math.inf)
        armed_s = pulse.watchdog_s or self._applied[1]
        has_watchdog = armed_s or self._watchdog.is_open
        if snapshot is None or (has_watchdog and has_unreadable_deadlines(snapshot)):
            dead_man_s = min(dead_man_s, pulse.dead_man_s or self._applied[0] or math.inf)
            watchdog_s = min(watchdog_s, armed_s or math.inf)
        return dead_man_s, watchdog_s

    def _save_timeouts(self, dead_man_s: float, watchdog_s: float) -> None:
        """Save the timeouts for the next agent. A full /run must not delay the heartbeats."""
        before, self._applied = self._applied, (dead_man_s, watchdog_s)
        if self._applied == self._saved:
            return
        try:
            self._state.local_state.save_timeouts(*self._applied)
            self._saved = self._applied
        except OSError as error:
            if self._applied != before:  # not for each retry by `keep_watchdog`
                self._state.events.emit("timeouts_not_saved", error=str(error))

    async def keep_watchdog(self) -> None:
        """Keep the dead-man deadline and the watchdog in line with this server's spec."""
        wake = self._state.new_wake()
        while True:
            wake.clear()
            specs = self._state.specs
            if specs is not None:
                if self._dead_man(specs.timing.dead_man) != self._deadline:
                    self.configure(specs)
                self._arm_watchdog(specs)
                self._save_timeouts(*self._applied)
            await until_next_look(self._state, wake, KILL_LIST_EVERY_S)
            await self._state.clock.sleep(0.1)

    def _arm_watchdog(self, specs: Specs) -> None:
        server, pulse = specs.servers.get(self._state.me), self._peers.status()
        wanted = server.spec.watchdog if server else None
        if pulse.watchdog_error:
            self._watchdog.forget()
            self._armed = None
        elif pulse.watchdog_s and not self._watchdog.is_open:
            # The previous agent's heartbeat daemon holds and feeds the device, which cannot be
            # opened twice. Once this agent holds the descriptor, too, the device stays open when
            # that heartbeat daemon ends.
            if (lent := self._peers.borrow_watchdog()) is None:
                return
            self._watchdog.adopt(lent)
        if self._armed is None:
            self._state.watchdog_turns = self._watchdog.turns
        arm = self._timeout(wanted, specs.timing), (wanted.stall or 0.0) if wanted else 0.0
        if not arm[0] or arm == self._armed:
            return
        if self._must_wait(specs, self._applied[1] or self._peers.view().watchdog_s):
            return
        if not self._watchdog.is_open and not self._peers.view().pulse_alive:
            return  # opening the device arms it, and nobody would feed it
        device = Path(wanted.device) if wanted else Path()
        try:
            descriptor = self._watchdog.descriptor(device)
            self._state.watchdog_turns = self._watchdog.turns  # known only for an open device
            arm = self._timeout(wanted, specs.timing), arm[1]
            self._save_timeouts(self._applied[0], arm[0])
            self._peers.arm(descriptor, *arm)
        except OSError as error:
            self._state.events.emit("watchdog_failed", error=f"{device}: {error.strerror}")
            return
        self._armed = arm
        self._state.hardware_watchdog = self._watchdog.is_hardware
        self._state.virtual_watchdog = self._watchdog.is_virtual

    def _timeout(self, wanted: WatchdogSpec | None, timing: Timing) -> float:
        """Return the timeout that the watchdog may have now, or 0 for no watchdog.

        An increase takes effect only after the other servers know of it; see `_dead_man`. An open
        watchdog must be fed until the next boot, even if it was removed from the spec.
        """
        promise = self._promise()
        promised = promise.watchdog_s if promise else 0.0
        if wanted is None:
            fed = promised or self._peers.status().watchdog_s or self._applied[1]
            return min(fed, self._bound()[1]) if self._watchdog.is_open else 0.0
        timeout = timing.watchdog_timeout(wanted.timeout, self._state.watchdog_turns)
        return min(timeout, promised or timeout, self._bound()[1])

    def _terms_of(self, resource: str) -> dict[str, Any]:
        """Return what the heartbeat daemon must know about a resource that runs here."""
        group = self._group_of(resource)
        specs = self._state.specs
        freeze = specs is None or may_freeze(specs, self._state.me, group)
        terms = {"policy": self._state.policy_of(group), "group": group, "freeze": freeze}
        if specs is not None and not may_be_taken_alive(specs, self._state.me, group):
            return terms
        return {**terms, "exposed": True}

    async def announce_thawed(self) -> None:
        """Announce the IP addresses of unfrozen groups, so that clients reach them at once."""
        wake, known = self._state.new_wake(), dict(self._peers.view().thawed_at)
        while True:
            wake.clear()
            thawed = dict(self._peers.view().thawed_at)
            new = {group for group, at in thawed.items() if known.get(group) != at}
            for pause in ANNOUNCED_AFTER_S if new else ():
                await self._state.clock.sleep(pause)
                await self._announce(new)
            known = thawed
            await until_next_look(self._state, wake, KILL_LIST_EVERY_S)

    async def _announce(self, groups: set[str]) -> None:
        network = self._host.network
        try:
            for held in await network.addresses():
                if held.owner is not None and self._group_of(held.owner) in groups:
                    await network.announce(held.address, held.interface)
        except HostError as error:
            self._state.events.emit("announcement_failed", resource="", reason=str(error))

    async def keep_kill_list(self) -> None:
        """Keep the heartbeat daemon's kill list up to date.

        The list names what the daemon must kill if this agent stops and is not restarted in time.
        """
        await self._adopted.wait()
        wake, started, clock = self._state.new_wake(), asyncio.Event(), self._state.clock

        def list_at_once() -> None:
            wake.set()
            started.set()

        self._state.after_start_attempt = list_at_once
        while True:
            wake.clear()
            started.clear()
            held_until = self._peers.view().stretched_until
            is_held = bool(held_until) and clock.now() < held_until
            try:
                # Without records nothing starts, and the old list is more accurate about what a
                # hold keeps.
                if not is_held or self._state.snapshot() is not None:
                    await self._send_kill_list()
            except HostError as error:
                self._state.events.emit("kill_list_failed", error=str(error))
            # Many starts in a row must not keep the agent busy with a long list.
            if rest_s := min(KILL_LIST_PAUSE_S, PAUSE_PER_ENTRY_S * len(self._registered or ())):
                await clock.sleep(rest_s)
            await until_next_look(self._state, wake, KILL_LIST_EVERY_S)
            await wait_for(self._state, started, KILL_LIST_PAUSE_S - rest_s)

    async def _confirm_kill_list(self) -> bool:
        """Send the kill list now, and return whether the heartbeat daemon has confirmed it."""
        await self._send_kill_list()
        for pause_s in CONFIRM_PAUSES_S:
            await self._state.clock.sleep(pause_s)
            if self._peers.is_registered():
                return True
        self._registered = None  # the daemon drops answers for a slow agent, so send it again
        return False

    async def _send_kill_list(self) -> None:
        async with self._listing:  # an older list must not overtake a newer one
            entries = await kill_list(self._host, self._terms_of)
            if entries != self._registered:
                self._peers.register(entries)
                self._registered = entries
