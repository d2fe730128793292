"""Reads the body of a request, within a size and a time."""

import asyncio

from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request


async def read_body(request: Request, most: int, body_s: float) -> bytes:
    """Return the body. Raises `HTTPException` past `most` bytes or `body_s` seconds."""
    body = bytearray()
    try:
        async with asyncio.timeout(body_s):
            async for part in request.stream():
                body += part
                if len(body) > most:
                    raise HTTPException(413, f"the body is larger than {most} bytes")
    except (TimeoutError, ClientDisconnect):
        raise HTTPException(408, f"the body did not arrive within {body_s:g} s") from None
    return bytes(body)
