"""Answers requests of `clusterctl` for the metadata of this server's resource agents.

A resource agent is run only when its metadata is requested. The answer uses the request's lease, so
both expire together.
"""

import asyncio
from collections.abc import Awaitable, Callable

from reconciler.decide.records.agent_metadata import AgentAnswer, AgentMetadata
from reconciler.decide.records.readiness import Inquiry
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from reconciler.ports.store import Put, StoreError, Transaction

AT_ONCE = 4

Describe = Callable[[str], Awaitable[AgentMetadata]]
"""Returns the metadata of an agent, by PROVIDER:NAME. Raises `HostError`."""


class AgentMetadataLoop:
    """Answers each inquiry for resource agent metadata once."""

    def __init__(self, state: AgentState, describe: Describe) -> None:
        self._state, self._describe = state, describe
        self._wake = state.new_wake()
        self._answered: set[str] = set()
        self._free = asyncio.Semaphore(AT_ONCE)

    async def run(self) -> None:
        while True:
            self._wake.clear()
            asked = dict(self._state.cache.maps["inquiries"])
            self._answered &= set(asked)
            for name in sorted(set(asked) - self._answered):
                self._answered.add(name)
                if asked[name].record.agents:
                    await self._answer(name, asked[name].record)
            await self._wake.wait()

    async def _answer(self, name: str, inquiry: Inquiry) -> None:
        found = await asyncio.gather(*(self._ask(agent) for agent in inquiry.agents))
        agents, missing = dict[str, AgentMetadata](), dict[str, str]()
        for agent, said in zip(inquiry.agents, found, strict=True):
            if isinstance(said, AgentMetadata):
                agents[agent] = said if inquiry.texts else said.without_texts()
            else:
                missing[agent] = said
        answer = AgentAnswer(nonce=self._state.nonce(), agents=agents, missing=missing)
        key = self._state.keys.agent_answer(self._state.me, name)
        try:
            put = Put(key, answer.to_bytes(), inquiry.lease)
            await self._state.store.commit(Transaction((), (put,)))
        except StoreError:
            return  # the command has stopped waiting, or does without this answer

    async def _ask(self, agent: str) -> AgentMetadata | str:
        async with self._free:
            try:
                return await self._describe(agent)
            except HostError as error:
                return str(error)
