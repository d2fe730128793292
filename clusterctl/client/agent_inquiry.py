"""Asks the servers what their resource agents say of themselves."""

from collections.abc import Iterable, Mapping

from clusterctl.client.connection import Connection
from clusterctl.client.requests import agent_answer, inquire
from reconciler.decide.records.agent_metadata import AgentAnswer
from reconciler.decide.records.readiness import Inquiry

PATIENCE_S = 10.0
"""Servers that have not answered by then are left out. A healthy one takes about 0.1 s."""


async def ask_for_metadata(
    connection: Connection, agents: Iterable[str], servers: Iterable[str], *, texts: bool = False
) -> Mapping[str, AgentAnswer]:
    """Return the answers by server; without those that are silent.

    `texts` asks for the long descriptions, too. Without any answer the result is empty.
    """
    names = tuple(sorted(set(agents)))
    return await inquire(
        connection,
        lambda lease: Inquiry(agents=names, texts=texts, lease=lease),
        servers,
        agent_answer(connection, AgentAnswer),
        PATIENCE_S,
    )
