"""Sends one query to a name server through dnspython.

Settings: name, record, expect, transport, authoritative.
"""

import socket
from contextlib import suppress

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.query
import dns.rcode
import dns.rdata

from reconciler.probe.answer import Answer
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.result import Result, Settings, found, no_connection, peer_of

SENDS = 3


def check(attempt: Attempt) -> Answer:
    settings = attempt.settings
    attempt.stage = f"asking {peer_of(settings)}"
    query = dns.message.make_query(settings["name"], settings["record"])
    try:
        reply = _over_udp(attempt, query) if settings["transport"] == "udp" else None
        if reply is None:
            channel = attempt.connect()
            channel.setblocking(False)
            reply = dns.query.tcp(query, "", attempt.timeout_s, sock=channel)
        records = reply.resolve_chaining().answer if reply.question else None  # type: ignore[attr-defined]
    except dns.exception.Timeout:
        return attempt.late()
    except (dns.exception.DNSException, EOFError, ConnectionResetError, BrokenPipeError) as error:
        return found(Result.BAD_ANSWER, f"no valid answer from {peer_of(settings)}: {error}")
    except OSError as error:
        raise no_connection(settings, error) from None
    return _judge(settings, reply, list(records or ()))


def _over_udp(attempt: Attempt, query: dns.message.Message) -> dns.message.Message | None:
    """Send the DNS query over UDP. Return the reply, or None if it is too long for UDP.

    A single lost packet does not count as a failure.
    """
    address, port = attempt.settings["address"], attempt.settings["port"]
    family, kind, _, _, place = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind | socket.SOCK_NONBLOCK) as channel:
        channel.connect(place)  # so that a closed port is reported at once
        for _ in range(SENDS):
            with suppress(dns.exception.Timeout):
                limit_s = attempt.timeout_s / SENDS
                reply = dns.query.udp(query, str(place[0]), limit_s, port, sock=channel)
                return None if reply.flags & dns.flags.TC else reply
    raise dns.exception.Timeout


def _judge(
    settings: Settings, reply: dns.message.Message, records: list[dns.rdata.Rdata]
) -> Answer:
    question, code = f"{settings['name']} {settings['record']}", reply.rcode()
    if code != dns.rcode.NOERROR:
        result = Result.UNEXPECTED if code == dns.rcode.NXDOMAIN else Result.ERROR
        return found(result, f"{question}: {dns.rcode.to_text(code)}")
    if settings["authoritative"] and not reply.flags & dns.flags.AA:
        return found(Result.UNEXPECTED, f"{question}: the answer is not authoritative")
    if not records:
        return found(Result.UNEXPECTED, f"{question}: there is no such record")
    said = f"{question} is {', '.join(sorted(map(str, records)))}"
    for text in settings["expect"]:
        wanted = dns.rdata.from_text("IN", settings["record"], text, dns.name.root, False)
        if wanted not in records:
            return found(Result.UNEXPECTED, f"{text} is missing: {said}")
    return found(Result.OK, said)
