"""Asks the servers what their resource agents say of themselves."""

import asyncio
import secrets
from collections.abc import Iterable, Mapping
from contextlib import suppress

from pydantic import ValidationError

from clusterctl.client.connection import Connection
from reconciler.decide.records.agent_metadata import AgentAnswer
from reconciler.decide.records.readiness import Inquiry
from reconciler.decide.ulid import RANDOM_BYTES, ulid
from reconciler.ports.store import Put, StoreError, Transaction

PATIENCE_S = 10.0
"""Servers that have not answered by then are left out. A healthy one takes about 0.1 s."""

ASK_EVERY_S = 0.05
LEASE_S = 30.0


async def ask_for_metadata(
    connection: Connection, agents: Iterable[str], servers: Iterable[str], *, texts: bool = False
) -> Mapping[str, AgentAnswer]:
    """Return the answers by server; without those that are silent.

    `texts` asks for the long descriptions, too. Without any answer the result is empty.
    """
    store, keys, waiting = connection.store, connection.keys, sorted(servers)
    name = ulid(connection.clock.wall(), secrets.token_bytes(RANDOM_BYTES))
    answers, lease = dict[str, AgentAnswer](), 0
    try:
        lease = (await store.grant(LEASE_S)).lease
        inquiry = Inquiry(agents=tuple(sorted(set(agents))), texts=texts, lease=lease)
        put = Put(keys.inquiry(name), inquiry.to_bytes(), lease)
        await store.commit(Transaction((), (put,)))
        async with asyncio.timeout(PATIENCE_S):
            while waiting:
                await connection.clock.sleep(ASK_EVERY_S)
                for server in tuple(waiting):
                    found = await store.get(keys.agent_answer(server, name))
                    if found is not None:
                        waiting.remove(server)
                        answers[server] = AgentAnswer.from_bytes(found.value)
    except (StoreError, TimeoutError, ValidationError):
        pass  # whoever asks says what could not be checked
    finally:
        if lease:
            with suppress(StoreError):
                await store.revoke(lease)
    return answers
