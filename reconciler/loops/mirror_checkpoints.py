"""Keeps this server's mirror checkpoints in the store, where a VM snapshot cannot revert them.

`adapters.linux.mirror_checkpoints` explains what they detect.
"""

from collections.abc import Mapping
from contextlib import suppress

from reconciler.decide.records.mirror_status import MirrorCheckpoints
from reconciler.decide.records.pair import GivenUp
from reconciler.loops.owned_records import TIMEOUT_S, NotRead, read_record
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import DiskBindings
from reconciler.ports.store import Put, StoreError, Transaction, Unchanged

INTERVAL_S = 5.0
RETRY_S = 0.2
READ_TIMEOUT_S = 10.0
MAX_KEPT = 1024
"""Checkpoints of deleted mirrors are kept, because their disks may return."""


class MirrorCheckpointLoop:
    """Publishes mirror checkpoints. It writes only while mirrored disks are being written to."""

    def __init__(self, state: AgentState, mirrors: DiskBindings) -> None:
        self._state, self._mirrors = state, mirrors
        self._revision: int | None = None  # None: the stored record is unknown
        self._counts: dict[str, int] = {}
        self._session = ""
        mirrors.use_checkpoint_reader(self._read)

    async def _read(self) -> Mapping[str, int]:
        """Read the counters from the store, which may be electing a leader."""
        state = self._state
        key, end = state.keys.mirror_checkpoints(state.me), state.clock.now() + READ_TIMEOUT_S
        while True:
            try:
                _, record = await read_record(state, key, MirrorCheckpoints)
            except NotRead as error:
                if state.clock.now() >= end:
                    text = f"the store has not confirmed that this disk is up to date: {error}"
                    raise HostError(text) from error
                await state.clock.sleep(RETRY_S)
            else:
                return record.counts if record else {}

    async def run(self) -> None:
        while True:
            # Other loops report an unreachable store, and a system disk that is full or broken.
            with suppress(NotRead, StoreError, HostError):
                await self.step()
            await self._state.clock.sleep(RETRY_S if self._revision is None else INTERVAL_S)

    async def step(self) -> None:
        """Store the mirror counters that have increased.

        Raises `NotRead`, `StoreError` and `HostError`.
        """
        state = self._state
        key = state.keys.mirror_checkpoints(state.me)
        # A snapshot with memory resets this agent too, so known counters are read again each time.
        session = state.own_session.incarnation if state.own_session else ""
        if self._counts or self._revision is None or session != self._session:
            self._revision = None
            revision, record = await read_record(state, key, MirrorCheckpoints)
            _, given_up = await read_record(state, state.keys.given_up(state.me), GivenUp)
            if given_up is not None:  # before any engine may start
                await self._mirrors.end_lineages(given_up.mark)
            self._revision, self._session = revision, session
            self._counts = dict(record.counts) if record else {}
            self._mirrors.use_checkpoints(self._counts)
        local = await self._mirrors.advance_checkpoints()
        raised = {one: count for one, count in local.items() if count > self._counts.get(one, 0)}
        if not raised:
            return
        others = [item for item in self._counts.items() if item[0] not in local]
        current = {one: max(count, self._counts.get(one, 0)) for one, count in local.items()}
        counts = dict(others[-MAX_KEPT:]) | current
        put = Put(key, MirrorCheckpoints(nonce=state.nonce(), counts=counts).to_bytes())
        transaction = Transaction((Unchanged(key, self._revision),), (put,), guard=key)
        self._revision = None
        result = await state.store.commit(transaction, timeout_s=TIMEOUT_S)
        if result.succeeded:
            self._revision, self._counts = result.revision, counts
            self._mirrors.use_checkpoints(counts)
