"""Binds to a directory and reads one entry (RFC 4511). Settings: base."""

from reconciler.probe.ber import BOOLEAN, ENUMERATED, INTEGER, SEQUENCE, TEXT, element, elements
from reconciler.probe.protocols.connection import Connection, conversation, logs_in
from reconciler.probe.result import Finding, Result, Settings

_BIND, _UNBIND, _SEARCH, _ENTRY, _REFERENCE, _EXTENDED = 0x60, 0x42, 0x63, 0x64, 0x73, 0x77
_FIRST_CHOICE, _PRESENT = 0x80, 0x87
_START_TLS = b"1.3.6.1.4.1.1466.20037"
_RESULTS = {
    8: (Result.DENIED, "stronger authentication required"),
    10: (Result.MISCONFIGURED, "referred to another server"),
    11: (Result.BUSY, "administrative limit exceeded"),
    13: (Result.DENIED, "TLS required"),
    32: (Result.UNEXPECTED, "no such entry"),
    34: (Result.MISCONFIGURED, "not a distinguished name"),
    48: (Result.DENIED, "inappropriate authentication"),
    49: (Result.DENIED, "invalid credentials"),
    50: (Result.MISCONFIGURED, "insufficient access rights"),
    51: (Result.BUSY, "busy"),
    52: (Result.STOPPING, "unavailable"),
    53: (Result.DENIED, "unwilling to perform"),
    80: (Result.ERROR, "internal error"),
}


@conversation
async def check(server: Connection, settings: Settings) -> str:
    server.goodbye = _message(4, element(_UNBIND))
    if settings.get("tls") == "starttls":
        server.send(_message(1, element(_EXTENDED, element(_FIRST_CHOICE, _START_TLS))))
        await _outcome(server, "StartTLS", Result.TLS)
        await server.start_tls()
    if logs_in(settings):
        name = element(TEXT, settings["user"].encode())
        password = element(_FIRST_CHOICE, settings["password"].encode())
        server.send(_message(2, element(_BIND, element(INTEGER, b"\3"), name, password)))
        await _outcome(server, "the bind", Result.DENIED)
    base = "" if settings.get("anonymous") else settings["base"]
    server.send(_message(3, _search(base)))
    entry = base or "the root entry"
    if not await _outcome(server, f"the search for {entry}", Result.ERROR) and base:
        raise Finding(Result.UNEXPECTED, f"{entry} was not found, or may not be read")
    return f"read {entry}"


def _message(number: int, operation: bytes) -> bytes:
    return element(SEQUENCE, element(INTEGER, bytes([number])), operation)


def _search(base: str) -> bytes:
    """Return an LDAP search request for the single entry `base`, without its attributes."""
    # scope, aliases, size limit, time limit, types only
    zeros = (element(tag, b"\0") for tag in (ENUMERATED, ENUMERATED, INTEGER, INTEGER, BOOLEAN))
    wanted = element(_PRESENT, b"objectClass") + element(SEQUENCE, element(TEXT, b"1.1"))
    return element(_SEARCH, element(TEXT, base.encode()), *zeros, wanted)


async def _outcome(server: Connection, what: str, otherwise: Result) -> int:
    """Read the LDAP responses to one request, and return the number of entries in them."""
    entries = 0
    while True:
        tag, size = await server.exactly(2)
        if tag != SEQUENCE:
            raise ValueError("no LDAP message")
        if size & 0x80:
            size = int.from_bytes(await server.exactly(size & 0x7F))
        _, (operation, content), *_ = elements(await server.exactly(size))
        if operation not in (_ENTRY, _REFERENCE):
            break
        entries += operation == _ENTRY
    (_, number), _, (_, text), *_ = elements(content)
    if code := int.from_bytes(number):
        result, words = _RESULTS.get(code, (otherwise, "refused"))
        raise Finding(result, f"{what} failed: {words} ({code}) {text.decode(errors='replace')}")
    return entries
