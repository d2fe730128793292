"""Completes the names of the cluster's objects in a shell.

Commands need not know of it: their parameters are recognised by name. A cluster that does not
answer at once gives no names and no error.
"""

import asyncio
from dataclasses import replace

import click
from click.shell_completion import CompletionItem
from click.types import StringParamType

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.failure import Failure
from clusterctl.client.objects import KINDS, Ref, refs_of
from reconciler.ports.store import StoreError
from specs.errors import SpecError

PATIENCE_S = 1.5

_KIND_OF = {
    "group": "Group",
    "resource": "Resource",
    "server": "Server",
    "servers": "Server",
    "to": "Server",
    "kill": "Server",
    "no_fence": "Server",
}
_ANY_KIND = ("ref", "refs", "what", "target")
_TOPIC = "topic"


def complete_names(command: click.Command) -> None:
    """Let the parameters of this command, and of those below it, offer names."""
    for param in command.params:
        if param.type is click.STRING and param.name in (*_KIND_OF, *_ANY_KIND, _TOPIC):
            param.type = _Name()
    for below in command.commands.values() if isinstance(command, click.Group) else ():
        complete_names(below)


class _Name(StringParamType):
    def shell_complete(
        self, ctx: click.Context, param: click.Parameter, incomplete: str
    ) -> list[CompletionItem]:
        words = _words(ctx.ensure_object(CliContext), str(param.name), incomplete)
        return [CompletionItem(word) for word in words if word.startswith(incomplete)]


def _words(cli: CliContext, parameter: str, typed: str) -> list[str]:
    if parameter == _TOPIC:
        from specs.schema import topics

        return [topic.lower() for topic in topics(cli.types())]
    if parameter == "what" and "/" not in typed:
        return ["all", *(names[1] for names in KINDS.values())]
    refs = asyncio.run(read_refs(cli))
    if parameter in _ANY_KIND:
        return [ref.short for ref in refs]
    return [r.short if "/" in typed else r.name for r in refs if r.kind == _KIND_OF[parameter]]


async def read_refs(cli: CliContext) -> list[Ref]:
    """Return the objects of the cluster; none unless it answers at once."""
    from reconciler.repository import RepositoryError

    hasty = replace(cli, choice=replace(cli.choice, timeout_s=PATIENCE_S))
    try:
        async with connected(hasty) as connection, asyncio.timeout(PATIENCE_S):
            return refs_of((await connection.repository.read()).objects)
    except (Failure, SpecError, StoreError, RepositoryError, OSError):
        return []
