"""Events, specs and a stand-in for the agent, for the tests of this folder."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path
from typing import Any

from clusterctl.client.connection import Connection
from clusterctl.client.settings import Settings
from clusterctl.notices.notice import Notice
from clusterctl.notices.routing import item_of
from clusterctl.sidecar import AgentLink
from reconciler.config import AgentConfig
from reconciler.decide.records import EventRecord
from reconciler.sidecar_messages import Outlook, Setup
from specs.notifier import NotifierSpec
from tests.support.cli.fixtures import KEYS, WALL, SteadyClock
from tests.support.memory_store import MemoryStore
from tests.support.memory_store.state import MemoryState

SERVERS = ("n1", "n2", "n3")
_numbers = itertools.count()


def event(name: str, at: float = WALL, by: str = "n1", **fields: Any) -> EventRecord:
    return EventRecord(id=f"{next(_numbers):026}", name=name, server=by, at_wall=at, fields=fields)


def notifier(**fields: Any) -> NotifierSpec:
    return NotifierSpec.model_validate(fields)


def notice(reason: str = "the disk is gone") -> Notice:
    return Notice("demo", "n2", (item_of(event("group_failed", group="web", reason=reason)),))


def document(kind: str, name: str, spec: str) -> str:
    return (
        f"---\napiVersion: clusterctl/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n"
    )


def secret(directory: Path, text: str) -> dict[str, str]:
    path = directory / f"secret-{next(_numbers)}"
    path.write_text(f"{text}\n")
    return {"file": str(path)}


def connection(state: MemoryState) -> Connection:
    clock = SteadyClock()
    return Connection(MemoryStore(state, clock), KEYS, Settings("demo", (), None, 30.0), clock)


class FakeAgent(AgentLink):
    """Remembers what it is told, and gives the `answers`."""

    def __init__(self, me: str = "n1", **setup: Any) -> None:
        config = AgentConfig(cluster="demo", server=me, endpoints=("http://memory:1",))
        self.setup = Setup(config=config, revision=1, **setup)
        self.outlook, self.changed = Outlook(online=SERVERS), asyncio.Event()
        self.heard: list[dict[str, Any]] = []
        self.answers: dict[str, Any] = {}

    def tell(self, what: str, **details: object) -> "asyncio.Future[Any]":
        self.heard.append({"ask": what, **details})
        answer = asyncio.get_running_loop().create_future()
        answer.set_result(self.answers.get(what))
        return answer

    def sees(self, **outlook: Any) -> None:
        self.outlook = self.outlook.model_copy(update=outlook)
        self.changed.set()

    @property
    def events(self) -> list[str]:
        return [one["name"] for one in self.heard if one["ask"] == "emit"]


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110 - any condition
            await asyncio.sleep(0.005)


@asynccontextmanager
async def running(*work: Coroutine[Any, Any, None]) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(one) for one in work]
        yield
        for task in tasks:
            task.cancel()


Talk = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@asynccontextmanager
async def receiver(talk: Talk, **options: Any) -> AsyncIterator[int]:
    """Yield the port of a server on loopback."""
    tasks = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tasks.append(asyncio.current_task())
        with closing(writer), suppress(OSError, EOFError):
            await talk(reader, writer)
        with suppress(OSError):
            await writer.wait_closed()

    with closing(await asyncio.start_server(serve, "127.0.0.1", 0, **options)) as server:
        yield server.sockets[0].getsockname()[1]
        await asyncio.gather(*tasks)
