"""Reads the body of a request, with a size limit and a timeout."""

import asyncio

from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request


async def read_body(request: Request, most: int, body_s: float) -> bytes:
    """Return the request body.

    Raises `HTTPException` if it is larger than `most` bytes, or takes more than `body_s` seconds.
    """
    body = bytearray()
    try:
        async with asyncio.timeout(body_s):
            async for part in request.stream():
                body += part
                if len(body) > most:
                    raise HTTPException(413, f"the request body is larger than {most} bytes")
    except (TimeoutError, ClientDisconnect):
        raise HTTPException(408, f"the request body did not arrive within {body_s:g} s") from None
    return bytes(body)
