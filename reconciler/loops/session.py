"""Keeps this agent's session in the store, and answers liveness challenges at once.

A session is created only if this server is not being fenced and its ownership records are
unchanged. So if the server owns a group in the new session, it has owned that group without
interruption.
"""

import asyncio
from dataclasses import replace

from reconciler.decide.fencing.drills import LEVEL_FEATURE
from reconciler.decide.local import quick_moves
from reconciler.decide.mirrors import tail
from reconciler.decide.records import (
    OLDEST_SCHEMA,
    SCHEMA,
    Answer,
    Session,
    maintenance,
    pair,
    port_tests,
    preparations,
    surveys,
)
from reconciler.decide.servers import promises
from reconciler.decide.servers.membership import named_in_slot, proven_off, slot_open
from reconciler.decide.servers.released import released_resources
from reconciler.decide.servers.spare_vote import is_unchecked
from reconciler.decide.servers.store_life import (
    RESTORED,
    doubt,
    generation,
    has_old_records,
    left_from_before,
)
from reconciler.decide.snapshot import KnownStore, OwnSession, Snapshot, Stored
from reconciler.loops.state import AgentState
from reconciler.ports.store import (
    Indeterminate,
    LeaseLost,
    Put,
    StoreError,
    StoreFull,
    Transaction,
    Unchanged,
)
from specs.cluster import NEWER_FIELDS

RETRY_S = 0.3
FIRST_READ_S = 1.0
REREAD_S = 30.0  # there are many records, and all servers read them at the same time
REMEMBER_EVERY_S = 10.0
WATCHDOG_WAIT_S = 2.0
WATCHDOG_POLL_S = 0.05


