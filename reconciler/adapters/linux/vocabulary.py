"""Runs `reconciler.vocabulary` to learn which kinds, types and fields this installation reads."""

import os

from reconciler import children
from reconciler.adapters.linux.command import run
from reconciler.ports.host import HostError

TIMEOUT_S = 300.0
"""A generous timeout, because the program runs at the lowest priority."""


async def describe_vocabulary() -> bytes:
    """Return the encoded `PublishedVocabulary` of the installed version. Raises `HostError`."""
    command = children.command("reconciler.vocabulary", site=True)
    environment = {**os.environ, "PYTHONPATH": children.SOURCE_ROOT}
    code, output = await run(command, TIMEOUT_S, environment, limit=1 << 20)
    last = output.rpartition("\n")[2]  # A type may print something when it is imported.
    if code:
        raise HostError(f"the installed types could not be listed: {last[:200]}")
    return last.encode()
