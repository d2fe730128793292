"""Finds the object that a command-line argument refers to when the argument omits the kind."""

import asyncio
from collections.abc import Sequence

from clusterctl.client.connection import CliContext, connected
from clusterctl.client.objects import Ref, find_ref, parse_ref, refs_of


def stored_names(cli: CliContext) -> list[str]:
    """Return `Kind/name` of every object in the cluster's specs."""

    async def read() -> list[str]:
        async with connected(cli) as connection:
            return list((await connection.repository.read()).objects)

    return asyncio.run(read())


def is_object_name(cli: CliContext, kind: str | None, name: str) -> bool:
    """Return whether the specs have an object of this name and kind; None accepts any kind."""
    return any(one.name == name and kind in (None, one.kind) for one in refs_of(stored_names(cli)))


def any_object(cli: CliContext, text: str) -> Ref:
    """Return the object with this name. A name without a kind must match exactly one object."""
    return find_ref(text, () if "/" in text else stored_names(cli))


def object_of(cli: CliContext, text: str, kinds: Sequence[str]) -> Ref:
    """Return a reference to the named object. The caller must check its kind and its existence.

    For a name without a kind, `kinds` are searched in order for an object of that name. If there is
    no such object, the first entry of `kinds` is assumed.
    """
    if "/" in text:
        return parse_ref(text)
    named = {one.kind for one in refs_of(stored_names(cli)) if one.name == text}
    return Ref(next((kind for kind in kinds if kind in named), kinds[0]), text)


def pausable(cli: CliContext, text: str) -> str:
    """Return `cluster` or `KIND/NAME` for the target of `pause` and `resume`."""
    return text if text == "cluster" else object_of(cli, text, ("Group", "Monitor", "Server")).short
