"""Sends one HTTP/1.1 request and evaluates the response. Redirects are not followed."""

import asyncio
import base64
import ssl
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from reconciler.probe import tls
from reconciler.probe.answer import Answer
from reconciler.probe.result import Result, Settings, found, no_connection, peer_of

BODY_LIMIT = 256 * 1024
HEAD_LIMIT = 32 * 1024
INTERIM_LIMIT = 5
_OTHER_NAME = (62, 64)
"""OpenSSL's codes for a certificate that is good, but for another name or address."""


class _Malformed(ValueError):
    """The server answered, but not in HTTP."""


class Reply(NamedTuple):
    """An HTTP response. The names of `headers` are in lower case."""

    status: int
    summary: str
    headers: Mapping[str, str]
    body: str


async def probe(settings: Mapping[str, Any], timeout_s: float) -> Answer:
    """Send a request and compare the response with the expected one.

    Settings: those of `ask`; status ([first, last] pairs), body, expect_headers, reject_body.
    """
    del timeout_s
    return await ask(settings, _judge)


async def ask(settings: Settings, judge: Callable[[Settings, Reply], Answer]) -> Answer:
    """Send one HTTP request, and return the result that `judge` gives for the response.

    Settings: url, address, method, host, headers, content, user, password. `probe.tls` lists the
    TLS settings.
    """
    parts = urlsplit(str(settings["url"]))
    secure = parts.scheme == "https"
    host, port = parts.hostname or "", parts.port or (443 if secure else 80)
    address = settings.get("address") or host
    settings = {**settings, "address": address, "port": port}
    try:
        if secure:
            names = (_server_name(str(settings.get("host") or "")), host)
            reader, writer = await _secured(address, port, names, settings)
        else:
            reader, writer = await asyncio.open_connection(address, port, limit=HEAD_LIMIT)
    except ssl.SSLError as error:
        return tls.failure(settings, error).answer
    except OSError as error:
        return no_connection(settings, error).answer
    try:
        session = writer.get_extra_info("ssl_object")
        certificate = session.getpeercert(True) if session else None
        writer.write(_request(parts.path or "/", parts.query, parts.netloc, settings))
        reply = await _answer(reader, str(settings.get("method", "GET")))
    except (ValueError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, OSError) as error:
        return found(Result.BAD_ANSWER, f"{peer_of(settings)} did not answer in HTTP: {error}")
    finally:
        writer.transport.abort()
    is_refused = reply.status < 500 if settings.get("anonymous") else reply.status in (401, 403)
    if settings.get("password") and is_refused:
        return found(Result.DENIED, f"the login was refused: {reply.summary}")
    return tls.with_expiry(judge(settings, reply), certificate, settings)


async def _secured(
    address: str, port: int, names: tuple[str, str], settings: Mapping[str, Any]
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Start TLS with the monitor's `host` as the server name, and verify the certificate for it.

    For compatibility, a certificate that is valid only for the URL's own host is accepted too.
    """
    context, refused = tls.context(settings), None
    for name in dict.fromkeys(name for name in names if name):
        try:
            return await asyncio.open_connection(
                address, port, ssl=context, server_hostname=name, limit=HEAD_LIMIT
            )
        except ssl.SSLCertVerificationError as error:
            if error.verify_code not in _OTHER_NAME:
                raise
            refused = refused or error
    raise refused or OSError("no host to connect to")


def _server_name(host: str) -> str:
    """Return the name in a Host header, without its port and without IPv6 brackets."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.rstrip(".") if host.count(":") > 1 else host.partition(":")[0].rstrip(".")


def _request(path: str, query: str, netloc: str, settings: Mapping[str, Any]) -> bytes:
    target = f"{path}?{query}" if query else path
    method, content = settings.get("method", "GET"), (settings.get("content") or "").encode()
    headers = {
        "Host": settings.get("host") or netloc.rpartition("@")[2],
        "User-Agent": "clusterctl-monitor",
        "Accept": "*/*",
        "Connection": "close",
        **{name.title(): value for name, value in settings.get("headers", {}).items()},
    }
    if method == "POST":
        headers["Content-Length"] = len(content)
    if (secret := settings.get("password")) and not settings.get("anonymous"):
        login = base64.b64encode(f"{settings.get('user')}:{secret}".encode()).decode()
        headers["Authorization"] = f"Basic {login}" if settings.get("user") else f"Bearer {secret}"
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"{method} {target} HTTP/1.1\r\n{lines}\r\n".encode() + content


async def _answer(reader: asyncio.StreamReader, method: str) -> Reply:
    for _ in range(INTERIM_LIMIT):
        head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")
        words = head[0].split(" ", 2)
        if len(words) < 2 or not words[0].startswith("HTTP/1.") or not words[1].isdigit():
            raise _Malformed(f"it said {head[0][:60]!r}")
        if (status := int(words[1])) not in (100, 102, 103):
            break
    fields = {}
    for line in head[1:]:
        name, _colon, value = line.partition(":")
        fields[name.strip().lower()] = value.strip()
    body = b"" if method == "HEAD" or status in (204, 304) else await _body(reader, fields)
    summary = f"status {' '.join(words[1:])}".strip()
    return Reply(status, summary, fields, body.decode(errors="replace"))


async def _body(reader: asyncio.StreamReader, fields: Mapping[str, str]) -> bytes:
    """Read the response body, up to `BODY_LIMIT` bytes."""
    if "chunked" in fields.get("transfer-encoding", "").lower():
        return await _chunks(reader)
    length = fields.get("content-length", "")
    if length.isdigit():
        return await reader.readexactly(min(int(length), BODY_LIMIT))
    try:
        return await reader.readexactly(BODY_LIMIT)
    except asyncio.IncompleteReadError as ended:  # without a length, closing ends the body
        return ended.partial


async def _chunks(reader: asyncio.StreamReader) -> bytes:
    body = bytearray()
    while len(body) < BODY_LIMIT:
        size = (await reader.readuntil(b"\r\n")).split(b";")[0].strip()
        try:
            length = int(size, 16)
        except ValueError:
            raise _Malformed(f"invalid chunk size {size[:20]!r}") from None
        if length == 0:
            break
        body += await reader.readexactly(min(length, BODY_LIMIT))
        if length > BODY_LIMIT:
            break
        await reader.readexactly(2)
    return bytes(body[:BODY_LIMIT])


def _judge(settings: Settings, reply: Reply) -> Answer:
    if not any(first <= reply.status <= last for first, last in settings["status"]):
        return found(Result.UNEXPECTED, reply.summary, reply.body)
    if flaw := _flaw(settings, reply):
        return found(Result.UNEXPECTED, f"status {reply.status}, but {flaw}", reply.body)
    return found(Result.OK, f"status {reply.status}", reply.body[:200])


def _flaw(settings: Settings, reply: Reply) -> str:
    for name, text in settings.get("expect_headers", {}).items():
        if text not in reply.headers.get(name.lower(), ""):
            return f"header {name} does not contain {text[:80]!r}"
    if (wanted := settings.get("body")) and wanted not in reply.body:
        return f"the response does not contain {wanted[:80]!r}"
    if (unwanted := settings.get("reject_body")) and unwanted in reply.body:
        return f"the response contains {unwanted[:80]!r}"
    return ""
