"""Holds the complete state of an agent, and makes the snapshots that decisions are based on.

Each loop updates its own part of the state and then calls `wake`. This module makes no decisions.
"""

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from types import MappingProxyType
from typing import Any

from reconciler.decide.actions import Reason
from reconciler.decide.hearing import PeersView
from reconciler.decide.keys import Keys
from reconciler.decide.records import FailoverReport, MonitorStatus
from reconciler.decide.records.links import LinkReport
from reconciler.decide.records.mirror_status import MirrorStatus
from reconciler.decide.records.readiness import OtherManager, ServerReadiness
from reconciler.decide.records.strays import StrayReport
from reconciler.decide.records.table import RUN, in_snapshot
from reconciler.decide.snapshot import (
    KnownStore,
    LocalFence,
    LocalGroup,
    LocalProbe,
    OwnSession,
    PairStanding,
    PastAction,
    Snapshot,
    Specs,
    Stored,
    StoreMember,
)
from reconciler.loops.doubts import Audience, Doubts
from reconciler.loops.store_cache import StoreCache
from reconciler.ports.clock import Clock
from reconciler.ports.events import Events
from reconciler.ports.local_state import LocalState
from reconciler.ports.machine import Machine
from reconciler.ports.peers import Peers
from reconciler.ports.store import Store
from specs.resource import Resource

ActOnMachine = Callable[[str, str, str, str], Awaitable[None]]
"""A callback that takes a final action, such as a reboot; see `loops.machine.MachineActions.take`.

Its arguments are the action, the reason, and a key for the group or monitor that requests it.
"""


async def _nobody_acts(action: str, reason: str, key: str, monitor: str) -> None:
    del action, reason, key, monitor


async def _no_search(again: bool) -> None:
    del again


async def _nothing_to_list() -> bool:
    """Stand in until the agent has a heartbeat daemon."""
    return False


# An agent checks at least four times a second.
STANDSTILL_S = 1.0


