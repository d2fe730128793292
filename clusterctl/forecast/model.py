"""Simulates a cluster in virtual time. Every decision is made by the agents' own `decide`.

The model simulates heartbeats, access to the store, starts, stops and fences. Durations come from
earlier measurements. Starts and stops always succeed, and a server that is off stays off.
"""

import copy
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from typing import Any, Self

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.forecast.instances import assumed_attributes, assumed_report, with_role, with_score
from clusterctl.forecast.model_store import ModelStore
from clusterctl.forecast.pair import Take, next_take
from clusterctl.forecast.scenario import FENCE, START, STOP, Faults, Subject
from clusterctl.forecast.tables import LONG_AGO
from clusterctl.forecast.wiring import Wiring
from reconciler.decide.actions import (
    Advice,
    Decision,
    ExecuteFence,
    LocalWant,
    Reason,
    ResetSelf,
    Want,
)
from reconciler.decide.decide import decide
from reconciler.decide.fencing.plan import SPARE_S
from reconciler.decide.hearing import PathView, PeersView, PeerView
from reconciler.decide.local.rights import may_activate
from reconciler.decide.mirrors.eligibility import side_of
from reconciler.decide.records import (
    Answer,
    Coordinator,
    FenceIntent,
    FenceOutcome,
    GroupStatus,
    MirrorRecord,
    Phase,
)
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.links import Contact, LinkReport
from reconciler.decide.servers import promises
from reconciler.decide.servers.reach import loss_after_s
from reconciler.decide.snapshot import (
    LocalFence,
    LocalGroup,
    OwnSession,
    PairStanding,
    Snapshot,
    StoreMember,
)
from reconciler.pulse.witnesses import unheard_at
from specs.cluster import Timing

STEP_S = 0.005
"""About the time of one write to the store."""

LOOK_AGAIN_S = 1.0
MAX_STEPS = 5000