class SessionLoop:
    """Creates this agent's session in the store, and keeps renewing its lease."""

    def __init__(self, state: AgentState, version: str) -> None:
        self._state = state
        self._version = version
        self._doubted = ""
        self._asked_ttl = 0.0
        self._remember_at = float("-inf")

    async def run(self) -> None:
        """Create the session and keep renewing it, whenever the store allows. Never returns."""
        state = self._state
        while True:
            snapshot = state.snapshot()
            if snapshot is None:
                await self._wait_for_first_read()
                continue
            try:
                if state.own_session is None:
                    await self._create(snapshot)
                else:
                    await self._renew(snapshot)
            except LeaseLost as error:
                self._lost(str(error))
            except StoreError as error:
                if isinstance(error, StoreFull) and state.own_session is None:
                    state.store_full_at = state.clock.now()
                state.events.emit("session_renewal_failed", error=str(error))
                self._report("no-quorum")
                await state.clock.sleep(state.jitter(RETRY_S))

    async def _wait_for_first_read(self) -> None:
        state = self._state
        if state.saved_specs is None or state.clock.now() - state.started_at < FIRST_READ_S:
            await state.clock.sleep(0.05)
            return
        # The other server of a pair yields only to an agent that says that it has no quorum either.
        self._report("no-quorum")
        await state.clock.sleep(RETRY_S)

    async def _create(self, snapshot: Snapshot) -> None:
        state = self._state
        if self._declines(snapshot):
            state.read_only_at = snapshot.fresh_at
            await state.clock.sleep(state.jitter(RETRY_S))
            return
        age_s = state.clock.now() - state.started_at
        if waits_for_watchdog(snapshot, age_s) or is_unchecked(snapshot):
            await state.clock.sleep(WATCHDOG_POLL_S)
            return
        timing = snapshot.specs.timing
        proof = await state.store.grant(timing.session_ttl)
        self._asked_ttl, incarnation = timing.session_ttl, state.nonce()
        facts = _facts(snapshot)
        record = Session(
            schema=OLDEST_SCHEMA,
            reads_schema=SCHEMA,
            features=(
                maintenance.FEATURE,
                maintenance.STOP_FEATURE,
                preparations.FEATURE,
                promises.FEATURE,
                port_tests.FEATURE,
                surveys.FEATURE,
                tail.FEATURE,
                pair.FEATURE,
                LEVEL_FEATURE,
                quick_moves.FEATURE,
                *NEWER_FIELDS,
            ),
            vocabulary=state.vocabulary_id,
            nonce=incarnation,
            server=state.me,
            boot_id=state.boot_id,
            incarnation=incarnation,
            lease=proof.lease,
            version=self._version,
            generation=generation(snapshot),
            started_wall=state.clock.wall(),
            released=_released_before_restore(snapshot),
            **facts,
        )
        key = state.keys.session(state.me)
        transaction = Transaction(
            compares=self._compares(snapshot),
            operations=(Put(key, record.to_bytes(), proof.lease),),
            guard=key,
        )
        result = await state.store.commit(transaction)
        if not result.succeeded:
            await state.store.revoke(proof.lease)
            await state.cache.reread()
            await state.clock.sleep(state.jitter(0.05))
            return
        state.cache.apply_own(key, record.to_bytes(), result.revision)
        valid_until = proof.sent_at + proof.ttl_s
        state.own_session = OwnSession(incarnation, proof.lease, result.revision, valid_until)
        state.prove(proof.sent_at, timing.stale_after)
        state.events.emit("session_created", incarnation=incarnation, boot_id=state.boot_id)
        self._report("quorum")
        state.wake()

    def _declines(self, snapshot: Snapshot) -> bool:
        """Return whether this server must not ask for a session now. If so, report its state."""
        state = self._state
        if (reason := self._why_no_session(snapshot)) is not None:
            self._doubt(reason)
            self._report("no-quorum")
            return True
        self._doubted = ""
        if named_in_slot(snapshot, state.me) or proven_off(snapshot, state.me, state.boot_id):
            # This boot is being fenced, or was declared off. Only a new boot or the end of the
            # fence helps.
            self._report("quorum")
            return True
        return False

    def _compares(self, snapshot: Snapshot) -> tuple[Unchanged, ...]:
        keys, me = self._state.keys, self._state.me
        session = snapshot.sessions.get(me)
        slot, fence, life = snapshot.fence_slot, snapshot.fences.get(me), snapshot.store_life
        compares = [
            Unchanged(keys.session(me), session.mod_revision if session else 0),
            Unchanged(keys.fence_slot, slot.mod_revision if slot else 0),
            Unchanged(keys.fence(me), fence.mod_revision if fence else 0),
            Unchanged(keys.store_life, life.mod_revision if life else 0),
        ]
        for group in sorted(snapshot.local_groups)[:100]:
            key, stored = keys.group(group), snapshot.ownerships.get(group)
            # An unreadable record must block its own group only.
            unread = self._state.cache.unreadable.get(key, 0)
            compares.append(Unchanged(key, stored.mod_revision if stored else unread))
        return tuple(compares)

    def _why_no_session(self, snapshot: Snapshot) -> str | None:
        """Return why this server must not have a session now, or None.

        There are two reasons: the store's identity is in doubt, or the store was restored while
        resources from before the restore still run here. Creating a session after a restore tells
        the other servers that no such resource runs.
        """
        if (reason := doubt(snapshot)) is not None:
            return reason
        if left := left_from_before(snapshot):
            return f"groups started before the store was restored still run here: {', '.join(left)}"
        return self._remember(snapshot, snapshot.revision, always=True)

    def _remember(self, snapshot: Snapshot, revision: int, *, always: bool = False) -> str | None:
        """Save the store's identity and revision durably. Return a message if that failed."""
        state = self._state
        known, now = state.known_store, state.clock.now()
        released = _released_before_restore(snapshot) or released_resources(snapshot)
        is_due = always or now >= self._remember_at or (known and known.released != released)
        if not snapshot.store_id or not is_due:
            return None
        new = KnownStore(snapshot.store_id, generation(snapshot), revision, released)
        if new == known:
            return None
        self._remember_at = now + REMEMBER_EVERY_S
        try:
            state.remember_store(new)
        except OSError as error:
            state.events.emit("store_not_remembered", error=str(error))
            return f"cannot save the store's identity on disk: {error}"
        if known is not None and known.generation != new.generation:
            state.events.emit("store_accepted", generation=new.generation)
        return None

    def _doubt(self, reason: str) -> None:
        if reason != self._doubted:
            self._doubted = reason
            self._state.events.emit("store_doubted", reason=reason)

    async def _renew(self, snapshot: Snapshot) -> None:
        state = self._state
        own = state.own_session
        if own is None:
            return
        life, known = snapshot.store_life, state.known_store
        newer = life is not None and known is not None and life.record.generation > known.generation
        if (reason := RESTORED if newer else doubt(snapshot)) is not None:
            self._lost(reason)
            return
        self._remember(snapshot, snapshot.revision)
        timing = snapshot.specs.timing
        if self._asked_ttl not in (0.0, timing.session_ttl) and not slot_open(snapshot):
            # A lease's TTL cannot change, and the other deadlines must fit it. The next session
            # replaces this one in a single write.
            state.own_session = None
            return
        state.renewal_due.clear()
        proof = await state.store.keep_alive(
            own.lease, key=state.keys.session(state.me), timeout_s=timing.session_renewal
        )
        state.own_session = OwnSession(
            own.incarnation, own.lease, own.mod_revision, proof.sent_at + proof.ttl_s
        )
        state.prove(proof.sent_at, timing.stale_after)
        self._report("quorum")
        stored = state.cache.maps["sessions"].get(state.me)
        if stored is None or stored.record.incarnation != own.incarnation:
            # Also if the record was removed: a lease without its session is useless.
            self._lost("this server's session was removed, or another agent process took it over")
            return
        await self._publish_facts(snapshot, own, stored)
        await self._rest(state.next_look(timing.session_renewal))

    async def _rest(self, duration_s: float) -> None:
        """Wait until the next lease renewal is due.

        Return at once after a stall of this server, or if the store has ended the session.
        """
        state = self._state
        waits = [
            asyncio.ensure_future(state.clock.sleep(duration_s)),
            asyncio.ensure_future(state.renewal_due.wait()),
        ]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in waits:
                task.cancel()
            await asyncio.gather(*waits, return_exceptions=True)

    async def _publish_facts(
        self, snapshot: Snapshot, own: OwnSession, stored: Stored[Session]
    ) -> None:
        """Publish this server's timeouts in its session before they are increased.

        Other servers use them to decide how long to wait after this session ends.
        """
        facts = _facts(snapshot)
        if all(getattr(stored.record, name) == value for name, value in facts.items()):
            return
        state, key = self._state, self._state.keys.session(self._state.me)
        record = stored.record.model_copy(update={**facts, "nonce": state.nonce()})
        result = await state.store.commit(
            Transaction(
                (Unchanged(key, stored.mod_revision),),
                (Put(key, record.to_bytes(), own.lease),),
                guard=key,
            )
        )
        if result.succeeded:
            state.cache.apply_own(key, record.to_bytes(), result.revision)
            state.own_session = replace(own, mod_revision=result.revision)

    def _lost(self, reason: str) -> None:
        self._state.own_session = None
        self._state.events.emit("session_lost", reason=reason)
        self._state.wake()

    def _report(self, store: str) -> None:
        state = self._state
        # Report no proof before the first one: the heartbeat daemon's older proof must continue to
        # age.
        state.peers.report(
            store=store,
            proven_at=state.proof_at if state.proven else None,
            generation=state.known_store.generation if state.known_store else 0,
        )


