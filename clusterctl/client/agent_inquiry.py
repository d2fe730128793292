"""Asks the servers for the metadata of their OCF resource agents."""

from collections.abc import Iterable, Mapping

from clusterctl.client.connection import Connection
from clusterctl.client.requests import agent_answer, inquire
from reconciler.decide.records.agent_metadata import AgentAnswer
from reconciler.decide.records.readiness import Inquiry

REPLY_TIMEOUT_S = 10.0
"""Servers that have not answered by then are left out. A healthy one takes about 0.1 s."""


async def ask_for_metadata(
    connection: Connection, agents: Iterable[str], servers: Iterable[str], *, texts: bool = False
) -> Mapping[str, AgentAnswer]:
    """Ask the servers for the metadata of OCF agents, and return the responses by server.

    Servers that did not respond are omitted. With `texts`, the long descriptions are included.
    """
    names = tuple(sorted(set(agents)))
    return await inquire(
        connection,
        lambda lease: Inquiry(agents=names, texts=texts, lease=lease),
        servers,
        agent_answer(connection, AgentAnswer),
        REPLY_TIMEOUT_S,
    )