class Model:
    """A simulated cluster.

    `story` lists (time, server, reason) for each decision since the faults.
    """

    def __init__(self, subject: Subject) -> None:
        self.specs, self.history, self._wall = subject.specs, subject.history, subject.wall
        self.store, self.wiring = ModelStore(subject), Wiring.of(subject)
        self.now = self.began = self._busy_at = self._quorum_at = 0.0
        self.pair_waits: Advice | None = None  # why no server of a pair takes the spare vote
        self._take_at: float | None = None
        self.story: list[tuple[float, str, Reason]] = []
        self.outages: dict[str, float] = {}
        self.unmeasured: set[tuple[str, str]] = set()
        self.stop_causes: dict[str, str] = {}
        self.suspended: set[str] = set()  # groups whose mirrored disk takes no writes
        self._sessions = {name: one.record for name, one in self.store.area("sessions").items()}
        if subject.records is None and (assumed := assumed_attributes(self.specs)):
            for server in self._sessions:
                self.store.put(self.store.keys.attributes(server), Attributes(kept=assumed), 0.0)
        self._local = dict(self._running_at_first())
        self._dropped: dict[tuple[str, str], int] = {}
        self._due: dict[tuple[str, str], float] = {}  # ends of starts and stops
        self._fencing: dict[str, tuple[float, FenceIntent]] = {}
        self._fenced: dict[str, LocalFence] = {}
        self._heard_at = dict.fromkeys(self.wiring.hearing, 0.0)
        self._proof_at = dict.fromkeys(self._sessions, 0.0)
        self._known = dict.fromkeys(self._sessions, self.store.tables)
        promised = subject.records.promises if subject.records else None
        # Spec files do not show whether a watchdog is virtual; a live cluster shows it only in its
        # promises.
        self._hardware = {
            name: promised is None or (name in promised and promised[name].hardware)
            for name in self._sessions
        }

    def _running_at_first(self) -> Iterator[tuple[tuple[str, str], LocalGroup]]:
        for group, stored in self.store.area("groups").items():
            where = (stored.record.owner, group)
            report = self.store.tables["group_status"].get(where)
            if report and (report.epoch, report.phase) == (stored.record.epoch, Phase.ONLINE):
                yield where, LocalGroup(group, report.epoch, Phase.ONLINE)

    def after(self, faults: Faults, *, timed: bool = True, until: float = 0.0) -> Self:
        """Return a copy of the model after the faults, simulated until it is stable.

        Unless `timed` is set, starts, stops and fences take no time, which needs fewer steps. The
        simulation runs at least to the time `until`.
        """
        other = copy.copy(self)
        for name, value in vars(self).items():
            if isinstance(value, dict | set | ModelStore):
                setattr(other, name, copy.copy(value))
        other.history = self.history if timed else {}
        other.story, other.outages, other.unmeasured = [], {}, set()
        other.wiring, other.began = self.wiring.with_faults(faults), self.now
        other.come_to_rest(self.serving().union(self.stranded() if timed else ()), until)
        return other

    def stranded(self) -> dict[str, str]:
        """Map each group that went down with its owner, and was not taken over, to that owner."""
        owners = {group: one.record.owner for group, one in self.store.area("groups").items()}
        return {
            group: server
            for (server, group), local in self._local.items()
            if local.phase is Phase.ONLINE
            and server in self.wiring.off
            and owners.get(group) == server
        }

    def running(self) -> dict[str, list[str]]:
        """Map each running group to the servers that run it.

        A group has more than one server only if it accepts the proof `none`.
        """
        found: dict[str, list[str]] = {}
        for (server, group), local in self._local.items():
            if local.phase is Phase.ONLINE and server not in self.wiring.off:
                found.setdefault(group, []).append(server)
        return found

    def serving(self) -> set[str]:
        """Return the groups that run, can write, and are reached by their clients."""
        return {
            group
            for group, servers in self.running().items()
            if group not in self.suspended
            and not all(self.wiring.cut_addresses(server, group) for server in servers)
        }

    def come_to_rest(self, served: set[str], until: float = 0.0) -> None:
        """Simulate until all groups in `served` are available, or all timeouts have expired."""
        timing, self._busy_at = self.specs.timing, self.now
        noticed_s = timing.silence + timing.challenge_timeout + LOOK_AGAIN_S
        for _ in range(MAX_STEPS):
            wake_at = self._step()
            down = served - self.serving()
            cut_off = any(not self.wiring.reaches_store(server) for server in self._agents())
            quiet_s = longest_silence_s(timing) if down or cut_off else noticed_s
            is_busy = self._due or self._fencing or self._take_at or wake_at <= self.now + STEP_S
            if not is_busy and self.now - self._busy_at > quiet_s and self.now >= until:
                return
            for group in down:
                self.outages[group] = self.outages.get(group, 0.0) + wake_at - self.now
            self.now = wake_at
        text = f"the cluster has not stabilised {self.now - self.began:.0f} s after the faults"
        raise Failure(text, ExitCode.FAILED, "clusterctl rehearse")

    def _agents(self) -> list[str]:
        return sorted(self._sessions.keys() & self.specs.servers.keys() - self.wiring.off)

    def _step(self) -> float:
        """Run each simulated agent's decision once, and return the time of the next step."""
        revision, timing = self.store.revision, self.specs.timing
        self._finish_what_is_due()
        self._move_spare_vote()
        self._keep_sessions()
        links_at = self.began + loss_after_s(timing)
        if self.wiring.cuts and self.now >= links_at:
            self._report_links()
        peers = self._hear()
        wake = [self.now + LOOK_AGAIN_S, self.began + timing.silence]
        wake.append(links_at if self.wiring.cuts else LONG_AGO)
        wake.append(self._take_at or LONG_AGO)
        wake.append(self.began + 2 * timing.heartbeat_interval)
        for server in self._agents():
            snapshot = self._snapshot(server, peers[server])
            decision = decide(snapshot)
            self._carry_out(snapshot, decision)
            wake.append(decision.wake_at or LONG_AGO)
        if self.store.revision != revision or self._busy_at == self.now:
            return self.now + STEP_S
        wake += [*self._due.values(), *(at for at, _ in self._fencing.values())]
        return min(at for at in wake if at >= self.now) + STEP_S

    def _finish_what_is_due(self) -> None:
        for (server, group), at in tuple(self._due.items()):
            if at <= self.now:
                del self._due[server, group]
                local = self._local[server, group]
                phase = Phase.ONLINE if local.phase is Phase.STARTING else Phase.OFFLINE
                self._set(server, replace(local, phase=phase))
        for nonce, (at, intent) in tuple(self._fencing.items()):
            if at <= self.now:
                del self._fencing[nonce]
                why = self.wiring.why_no_fence(intent)
                outcome = FenceOutcome.FAILED if why else FenceOutcome.CONFIRMED_OFF
                self._fenced[nonce] = LocalFence(outcome, why)
                fencing = self.specs.servers[intent.victim].spec.fencing
                if not why:
                    self._switch_off(intent.victim)
                elif fencing and intent.attempt < len(fencing.levels) * len(self._agents()):
                    self._busy_at = self.now  # another server or level has yet to be tried

    @property
    def is_pair(self) -> bool:
        spare = self.store.tables["spare"]
        return spare is not None and bool(spare.record.member)

    def _move_spare_vote(self) -> None:
        """Let a server of a pair take the spare vote once that is due."""
        if not self.is_pair:
            return
        if self.wiring.has_quorum:
            self._quorum_at = self.now
        peers = self._hear()
        snapshots = {server: self._snapshot(server, peers[server]) for server in self._agents()}
        found = next_take(snapshots, self.wiring, self.history)
        self.pair_waits, self._take_at = found if isinstance(found, Advice) else None, None
        if not isinstance(found, Take):
            return
        if self.now < self._quorum_at + found.after_s:
            self._take_at = self._quorum_at + found.after_s
            return
        store, me = self.store, found.server
        self.wiring, self._busy_at = replace(self.wiring, holder=me), self.now
        for name, stored in store.area("pair").items():
            vote = stored.record.model_copy(update={"awake": name == me, "armed": name == me})
            store.put(store.keys.vote(name), vote, self.now)
        if (fence := found.fence) is not None:
            self._takes(FENCE, fence.server)  # notes if it was never measured
            self._switch_off(fence.server)
            store.put(store.keys.fence(fence.server), fence, self.now)
            self.story.append((self.now, me, Reason.of("fence_confirmed", server=fence.server)))

    def _switch_off(self, server: str) -> None:
        self.wiring = self.wiring.with_faults(Faults(killed=frozenset({server})))
        self._busy_at = self.now

    def _keep_sessions(self) -> None:
        store, ttl_s = self.store, self.specs.timing.session_ttl
        for server, stored in store.area("sessions").items():
            if self.wiring.reaches_store(server):
                self._proof_at[server] = self.now
                asked, said = (store.area(area).get(server) for area in ("challenges", "answers"))
                if asked and (said is None or said.record.nonce != asked.record.nonce):
                    boot = stored.record.boot_id
                    answer = Answer(server=server, boot_id=boot, nonce=asked.record.nonce)
                    store.put(store.keys.answer(server), answer, self.now)
            elif self.wiring.has_quorum and self.now >= self._proof_at[server] + ttl_s:
                store.end_session(server, self.now)

    def _report_links(self) -> None:
        """Make each server report its cut links as down, in addition to earlier link failures."""
        every = (one for found in self.specs.attachments.values() for one in found.values())
        networks = {one.link: self.specs.network_of(one.address) for one in every}
        for server in filter(self.wiring.reaches_store, self._agents() if networks else ()):
            incarnation = self._sessions[server].incarnation
            before = self.store.tables["links"].get(server)
            if before is None or before.incarnation != incarnation:
                steady = dict.fromkeys(networks, Contact.STEADY)
                before = LinkReport(server=server, incarnation=incarnation, links=steady)
            cut = (link for link, name in networks.items() if (server, name) in self.wiring.cuts)
            links = dict.fromkeys(networks, Contact.STEADY) | before.links
            links |= dict.fromkeys(cut, Contact.LOST)
            self.store.report_links(before.model_copy(update={"links": links}))

    def _hear(self) -> dict[str, dict[str, PeerView]]:
        """Return what each server's heartbeat daemon knows about the other servers."""
        timing, servers = self.specs.timing, self.specs.servers
        self._heard_at |= dict.fromkeys(self.wiring.hearing, self.now)

        def missed(me: str, peer: str) -> int:
            return int((self.now - self._heard_at.get((me, peer), LONG_AGO)) / interval)

        interval, most = timing.heartbeat_interval, timing.heartbeat_misses
        silent = {
            a: frozenset(b for b in servers if a != b and missed(a, b) >= most) for a in servers
        }

        @cache
        def view(peer: str, at: float, count: int) -> PeerView:
            boot = self._sessions[peer].boot_id if peer in self._sessions else None
            paths = {"all": PathView(at, count)}
            return PeerView(peer, paths, at, count >= 2, count >= most, boot, silent[peer])

        return {
            me: {
                peer: view(peer, self._heard_at.get((me, peer), LONG_AGO), missed(me, peer))
                for peer in servers
                if peer != me
            }
            for me in servers
        }

    def _unheard_since(self, me: str, peers: dict[str, PeerView]) -> dict[str, float]:
        """Return, for each silent peer, since when enough servers have missed its heartbeats.

        This simulates `pulse.witnesses` on the server `me`.
        """
        silence, found = self.specs.timing.silence, {}
        for name in (name for name, peer in peers.items() if peer.silent):
            witnesses = [n for n, p in peers.items() if not p.silent and name in p.sees_silent]
            times = [self._heard_at.get((n, name), LONG_AGO) + silence for n in (me, *witnesses)]
            if (since := unheard_at(times, len(peers) + 1)) is not None:
                found[name] = since
        return found

    def _snapshot(self, me: str, peers: dict[str, PeerView]) -> Snapshot:
        if self.wiring.reaches_store(me):
            self._known[me] = self.store.tables
        session, proof_at, timing = self._sessions[me], self._proof_at[me], self.specs.timing
        pulse = PeersView(
            self.now,
            peers,
            pulse_alive=True,
            holds=True,
            self_fencing=True if promises.FEATURE in session.features else None,
            unheard_since=self._unheard_since(me, peers),
        )
        return Snapshot(
            now=self.now,
            wall=self._wall + self.now,
            me=me,
            boot_id=session.boot_id,
            specs=self.specs,
            peers=replace(pulse, dead_man_s=session.dead_man_s, watchdog_s=session.watchdog_s),
            own_session=OwnSession(session.incarnation, 1, 1, proof_at + timing.session_ttl),
            fresh_at=proof_at,
            proof_at=proof_at,
            revision=self.store.revision,
            complete_since=LONG_AGO,
            store_members=tuple(
                StoreMember(name, self.now if name in self.wiring.voters else None)
                for name in self.wiring.members
            ),
            local_groups=_of(me, self._local.items()),
            dropped_epochs=_of(me, self._dropped.items()),
            # In the model, every stop sends the last writes in time.
            handed_over={n: one.record.epoch for n, one in self._known[me]["mirrors"].items()},
            local_fences=self._fenced,
            hardware_watchdog=self._hardware[me],
            pair_standing=PairStanding(keeps=self._keeps(me)),
            **self._known[me],
        )

    def _keeps(self, me: str) -> bool:
        vote = self.store.area("pair").get(me) if self.is_pair else None
        return vote is not None and (vote.record.armed or self.wiring.holder == me)

    def _carry_out(self, snapshot: Snapshot, decision: Decision) -> None:
        me, store = snapshot.me, self.store
        if self.wiring.reaches_store(me):
            if decision.take_coordinator:
                holder = Coordinator(server=me, incarnation=self._sessions[me].incarnation)
                store.put(store.keys.coordinator, holder, self.now)
            for write in (*decision.own_writes, *decision.writes):
                nonce = {"nonce": str(store.revision)}
                record = write.record and write.record.model_copy(update=nonce)
                store.put(write.key, record, self.now)
                self.story += [(self.now, me, write.reason)] if write.reason else []
        for group, want in decision.local.items():
            self._obey(snapshot, group, want)
        for effect in decision.effects:
            if isinstance(effect, ResetSelf):
                self._switch_off(me)
            elif isinstance(effect, ExecuteFence) and effect.intent.nonce not in self._fencing:
                intent = effect.intent
                fails = self.wiring.why_no_fence(intent)
                takes = intent.valid_for_s - SPARE_S if fails else self._takes(FENCE, intent.victim)
                self._fencing[intent.nonce] = (self.now + takes, intent)

    def _obey(self, snapshot: Snapshot, group: str, want: LocalWant) -> None:
        where = (snapshot.me, group)
        local = self._local.get(where, LocalGroup(group, 0, Phase.OFFLINE))
        if local.paused != want.paused:
            local = self._local[where] = replace(local, paused=want.paused)
        if want.want is Want.RELEASE:
            self._dropped[where] = want.epoch
        if want.want is Want.RUN:
            if local.phase is Phase.ONLINE:
                self._mirror(snapshot, group, want.epoch)
            elif want.paused or where in self._due:
                return
            elif may_activate(snapshot, group, want.epoch) is None:
                self._due[where] = self.now + self._takes(START, group)
                self._set(snapshot.me, LocalGroup(group, want.epoch, Phase.STARTING))
        elif local.phase in (Phase.ONLINE, Phase.STARTING) or local.epoch != want.epoch:
            self._due[where] = self.now + self._takes(STOP, group)
            self.stop_causes[group] = f"{snapshot.me} stops it: {want.cause.text}"
            self._set(snapshot.me, LocalGroup(group, want.epoch, Phase.STOPPING))

    def _mirror(self, snapshot: Snapshot, group: str, epoch: int) -> None:
        """Record which sides of the group's mirrors are still up to date.

        Writes to a mirror are blocked until that is recorded.
        """
        self.suspended.discard(group)
        for name, resource in self.specs.resources_of(group).items():
            if (mirror := resource.spec.mirror()) is None:
                continue
            peers = self.wiring.linked(snapshot.me, mirror.networks)
            peers &= set(self.specs.servers_of(group))
            sides = {side for peer in peers if (side := side_of(snapshot, resource, peer))}
            stored = snapshot.mirrors.get(name)
            if not sides or (stored and sides >= set(stored.record.servers)):
                continue
            if not self.wiring.reaches_store(snapshot.me):
                self.suspended.add(group)
                continue
            current = tuple(sorted(sides.intersection(stored.record.servers if stored else sides)))
            record = MirrorRecord(resource=name, servers=current, generation="", epoch=epoch)
            self.store.put(self.store.keys.mirror(name), record, self.now)

    def _takes(self, what: str, name: str) -> float:
        if (what, name) not in self.history:
            self.unmeasured.add((what, name))
        return self.history.get((what, name), 0.0)

    def _set(self, server: str, local: LocalGroup) -> None:
        group, self._busy_at = local.group, self.now
        self._local[server, group] = local
        if self.wiring.reaches_store(server):
            self._report(assumed_report(self.specs, group, server, local.epoch, local.phase))

    def _report(self, report: GroupStatus) -> None:
        store, server = self.store, report.server
        if before := store.tables["group_status"].get((server, report.group)):
            # Otherwise the first move of a primary would look like its first promotion.
            report = report.model_copy(update={"proven": before.proven})
        store.report(report)
        reports, is_up = store.tables["group_status"], report.phase is Phase.ONLINE
        if instance := with_role(self.specs, reports, report.group, server, is_primary=is_up):
            store.report(instance)
            if change := store.area("changes").get(report.group):
                told = change.record.model_copy(update={"primary": server if is_up else ""})
                store.put(store.keys.change(report.group), told, self.now)
        known, boot_id = store.area("attributes").get(server), self._sessions[server].boot_id
        if scored := with_score(self.specs, report, known.record if known else None, boot_id):
            store.put(store.keys.attributes(server), scored, self.now)


def longest_silence_s(timing: Timing) -> float:
    """Return the longest time that a cluster may take to react to a fault.

    That is the time for a server's session to expire, plus that server's deadline after the expiry.
    """
    return 2 * timing.session_ttl + timing.dead_man


def _of(server: str, items: Iterable[tuple[tuple[str, str], Any]]) -> dict[str, Any]:
    return {group: value for (there, group), value in items if there == server}
