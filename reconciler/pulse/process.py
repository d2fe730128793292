"""The heartbeat daemon's main loop over sockets and timers.

`__main__` runs the loop, and `adapters.peers` talks to it over `link`. Each pass reads the clock
*before* it reads the sockets, and evaluates the peers as of that time. So every heartbeat that had
arrived by then is taken into account. Nothing in the loop waits for an agent, a disk or a network.
"""

import gc
import json
import os
import secrets
import select
import selectors
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from reconciler.pulse import settings
from reconciler.pulse.absence import Absence
from reconciler.pulse.feeding import Feeding
from reconciler.pulse.freezing import Freezing, Situation
from reconciler.pulse.judge import Judge, Settings
from reconciler.pulse.link import Connection, LinkServer
from reconciler.pulse.neighbours import Neighbours
from reconciler.pulse.packet import STORE_STATES, Heartbeat, KeyRing, Refused
from reconciler.pulse.paths import AnyHeartbeatPath, Paths
from reconciler.pulse.peer_views import ManyPeers, peer_view
from reconciler.pulse.realtime import BUSY_SHARE, Share, harden
from reconciler.pulse.watch import DeadMan
from reconciler.pulse.watchdog import Watchdog
from reconciler.pulse.witnesses import Witnesses, acknowledged_at

SCHEMA = 1
_BATCHED_UP_TO_S = 0.1
VIEW_EVERY_S = 0.2
_UPKEEP_EVERY_S = 1.0
_COLLECT_EVERY = 60  # upkeeps
_SETTLE_S = 10.0
_MANY_PEERS = 32
_OVERLOADED = (
    "the heartbeat daemon is flooded with datagrams, and runs at normal priority until that ends"
)

Seal = Callable[[int], bytes]
Told = tuple[frozenset[str], frozenset[str], str, bool, int, str]
"""What our heartbeats report: silent peers, suspect peers, store, agent, generation, pair."""


@dataclass(frozen=True, slots=True)
class _Summary:
    """Cached values derived from the peers' states and the agent's last report."""

    told: Told = (frozenset(), frozenset(), "unknown", False, 0, "")
    majority: bool | None = None
    linked: bool | None = None
    storeless: bool = False
    calm: bool = False  # heartbeats may wait for the next tick: the kernel notes their arrival
    ticks_only: bool = False  # so many peers that each one's news must not cause a pass