def _released_before_restore(snapshot: Snapshot) -> dict[str, str] | None:
    """Return the released resources that this server knows of, while the store may lack them."""
    known = snapshot.known_store
    return dict(known.released) if known and known.released and has_old_records(snapshot) else None


def _facts(snapshot: Snapshot) -> dict[str, float]:
    """Return the timeouts to publish in this server's session.

    They say how long this server may keep acting after its last lease renewal. They cover both the
    current settings and those about to take effect.
    """
    pulse, server = snapshot.peers, snapshot.specs.servers.get(snapshot.me)
    timing, watchdog = snapshot.specs.timing, server.spec.watchdog if server else None
    wanted = timing.watchdog_timeout(watchdog.timeout, snapshot.watchdog_turns) if watchdog else 0.0
    return {
        "watchdog_s": max(pulse.watchdog_s, wanted) if pulse.watchdog_s else 0.0,
        "dead_man_s": max(pulse.dead_man_s, timing.dead_man),
    }


def waits_for_watchdog(snapshot: Snapshot, age_s: float) -> bool:
    """Return whether to delay the session because the watchdog is about to be armed.

    A session created now would say that this server has no watchdog. A group granted at once, as at
    a cold start, could then never be taken over on a timeout. Only a recently started agent waits,
    so a watchdog that cannot be armed does not keep the server out of the cluster.
    """
    server = snapshot.specs.servers.get(snapshot.me)
    wanted = server is not None and server.spec.watchdog is not None
    return wanted and not snapshot.peers.watchdog_s and age_s < WATCHDOG_WAIT_S


