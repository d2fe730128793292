"""The socket on which the agent answers tools such as crm_attribute."""

import asyncio
import socket

from reconciler.loops import crm_tools


async def test_a_caller_that_sends_nothing_is_disconnected(monkeypatch, tmp_path):
    monkeypatch.setattr(crm_tools, "REQUEST_TIMEOUT_S", 0.0)
    ours, theirs = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=ours)
    tools = crm_tools.CrmTools(None, tmp_path / "unused")
    await tools._serve(*await asyncio.open_connection(sock=theirs))
    assert await reader.read() == b""
    writer.close()
