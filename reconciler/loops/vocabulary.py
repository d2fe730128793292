"""Publishes which spec fields this agent understands, so that `apply` can refuse other fields."""

from collections.abc import Awaitable, Callable
from contextlib import suppress

from reconciler.decide.records.vocabulary import PublishedVocabulary
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.store import Put, StoreError, Transaction

DELAY_S = 10.0
"""The delay before publishing, so that groups start first."""

RETRY_S = 300.0


async def publish_vocabulary(state: AgentState, describe: Callable[[], Awaitable[bytes]]) -> None:
    """Publish which spec fields this agent understands. Never returns.

    The record is checked again in each new session, because the store may have been restored from a
    backup.
    """
    checked = ""
    while True:
        await state.clock.sleep(state.next_look(DELAY_S) if checked else DELAY_S)
        if (session := state.own_session) is None or session.incarnation == checked:
            continue
        try:
            await _publish(state, describe)
            checked = session.incarnation
        except (StoreError, HostError, ValueError) as error:
            state.events.emit("facts_not_published", error=str(error))
            if not isinstance(error, StoreError):
                await state.clock.sleep(RETRY_S)


async def _publish(state: AgentState, describe: Callable[[], Awaitable[bytes]]) -> None:
    key = state.keys.server_vocabulary(state.me)
    stored = await state.store.get(key)
    with suppress(ValueError):
        if stored and PublishedVocabulary.from_bytes(stored.value).id == state.vocabulary_id:
            return
    record = PublishedVocabulary.from_bytes(await describe())
    await state.store.commit(Transaction((), (Put(key, record.to_bytes()),)))
