"""Connects, and optionally sends a text and waits for a response. Settings: send, expect."""

import asyncio

from reconciler.probe.protocols.connection import Connection, conversation
from reconciler.probe.result import Finding, Result, Settings, peer_of


@conversation
async def check(server: Connection, settings: Settings) -> str:
    if settings.get("send"):
        server.send(settings["send"].encode())
    if not (wanted := settings.get("expect")):
        return f"{peer_of(settings)} accepts connections"
    try:
        await server.until(wanted.encode())
    except asyncio.IncompleteReadError as error:
        reason = f"the answer of {peer_of(settings)} does not contain {wanted[:80]!r}"
        raise Finding(Result.UNEXPECTED, reason, error.partial.decode(errors="replace")) from None
    return f"{peer_of(settings)} answers as expected"
