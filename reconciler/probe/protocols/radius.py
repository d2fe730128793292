"""Sends Status-Server (RFC 5997), or an Access-Request (RFC 2865). Settings: secret."""

import asyncio
import hashlib
import hmac
import os
import socket
from contextlib import suppress

from reconciler.probe.answer import Answer
from reconciler.probe.result import Finding, Result, Settings, found, no_connection, peer_of

SENDS = 3
PASSWORD_LIMIT, USER_LIMIT = 128, 253
_REQUEST, _REJECT, _STATUS = 1, 3, 12
_USER, _PASSWORD, _NAS_IDENTIFIER, _MESSAGE_AUTHENTICATOR = 1, 2, 32, 80
_NOBODY = "clusterctl-no-login"

_answered: set[tuple[str, bytes, int]] = set()
"""The (server, secret, request kind) that have had a response. Only for these is silence a hang."""


async def check(settings: Settings, timeout_s: float) -> Answer:
    secret, peer = settings["secret"].encode(), peer_of(settings)
    request = _request(settings, secret)
    try:
        async with asyncio.timeout(timeout_s):
            reply = await _exchange(settings, request, timeout_s)
    except TimeoutError:
        reply = None
    except OSError as error:
        raise no_connection(settings, error) from None
    question = (peer, secret, request[0])
    if reply is None and question in _answered:
        return found(Result.TIMEOUT, f"no answer from {peer}")
    if reply is None:
        reason = (
            f"{peer} has never answered: check the secret, that this server is one of its RADIUS "
            "clients, and that it accepts Status-Server if no user is set"
        )
        return found(Result.MISCONFIGURED, reason)
    if len(reply) < 20 or reply[1] != request[1]:
        return found(Result.BAD_ANSWER, f"{peer} does not answer in RADIUS")
    reply = reply[: int.from_bytes(reply[2:4])]
    signature = _md5(reply[:4] + request[4:20] + reply[20:] + secret)
    if not hmac.compare_digest(signature, reply[4:20]):
        return found(Result.DENIED, f"{peer} signs its answers with another secret")
    _answered.add(question)
    if not settings.get("user"):
        return found(Result.OK, "the server answers")
    if reply[0] == _REJECT:
        return found(Result.DENIED, "the login was rejected")
    return found(Result.OK, "the password was accepted")


async def _exchange(settings: Settings, request: bytes, limit_s: float) -> bytes | None:
    """Resend the same RADIUS packet until it is answered; return the answer, or None at timeout.

    The server counts identical packets as a single attempt.
    """
    loop = asyncio.get_running_loop()
    places = await loop.getaddrinfo(settings["address"], settings["port"], type=socket.SOCK_DGRAM)
    family, kind, _, _, address = places[0]
    with socket.socket(family, kind | socket.SOCK_NONBLOCK) as channel:
        channel.connect(address)
        for _ in range(SENDS):
            channel.send(request)
            with suppress(TimeoutError):
                async with asyncio.timeout(limit_s / SENDS):
                    return await loop.sock_recv(channel, 4096)
    return None


def _request(settings: Settings, secret: bytes) -> bytes:
    nonce = os.urandom(16)
    attributes = {_NAS_IDENTIFIER: b"clusterctl"}
    if settings.get("user"):
        # Not every server knows Status-Server, but each rejects an unknown user.
        user, password = (
            (_NOBODY if settings.get("anonymous") else settings[key]).encode()
            for key in ("user", "password")
        )
        if len(password) > PASSWORD_LIMIT or len(user) > USER_LIMIT:
            reason = (
                f"RADIUS allows at most {USER_LIMIT} bytes of user and {PASSWORD_LIMIT} of password"
            )
            raise Finding(Result.MISCONFIGURED, reason)
        attributes |= {_USER: user, _PASSWORD: _hidden(password, secret, nonce)}
    attributes[_MESSAGE_AUTHENTICATOR] = bytes(16)
    body = b"".join(bytes([kind, len(value) + 2]) + value for kind, value in attributes.items())
    code = _REQUEST if settings.get("user") else _STATUS
    packet = bytes([code, nonce[0]]) + (20 + len(body)).to_bytes(2) + nonce + body
    return packet[:-16] + hmac.digest(secret, packet, "md5")


def _hidden(password: bytes, secret: bytes, nonce: bytes) -> bytes:
    blocks = [nonce]
    for at in range(0, len(password), 16):
        plain, key = password[at : at + 16].ljust(16, b"\0"), _md5(secret + blocks[-1])
        blocks.append(bytes(a ^ b for a, b in zip(plain, key, strict=True)))
    return b"".join(blocks[1:])


def _md5(data: bytes) -> bytes:
    return hashlib.md5(data).digest()  # noqa: S324 - RADIUS is defined so
