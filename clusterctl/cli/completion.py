"""Completes the names of the cluster's objects in a shell.

If the cluster does not respond promptly, no names are offered and no error is shown.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import replace

import click
from click.shell_completion import CompletionItem

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref, refs_of
from reconciler.ports.store import StoreError
from specs.errors import SpecError

REPLY_TIMEOUT_S = 1.5


def object_names(cli: CliContext, kind: str | None, typed: str) -> list[CompletionItem]:
    """Return the names of the objects of one kind, or of all kinds, that start with `typed`."""
    refs = [ref for ref in asyncio.run(read_refs(cli)) if kind in (None, ref.kind)]
    words = [ref.name if kind and "/" not in typed else ref.short for ref in refs]
    if kind is None and typed:
        words = matching(words, typed) or sorted({ref.name for ref in refs})
    return [CompletionItem(word) for word in matching(words, typed)]


def complete_topic(ctx: click.Context, _param: click.Parameter, typed: str) -> list[str]:
    """Return the kinds and types that start with `typed`."""
    from specs.schema import topics

    return matching(map(str.lower, topics(ctx.ensure_object(CliContext).types())), typed)


def matching(words: Iterable[str], typed: str) -> list[str]:
    return [word for word in words if word.startswith(typed)]


async def read_refs(cli: CliContext) -> list[Ref]:
    """Return references to the cluster's objects, or none if the store responds too slowly."""
    from reconciler.repository import RepositoryError

    hasty = replace(cli, choice=replace(cli.choice, timeout_s=REPLY_TIMEOUT_S))
    try:
        async with connected(hasty) as connection, asyncio.timeout(REPLY_TIMEOUT_S):
            return refs_of((await connection.repository.read()).objects)
    except (Failure, SpecError, StoreError, RepositoryError, OSError):
        return []
