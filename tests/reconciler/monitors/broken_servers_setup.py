"""Setup that `test_broken_servers.py` shares with other tests."""

from asyncio import StreamReader, StreamWriter


async def silent(reader: StreamReader, writer: StreamWriter) -> None:
    await reader.read()