class Pulse:
    """The heartbeat daemon: exchanges heartbeats, runs the dead-man switch, feeds the watchdog.

    Agents connect to `socket_path`. For `state_path` see `watch.DeadMan`.
    """

    def __init__(self, socket_path: str, state_path: str | None) -> None:
        now = time.monotonic()
        self._link = LinkServer(socket_path)
        self._realtime = self._locked = False
        self._warnings: list[str] = []
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._link, selectors.EVENT_READ)
        self._start = secrets.token_hex(8)
        self._dead_man = DeadMan(state_path, now)
        self._freezing = Freezing(f"{state_path}.frozen" if state_path else None, self._froze)
        self._watchdog = Watchdog()
        self._configuration: settings.Configuration | None = None
        self._keys: KeyRing | None = None
        self._judge: Judge | None = None
        # the previous configuration, for as long as other servers may still use it
        self._pace: settings.Configuration | None = None
        self._settled_at = now
        self._paths = Paths(self._selector)
        self._feeding = Feeding(self._dead_man, self._watchdog, self._paths, _log)
        self._sequence = 0
        # by path and peer: what can change in a heartbeat, and the function that seals it
        self._sealers: dict[tuple[str, str], tuple[object, Seal]] = {}
        self._outgoing: dict[str, list[tuple[str, Seal]]] = {}  # by path, for this summary
        self._neighbours = Neighbours()
        self._many = ManyPeers()
        self._witnesses = Witnesses()
        self._absence = Absence()
        self._was_paused = False  # for longer than the deadline, and not yet acted on
        self._silent: dict[str, float | None] = {}  # with when each was last heard
        self._summary = _Summary()
        self._summed_up: object = None
        self._share = Share(now, time.thread_time())
        self._store, self._generation = "unknown", 0
        self._pair = "", False  # the word for the peer, and whether this server has a spare vote
        self._reported_at: float | None = None
        self._sent: object = None
        self._tick_at = now
        self._view_at = now
        self._upkeep_at = now + _UPKEEP_EVERY_S
        self._upkeeps = 0
        self._stopping = False

    def stop(self) -> None:
        """Exit gracefully after the current pass of the loop."""
        self._stopping = True

    def run(self) -> None:
        """Run until `stop` is called, an agent sends a stop request, or the socket is gone.

        This gives the whole process real-time priority. Creating a `Pulse` object does not.
        """
        self._realtime, self._locked, self._warnings = harden()
        _log("pulse_started", pid=os.getpid(), realtime=self._realtime, locked=self._locked)
        try:
            while not self._stopping:
                self._pass()
        finally:
            if self._stopping:
                if self._link.is_reachable():  # else the agent starts a new heartbeat daemon
                    self._freezing.close()
                self._feeding.let_go()
            self._paths.close()
            self._link.close()
            self._selector.close()
            _log("pulse_stopped")

    def _pass(self) -> None:
        ready = self._selector.select(max(0.0, self._wake_at() - time.monotonic()))
        now = time.monotonic()
        if self._configuration and self._configuration.neighbours:
            used_s, is_tick = time.thread_time(), now >= self._tick_at
            self._work(now, ready)
            self._slow_down(now, time.thread_time() - used_s, is_tick=is_tick)
        else:
            self._work(now, ready)

    def _slow_down(self, began: float, used_s: float, *, is_tick: bool) -> None:
        """Delay the next tick if a pass of the main loop took most of a heartbeat interval.

        The daemon's own work must not count as a pause, because the kernel kept receiving
        heartbeats. Otherwise a slow server would never declare a peer silent, and would prevent
        every failover. Only passes that handle a tick cause a delay, so that other passes cannot
        postpone the next tick.
        """
        if self._judge is not None:
            longest = self._judge.settings.interval * self._judge.settings.misses
            busy_s = used_s / BUSY_SHARE if is_tick else used_s
            self._tick_at = max(self._tick_at, began + min(busy_s, longest))

    def _work(self, now: float, ready: Sequence[tuple[selectors.SelectorKey, int]] = ()) -> None:
        ticking = self._judge is not None and now >= self._tick_at
        if self._judge is not None and ticking:
            self._judge.woke(now, self._tick_at)
        answers = self._drain(now)
        self._watch_pause(now)
        changed = self._judge is not None and self._judge.judge(now)
        self._sum_up(now)
        if ticking or (changed and self._summary.told != self._sent):
            self._beat(now)
        elif answers:
            self._beat(now, answers)
        if ticking:
            self._next_tick(now)
            self._watch_dead_man(now)
        for key, _ in ready:
            self._serve(key.fileobj, now)
        if changed or now >= self._view_at:
            self._publish(now)
        if now >= self._upkeep_at:
            self._upkeep(now)
        self._paths.listen(wanted=not self._summary.calm)

    def _wake_at(self) -> float:
        if self._judge is None:
            return min(self._upkeep_at, self._view_at)
        if self._summary.ticks_only:
            return self._tick_at
        due = min(self._tick_at, self._judge.next_due())
        # While all is calm, less urgent work waits for the next tick.
        return due if self._summary.calm else min(due, self._view_at, self._upkeep_at)

    def _sum_up(self, now: float) -> None:
        """Recompute the summary of the peers' states, and reselect the heartbeat neighbours."""
        judge, configuration = self._judge, self._configuration
        if judge is None or configuration is None:
            return
        agent_alive = self._agent_alive(now)
        is_fresh = now - self._dead_man.proven_at <= configuration.dead_man / 2
        basis = judge.judgements, self._store, self._generation, agent_alive, is_fresh, self._pair
        if basis == self._summed_up and now < self._neighbours.due:
            return
        self._summed_up, self._outgoing = basis, {}
        store, count = self._store if agent_alive else "unknown", configuration.neighbours
        self._neighbours.follow(judge, count, now, is_proven=is_fresh and store == "quorum")
        # A pause of ours is no sign of life: listing a silent server again would acknowledge it.
        self._silent = {
            name: peer.heard_at
            for name, peer in judge.peers.items()
            if peer.silent or (name in self._silent and self._silent[name] == peer.heard_at)
        }
        silent = frozenset(self._silent)
        suspect = frozenset(name for name, peer in judge.peers.items() if peer.suspect)
        may_wait = judge.settings.interval <= _BATCHED_UP_TO_S
        ticks_only = may_wait and count > 0 and len(judge.peers) > _MANY_PEERS
        usual = judge.hears_majority(now), judge.is_linked(now)
        majority, linked = judge.despite_pauses(now) if count else usual
        word, keeps = self._pair
        if keeps:  # the peer can take a group only after it has proven this server off
            majority, linked = (None if known is None else True for known in (majority, linked))
        self._summary = _Summary(
            told=(silent, suspect, store, agent_alive, self._generation, word),
            majority=majority,
            linked=linked,
            storeless=judge.is_storeless(self._store),
            calm=ticks_only or (may_wait and judge.is_calm),
            ticks_only=ticks_only,
        )

    # -- heartbeats -----------------------------------------------------------------------------

    def _drain(self, now: float) -> set[str]:
        """Process every heartbeat received before `now`.

        Return the peers that need an answer at once.
        """
        answers: set[str] = set()
        if self._judge is None or self._keys is None:
            return answers
        realtime = time.time() - (time.monotonic() - now)
        for path in self._paths:
            for datagram, at in path.drain(now, realtime):
                try:
                    beat, sequence = self._keys.read(datagram)
                except Refused as refusal:
                    self._judge.refusals[refusal.reason] += 1
                    continue
                heard = self._judge.hear_again(beat, sequence, path.name, at)
                if heard.answer:
                    answers.add(beat.sender)
                if not heard.refused and sequence == self._judge.peers[beat.sender].newest_sequence:
                    self._witness(beat.sender, (beat.start, sequence), beat.silent, at)
                    self._note_absence(beat, sequence, at)
        self._judge.postpone()
        return answers

    def _note_absence(self, beat: Heartbeat, sequence: int, at: float) -> None:
        if (wanted := self._configuration) is not None:
            interval = min(wanted.interval, (self._pace or wanted).interval)
            if self._absence.is_revealed(beat, sequence, at, interval, wanted.dead_man):
                self._was_paused = True

    def _witness(
        self, sender: str, beat: tuple[str, int], silent: frozenset[str], at: float
    ) -> None:
        if self._configuration is not None:
            span = self._configuration.interval * self._configuration.misses
            self._witnesses.note(sender, beat, silent, at, span)

    def _beat(self, now: float, only: set[str] | None = None) -> None:
        """Send one heartbeat on every path to every recipient, or to those in `only`."""
        self._sequence += 1
        if self._configuration is not None:
            me = self._configuration.server
            self._witness(me, (self._start, self._sequence), self._summary.told[0], now)
        if only is None:
            self._sent = self._summary.told
        for path in self._paths.due(now):
            if path.name not in self._outgoing:
                self._outgoing[path.name] = self._prepare(path)
            for name, seal in self._outgoing[path.name]:
                if only is None or name in only:
                    path.send(name, seal(self._sequence))

    def _prepare(self, path: AnyHeartbeatPath) -> list[tuple[str, Seal]]:
        """Return the recipients on a path, each with a function that signs its heartbeats."""
        configuration, keys, judge = self._configuration, self._keys, self._judge
        if configuration is None or keys is None or judge is None:
            return []
        told = silent, suspect, store, agent_alive, generation, word = self._summary.told
        neighbours, found = self._neighbours, []
        for name in path.settings.peers:
            if name not in neighbours.recipients:
                continue
            peer, expects = judge.peers[name], name in neighbours.expected
            content = told, peer.claimed_start, peer.keys, expects, neighbours.alarm
            known = self._sealers.get((path.name, name))
            if known is None or known[0] != content:
                beat = Heartbeat(
                    cluster=configuration.cluster,
                    sender=configuration.server,
                    to=name,
                    path=path.name,
                    boot_id=configuration.boot_id,
                    start=self._start,
                    sequence=self._sequence,
                    echo=peer.claimed_start,
                    silent=silent,
                    suspect=suspect,
                    store=store,
                    agent_alive=agent_alive,
                    keys=keys.ids,
                    expects=expects,
                    alarm=neighbours.alarm,
                    generation=generation,
                    pair=word,
                )
                known = self._sealers[path.name, name] = content, keys.sealer(beat, peer.keys)
            found.append((name, known[1]))
        return found

    def _next_tick(self, now: float) -> None:
        assert self._configuration is not None  # noqa: S101
        interval = self._configuration.interval
        if self._pace is not None:
            interval = min(interval, self._pace.interval)
        self._tick_at += interval
        if self._tick_at <= now:  # we were late: do not send a burst to catch up
            self._tick_at = now + interval

    def _agent_alive(self, now: float) -> bool:
        if self._reported_at is None or self._configuration is None:
            return False
        return now - self._reported_at <= self._configuration.dead_man

    # -- dead-man -------------------------------------------------------------------------------

    def _watch_dead_man(self, now: float) -> None:
        if self._judge is None or self._configuration is None:
            return
        majority = self._summary.majority
        if self._dead_man.needs_acknowledgement(now, self._configuration.dead_man):
            me, peers = self._configuration.server, self._judge.peers.values()
            arrivals = (p.heard_at or 0.0 for p in peers if me not in p.silent_there)
            self._dead_man.acknowledge(acknowledged_at(arrivals, len(peers) + 1), now)
        outcomes = self._dead_man.judge(now, self._configuration.dead_man, majority)
        if outcomes:
            ended = [{"entry": o.entry, "error": o.error} for o in outcomes]
            _log("dead_man_fired", ended=ended)
            self._publish(time.monotonic())
        condemned = self._dead_man.condemned
        self._feeding.feed(now)
        if self._dead_man.condemned is not condemned:
            self._publish(now)
        self._watch_contact(now)

    def _watch_pause(self, now: float) -> None:
        """Freeze all groups if this machine was paused for longer than the dead-man timeout.

        The pause is detected by the local clock or from a peer's heartbeats.
        """
        was_paused, self._was_paused = self._was_paused, False
        wanted = self._configuration
        if wanted is None or wanted.confirm_within <= 0:
            return
        if was_paused or now - self._tick_at > wanted.dead_man:
            self._freezing.resume(self._dead_man.left, now)

    def _watch_contact(self, now: float) -> None:
        """Freeze groups that other servers may take over, and thaw those that are still ours.

        See `freezing`.
        """
        summary, configuration, asked = self._summary, self._configuration, self._freezing.asks
        left, storeless = self._dead_man.left, summary.storeless
        is_at_rest = summary.linked and self._freezing.is_at_rest(left, storeless=storeless)
        if is_at_rest or configuration is None:
            return
        self._freezing.end({str(entry.get("group", "")) for entry in self._dead_man.due})
        situation = Situation(
            now,
            linked=summary.linked,
            storeless=storeless,
            confirm_within=configuration.confirm_within,
            deadline=configuration.dead_man,
            attended=self._agent_alive(now),
            held=self._dead_man.is_stretched(now),
        )
        self._freezing.watch(situation, left)
        if self._freezing.asks is not asked:
            self._publish(now)

    def _froze(self, event: str, names: Sequence[str]) -> None:
        _log(event, names=list(names))
        self._publish(time.monotonic())

    # -- the agent ------------------------------------------------------------------------------

    def _serve(self, ready: object, now: float) -> None:
        if ready is self._link:
            connection = self._link.accept()
            if connection is not None:
                self._selector.register(connection, selectors.EVENT_READ)
                connection.send(self._hello())
                connection.send(self._view(now))
        elif isinstance(ready, Connection):
            for message in ready.receive():
                lent = self._watchdog.descriptor if message.get("op") == "lend-watchdog" else None
                ready.send(self._obey(message, now), lent)
            if ready.closed and ready in self._link.connections:
                self._forget(ready)

    def _forget(self, connection: Connection) -> None:
        self._selector.unregister(connection)
        self._link.connections.remove(connection)
        connection.close()

    def _obey(self, message: dict[str, Any], now: float) -> dict[str, Any]:
        op, descriptors = message.get("op"), message.pop("_descriptors", [])
        try:
            if op == "watchdog":
                return self._feeding.arm(message, descriptors, now)
            if op == "lend-watchdog":  # from an agent whose predecessor opened the watchdog
                return {"op": "watchdog-lent"}
            if op == "configure":
                changed = self._configure(settings.parse(message), now)
                return {"op": "configured", "changed": changed}
            if op == "report":
                self._report(message, now)
                return {"op": "reported"}
            if op == "pair":
                self._pair = str(message["word"]), bool(message["keeps"])
                self._announce(now)
                return {"op": "pair-set"}
            if op == "register-kill":
                self._dead_man.register(message["entries"], now)
                serial = message.get("serial")
                return {"op": "registered", "entries": len(message["entries"]), "serial": serial}
            if op == "hold":
                self._dead_man.hold(bool(message["hold"]), now)
                self._publish(now)
                return {"op": "held", "hold": bool(message["hold"])}
            if op == "self-fencing":
                self._dead_man.set_self_fencing(bool(message["wanted"]), now)
                self._publish(now)
                return {"op": "self-fencing-set"}
            if op == "confirm":
                self._freezing.confirm(message["groups"], float(message["sent_at"]), now)
                self._watch_contact(now)
                return {"op": "confirmed"}
            if op == "end-frozen":
                self._freezing.end(message["groups"])
                return {"op": "ended-frozen"}
            if op == "stretch":
                self._dead_man.stretch(str(message["hold"]), float(message["until"]), now)
                _log("deadline_stretched", hold=message["hold"], until=message["until"])
                self._publish(now)
                return {"op": "stretched"}
            if op == "stop":
                self._stopping = True
                return {"op": "stopping"}
        except (ValueError, KeyError, TypeError, OSError, IndexError) as error:
            _log("message_refused", op=op, reason=str(error))
            return {"op": "refused", "what": op, "reason": str(error)}
        finally:
            for descriptor in descriptors:
                os.close(descriptor)
        return {"op": "refused", "what": str(op), "reason": "unknown operation"}

    def _report(self, message: dict[str, Any], now: float) -> None:
        store = message["store"]
        if store not in STORE_STATES:
            raise ValueError(f"report: unknown store state {store!r}")
        self._store, self._reported_at = store, now
        self._generation = int(message.get("generation", self._generation))
        if (sent_at := message["proven_at"]) is not None:
            self._dead_man.prove(float(sent_at), now)
        self._announce(now)

    def _announce(self, now: float) -> None:
        """Send heartbeats at once if their content has changed."""
        self._sum_up(now)
        if self._summary.told != self._sent:
            self._beat(now)

    def _configure(self, wanted: settings.Configuration, now: float) -> bool:
        """Apply a configuration.

        Return True if it differs from the current configuration. Applying an equal configuration
        has no effect.
        """
        before = self._configuration
        if wanted == before:
            return False
        self._configuration, self._keys = wanted, wanted.key_ring()
        self._sealers.clear()
        self._dead_man.bind(wanted.boot_id)
        self._freezing.bind(wanted.boot_id)
        self._feeding.boot_id = wanted.boot_id
        same = before is not None and (before.cluster, before.server, before.boot_id) == (
            wanted.cluster,
            wanted.server,
            wanted.boot_id,
        )
        if self._judge is None or not same:
            self._judge = Judge(wanted.judge_settings(), self._start, now)
            self._tick_at = now
        else:
            if before is not None and wanted.pace != before.pace:
                self._pace, self._settled_at = before, now + _SETTLE_S
            self._judge.configure(self._expected(wanted), now)
            self._tick_at = min(self._tick_at, now + wanted.interval)
        self._bind_paths(wanted)
        self._neighbours.greet()
        self._sum_up(now)
        _log("pulse_configured", server=wanted.server, paths=sorted(wanted.paths))
        return True

    def _expected(self, wanted: settings.Configuration) -> Settings:
        """Return the timing by which the other servers' heartbeats are evaluated.

        The servers do not all apply a new heartbeat interval at the same moment. So for a while
        this server expects heartbeats at the slower rate, and sends its own at the faster rate.
        """
        new = wanted.judge_settings()
        return new if self._pace is None else new.slower(self._pace.judge_settings())

    def _bind_paths(self, wanted: settings.Configuration) -> None:
        problems = self._paths.bind(wanted.paths, wanted.cluster)
        self._dead_man.take_back(self._paths.taken_back())
        kept = [w for w in self._warnings if not w.startswith("path ")]
        self._warnings = kept + [f"path {name}: {text}" for name, text in problems.items()]

    def _upkeep(self, now: float) -> None:
        self._upkeep_at = now + _UPKEEP_EVERY_S
        self._upkeeps += 1
        if self._realtime and self._judge is not None:
            self._share.bound(now, time.thread_time(), self._judge.refusals.total())
        if self._pace is not None and now >= self._settled_at:
            self._pace = None
            if self._judge is not None and self._configuration is not None:
                self._judge.configure(self._expected(self._configuration), now)
        if self._configuration:
            self._bind_paths(self._configuration)
        if not self._link.is_reachable():
            _log("socket_removed")
            self._stopping = True
        if self._upkeeps % _COLLECT_EVERY == 0:
            gc.collect()  # right after a tick, and only over objects created since the start

    # -- messages to the agent ------------------------------------------------------------------

    def _hello(self) -> dict[str, Any]:
        return {
            "op": "hello",
            "schema": SCHEMA,
            "pid": os.getpid(),
            "start": self._start,
            "realtime": self._realtime,
            "locked": self._locked,
            "warnings": self._warnings,
            "configured": self._configuration is not None,
        }

    def _publish(self, now: float) -> None:
        self._view_at = now + VIEW_EVERY_S
        view = self._view(now)
        for connection in list(self._link.connections):
            connection.send(view)
            if connection.closed:
                self._forget(connection)

    def _view(self, now: float) -> dict[str, Any]:
        judge = self._judge
        view: dict[str, Any] = {
            "op": "view",
            "schema": SCHEMA,
            "taken_at": now,
            "start": self._start,
            "warnings": self._warnings + [_OVERLOADED] * self._share.is_lowered,
            "dead_man": self._dead_man.summary(now),
            "deadline": self._configuration.dead_man if self._configuration else 0.0,
            "watchdog": self._watchdog.summary(now),
            "contact": self._freezing.summary(),
            "carries_pair": True,
            "mailbox_read_at": self._feeding.mailbox_read_at(),
            "mailbox_due_at": self._paths.mailbox_due_at(),
            "peers": {},
        }
        if judge is None:
            return view
        view["late_ms"] = judge.late(now) * 1000
        view["paused"] = judge.paused(now)
        view["pauses"] = judge.pauses
        if self._silent:
            servers = frozenset((judge.settings.server, *judge.peers))
            heard_after = now - judge.settings.detection
            view["unheard_since"] = self._witnesses.unheard_since(servers, heard_after)
        view["refused"] = dict(judge.refusals)
        view["path_errors"] = {path.name: dict(path.errors) for path in self._paths}
        if self._configuration is not None and self._configuration.neighbours:
            return view | self._many.view(judge, self._neighbours.near, now)
        view["peers"] = {name: peer_view(judge, name, now) for name in judge.peers}
        return view


def _log(event: str, **fields: Any) -> None:
    """Write one JSON line to standard error. A full or closed log never stops heartbeats."""
    try:
        if not select.select([], [sys.stderr], [], 0)[1]:
            return
        line = json.dumps({"event": event, "monotonic": round(time.monotonic(), 3), **fields})
        os.write(sys.stderr.fileno(), line.encode() + b"\n")
    except (OSError, ValueError):
        return
