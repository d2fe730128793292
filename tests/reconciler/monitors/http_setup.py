"""Setup that `test_http.py` shares with other tests."""

import asyncio

from tests.support.monitors.watch import Serve


def says(answer: bytes, heard: list[bytes] | None = None, end: bytes = b"\r\n\r\n") -> Serve:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await reader.readuntil(end)
        if heard is not None:
            heard.append(request)
        writer.write(answer)

    return serve