class RereadLoop:
    """Rereads all records after the store was unreachable. Nothing starts until that is done.

    The watch alone is not enough, because it may be connected to a store member that lags behind.
    """

    def __init__(self, state: AgentState) -> None:
        self._state = state

    async def run(self) -> None:
        """Reread the records after each outage of the store. Never returns."""
        state = self._state
        while True:
            await state.regained.wait()
            state.regained.clear()
            while state.reread_due:
                asked_at = state.clock.now()
                if await state.cache.reread(timeout_s=REREAD_S):
                    state.reread_at = asked_at
                    state.wake()
                else:
                    await state.clock.sleep(state.jitter(RETRY_S))


class AnswerLoop:
    """Answers other servers' liveness checks through the store, before all other work."""

    def __init__(self, state: AgentState) -> None:
        self._state = state
        self._wake = state.new_wake()
        state.on_challenge = self._wake.set
        self._answered = ""

    async def run(self) -> None:
        state = self._state
        while True:
            await self._wake.wait()
            self._wake.clear()
            challenge = state.cache.maps["challenges"].get(state.me)
            if challenge is None or challenge.record.nonce == self._answered:
                continue
            await self._answer(challenge.record.nonce)

    async def _answer(self, nonce: str) -> None:
        state = self._state
        key = state.keys.answer(state.me)
        stored = state.cache.maps["answers"].get(state.me)
        if stored is not None and stored.record.nonce == nonce:
            self._answered = nonce
            return
        record = Answer(
            schema=OLDEST_SCHEMA,
            nonce=nonce,
            server=state.me,
            boot_id=state.boot_id,
            pulse_alive=state.peers.view().pulse_alive,
        )
        expected = stored.mod_revision if stored else 0
        transaction = Transaction(
            (Unchanged(key, expected),), (Put(key, record.to_bytes()),), guard=key
        )
        try:
            result = await state.store.commit(transaction, timeout_s=1.0)
        except Indeterminate as error:
            state.events.emit("challenge_answer_failed", error=str(error))
            self._wake.set()
            await state.clock.sleep(state.jitter(0.02))
            return
        except StoreError as error:
            state.events.emit("challenge_answer_failed", error=str(error))
            self._wake.set()
            await state.clock.sleep(state.jitter(0.05))
            return
        if result.succeeded:
            self._answered = nonce
            state.cache.apply_own(key, record.to_bytes(), result.revision)
            state.events.emit("challenge_answered", nonce=nonce)
            return
        found = result.found.get(key)
        state.cache.put(key, found, result.revision)
        self._wake.set()