class AgentState:
    """The mutable state of one agent, shared by its loops.

    `specs` is None until a first revision with a Cluster was read.
    """

    def __init__(
        self,
        *,
        me: str,
        keys: Keys,
        clock: Clock,
        store: Store,
        peers: Peers,
        machine: Machine,
        events: Events,
        local_state: LocalState,
        rng: random.Random,
    ) -> None:
        self.me, self.keys = me, keys
        self.clock, self.store, self.peers = clock, store, peers
        self.machine, self.events, self.local_state = machine, events, local_state
        self.rng = rng
        self.boot_id = machine.boot_id()
        self.system_uuid = machine.system_uuid()
        self.hardware_watchdog: bool | None = None
        self.virtual_watchdog: bool | None = None
        self.watchdog_turns = 1
        self.specs: Specs | None = None
        self.saved_specs: Specs | None = None  # see `fence_specs`
        self.pair_standing = PairStanding()
        self.own_session: OwnSession | None = None
        self.read_only_at = float("-inf")  # its last read of the store while it declined a session
        self.store_full_at = float("-inf")  # when a full store last refused its session
        self.started_at = clock.now()
        self.proof_at = clock.now()
        self._looked_at = clock.now()
        self.stood_still_at = float("-inf")
        self._stalls = 0
        self._doubts, self._audience = Doubts(), Audience(me, clock.now())
        self.read_off_at: dict[str, float] = {}
        self.renewal_due = asyncio.Event()  # renew at once: older proofs may not count
        self.proven = False  # until then `proof_at` is a guess; the daemon may know better
        self.away_until = float("-inf")  # when the store was last back in reach
        self.reread_at = float("-inf")  # when run/ was last listed again
        self.regained = asyncio.Event()
        self.store_loss: dict[str, str] = {}  # policy of each group that was started here
        self.dropped: dict[str, int] = dict(local_state.dropped_epochs())
        self.known_store = local_state.known_store()
        self.specs_refusal: str | None = None  # why this agent has no specs at all
        self.vocabulary_id = ""  # identifies the kinds, types and fields that this agent reads
        self.cluster_keys: tuple[str, ...] = ()  # ids of the keys that the heartbeat daemon uses
        self.files_keys: tuple[str, ...] = ()  # ids of the keys for synchronised files
        self.machine_actions = local_state.machine_actions()
        self.ended = asyncio.Event()  # the agent should end, and not be restarted
        self._init_reports()
        self._init_hooks()
        self._woken = 0
        self._wakes: list[asyncio.Event] = []
        self._spec_wakes: list[asyncio.Event] = []
        self.cache = StoreCache(keys, store, clock, events, self.wake, self._on_record)
        self._views = self._read_only()

    def _init_reports(self) -> None:
        """Initialise the fields in which the loops report their findings."""
        self.local_groups: dict[str, LocalGroup] = {}
        self.monitors: dict[str, MonitorStatus] = {}
        self.monitors_known = False  # whether `monitors` is complete
        self.mirror_sides: dict[str, MirrorStatus] = {}
        self.mirror_sides_known = False  # whether `mirror_sides` is complete
        self.handed_over: dict[str, int] = {}  # not saved: a new agent must assume the worst
        self.readiness: ServerReadiness | None = None
        self.other_managers: tuple[OtherManager, ...] = ()
        self.links: LinkReport | None = None
        self.strays: StrayReport | None = None
        self.possible_rivals: set[str] = set()  # see `loops.divergence`
        self.failed_attribute_reads: Counter[str] = Counter()  # by resource
        self.failed_attribute_writes: Counter[str] = Counter()
        self.failovers: dict[str, FailoverReport] = {}
        self.local_fences: dict[str, LocalFence] = {}
        self.announced_proof: Reason | None = None  # of the last fence attempt; see `announce`
        self.local_probes: dict[str, LocalProbe] = {}
        self.local_power_ons: dict[str, float] = {}
        self.local_prepared: frozenset[str] = frozenset()
        self.store_members: tuple[StoreMember, ...] = ()

    def _init_hooks(self) -> None:
        """Set default callbacks between the loops. The loops and the agent replace them later."""
        self.act_on_machine: ActOnMachine = _nobody_acts
        self.departing = False
        self.finds_instance: Callable[[str], Awaitable[bool]] | None = None
        self.look_for_managers: Callable[[bool], Awaitable[None]] = _no_search
        self.check_system_disk: Callable[[], Awaitable[tuple[str, ...]]] | None = None
        self.send_kill_list: Callable[[], Awaitable[bool]] = _nothing_to_list
        """Sends the kill list now, and tells whether the daemon has it. Raises `HostError`."""
        self.held_resources: Callable[[str], Mapping[str, Resource]] = lambda _: {}
        self.after_start_attempt: Callable[[], None] = lambda: None
        self.on_challenge: Callable[[], None] = lambda: None
        self.on_decision: Callable[..., Callable[..., None]] = lambda *_: lambda _: None
        self.on_spare: Callable[[], None] = lambda: None
        self.on_inquiry: Callable[[], None] = lambda: None
        self.on_update: Callable[[], None] = lambda: None  # programs may have come and gone
        # Turns the period of a regular check into the time until the next one, which is never
        # longer. The agent aligns the checks, because a wake-up costs more than most of them.
        self.next_look: Callable[[float], float] = lambda period_s: period_s

    def announce(self, reason: Reason) -> None:
        """Emit the event of a stored write.

        In a pair, the pair loop and the coordination loop can both store the proof of one fence.
        """
        if reason == self.announced_proof:
            return
        if reason.name == "fence_confirmed":
            self.announced_proof = reason
        self.events.emit(reason.name, **dict(reason.fields))

    def new_wake(self) -> asyncio.Event:
        """Return a new event that is set whenever the agent's state changes."""
        event = asyncio.Event()
        self._wakes.append(event)
        return event

    def new_spec_wake(self) -> asyncio.Event:
        """Return an event that is set only when new specs take effect.

        It is for loops that have nothing to do until then.
        """
        event = asyncio.Event()
        self._spec_wakes.append(event)
        return event

    def wake(self) -> None:
        self._woken += 1
        for event in self._wakes:
            event.set()

    def refuse_specs(self, reason: str) -> None:
        """Record why the specs cannot be loaded, for `status`, unless older ones are in force."""
        if self.specs is None:
            self.specs_refusal = reason.partition("\n")[0][:500]
            self.wake()

    def use_specs(self, specs: Specs) -> None:
        """Make these specs the agent's current specs."""
        self.specs_refusal = None
        self.specs = specs
        for event in self._spec_wakes:
            event.set()

    def prove(self, sent_at: float, patience_s: float) -> None:
        """Record that the store confirmed this server's session as of `sent_at`.

        If more than `patience_s` has passed since the previous confirmation, the cached records are
        treated as possibly stale, regardless of what the watch has reported.
        """
        if sent_at - self.proof_at > patience_s:
            self.away_until = sent_at
            self.regained.set()
            self.cache.begin_anew()
        self.proof_at = max(self.proof_at, sent_at) if self.proven else sent_at
        self.proven = True

    @property
    def fence_specs(self) -> Specs | None:
        """The specs to fence by. A pair's agent that starts without the store has saved ones."""
        return self.specs or self.saved_specs

    @property
    def reread_due(self) -> bool:
        return self.reread_at < self.away_until

    def nonce(self) -> str:
        return f"{self.rng.getrandbits(96):024x}"

    def jitter(self, base_s: float) -> float:
        """Return a random time between half and one and a half times the base."""
        return base_s * (0.5 + self.rng.random())

    def _on_record(self, kind: str, name: str, stored: Stored[Any] | None) -> None:
        if kind == "challenges" and name == self.me and stored is not None:
            self.on_challenge()
        if kind == "spare":
            self.on_spare()
        if kind == "inquiries":
            self.on_inquiry()
        if kind == "sessions" and name == self.me and stored is None:
            # Other servers wait only briefly before they fence a server that is heard but has no
            # session.
            self.renewal_due.set()

    def remember_actions(self, actions: tuple[PastAction, ...]) -> None:
        """Save this server's past final actions to disk and in memory. Raises `OSError`."""
        self.local_state.remember_machine_actions(actions)
        self.machine_actions = actions

    def remember_store(self, known: KnownStore) -> None:
        """Save this store's identity durably, then use it from now on. Raises `OSError`."""
        self.local_state.remember_store(known)
        self.known_store = known

    def drop_epoch(self, group: str, epoch: int) -> None:
        """Abandon a group's epoch permanently, so that this server cannot start it again.

        The change is saved to disk first. If saving raises `OSError`, the epoch is not abandoned.
        """
        if self.dropped.get(group, 0) < epoch:
            self.local_state.drop_epoch(group, epoch)
            self.dropped[group] = epoch

    def policy_of(self, group: str) -> str:
        """Return the `onStoreLoss` policy of a group that runs here.

        It comes from the ownership record, or else from what was saved when the group started. If
        neither is known, the policy is to stop, since the group must not run unconfirmed.
        """
        stored = self.cache.maps["groups"].get(group)
        if stored is not None and stored.record.owner == self.me:
            return str(stored.record.on_store_loss)
        return self.store_loss.get(group, "stop")

    def _newest_proof(self, view: PeersView) -> float:
        known = view.proven_at
        return self.proof_at if self.proven or known is None else known

    def stalls(self) -> int:
        """Return how many tolerated stalls this server has had.

        A timeout during which this number grew is not evidence of a failure.
        """
        self._note_pause(self.peers.view(), self.clock.now())
        return self._stalls

    def _note_pause(self, view: PeersView, now: float) -> None:
        """Detect a stall of this server, and invalidate lease confirmations from before it."""
        gap = now - self._looked_at
        is_paused = view.paused or not view.pulse_alive
        if is_paused or gap > STANDSTILL_S:
            self.stood_still_at = now
        if not is_paused and self.proof_at <= self.stood_still_at:
            self.renewal_due.set()
        self._looked_at = now
        if self.specs is None:
            return
        self._audience.follow(view, self.specs.servers, now)
        if not (tolerance := self.specs.timing.stall_tolerance):
            return
        if gap > STANDSTILL_S:
            self._doubts.begin_anew(now)
            self._stalls += gap <= tolerance + STANDSTILL_S
        self._doubts.follow(view, self.specs.servers, now)

    def _read_only(self) -> dict[str, Any]:
        """Return read-only views of the record tables, for use in snapshots.

        The views are created only once, because the tables are updated in place.
        """
        mirror = self.cache
        tables: dict[str, dict[Any, Any]] = {
            **{in_snapshot(area): mirror.maps[area] for area in RUN},
            "absent_since": mirror.absent_since,
            "group_status": mirror.group_status,
            "monitor_status": mirror.monitor_status,
            "mirror_status": mirror.mirror_status,
            "readiness": mirror.readiness,
            "links": mirror.links,
            "strays": mirror.strays,
            "local_groups": self.local_groups,
            "dropped_epochs": self.dropped,
            "handed_over": self.handed_over,
            "local_fences": self.local_fences,
            "local_probes": self.local_probes,
            "local_power_ons": self.local_power_ons,
            "read_off_at": self.read_off_at,
        }
        return {name: MappingProxyType(table) for name, table in tables.items()}

    def calm_inputs(self) -> object | None:
        """Return a value that changes only when an input of the decisions changes.

        Return None if the lease was not renewed recently. This is much cheaper than `snapshot`, and
        also detects a stall of this server.
        """
        now, own = self.clock.now(), self.own_session
        if self.specs is None or own is None or now >= own.valid_until:
            return None
        view = self.peers.view()
        self._note_pause(view, now)
        if self.proof_at <= max(self.stood_still_at, now - self.specs.timing.dead_man / 2):
            return None
        missed = {name: p.silent for name, p in view.peers.items() if p.suspect or p.silent}
        terms = view.holds, view.self_fencing, view.dead_man_s, view.watchdog_s
        pulse = terms, view.condemned, view.frozen, view.stretched_until, missed
        local = self.local_groups.copy(), self.dropped.copy(), self.machine_actions
        return self._woken, self.cache.changes, own.incarnation, self.specs.revision, pulse, local

    def snapshot(self) -> Snapshot | None:
        """Return an immutable snapshot of the agent's state; None until the specs are read."""
        view, now = self.peers.view(), self.clock.now()
        self._note_pause(view, now)
        if self.specs is None or not self.cache.synced.is_set():
            return None
        singles = self.cache.singles
        return Snapshot(
            now=now,
            wall=self.clock.wall(),
            me=self.me,
            boot_id=self.boot_id,
            awaits_disks=True,
            **self._views,
            specs=self.specs,
            peers=view,
            own_session=self.own_session,
            fresh_at=self.cache.fresh_at,
            proof_at=self._newest_proof(view),
            stood_still_at=self.stood_still_at,
            revision=self.cache.revision,
            run_revision=self.cache.run_revision,
            reread_due=self.reread_due,
            has_read_status=self.cache.status_synced.is_set(),
            complete_since=self.cache.complete_since,
            coordinator=singles["coordinator"],
            fence_slot=singles["fence-slot"],
            member_restart=singles["member-restart"],
            store_members=self.store_members,
            local_prepared=self.local_prepared,
            unreadable=frozenset(self.cache.unreadable),
            store_id=self.cache.store_id,
            known_store=self.known_store,
            machine_actions=self.machine_actions,
            departing=self.departing,
            system_uuid=self.system_uuid,
            suspected_at=self._doubts.suspected_at,
            deaf_at=self._doubts.deaf_at,
            majority_heard_at=self._audience.heard_at,
            hardware_watchdog=self.hardware_watchdog,
            virtual_watchdog=self.virtual_watchdog,
            watchdog_turns=self.watchdog_turns,
            store_life=singles["store"],
            spare=singles["spare"],
            pair_standing=self.pair_standing,
        )
