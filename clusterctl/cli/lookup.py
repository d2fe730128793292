"""Finds the object that a bare name on the command line refers to."""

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


def any_object(cli: CliContext, text: str) -> Ref:
    """Return the object. A bare name must belong to exactly one object."""
    return find_ref(text, () if "/" in text else stored_names(cli))


def object_of(cli: CliContext, text: str, kinds: Sequence[str]) -> Ref:
    """Return the object. The caller checks its kind, and whether it exists.

    A bare name gets the first of `kinds` that has an object of that name. An unknown name
    gets the very first.
    """
    if "/" in text:
        return parse_ref(text)
    named = {one.kind for one in refs_of(stored_names(cli)) if one.name == text}
    return Ref(next((kind for kind in kinds if kind in named), kinds[0]), text)


def pausable(cli: CliContext, text: str) -> str:
    """Return `cluster` or `KIND/NAME` for the target of `pause` and `resume`."""
    return text if text == "cluster" else object_of(cli, text, ("Group", "Monitor", "Server")).short
