"""SMTP (RFC 5321), IMAP (RFC 9051) and POP3 (RFC 1939). No mail is sent, read or changed."""

import base64
import hashlib
import re

from reconciler.probe.protocols.connection import Connection, conversation, logs_in
from reconciler.probe.result import Finding, Result, Settings

_SMTP_RESULTS = {"421": Result.BUSY, "452": Result.FULL}
_RESPONSE_CODES = {
    # IMAP, RFC 5530
    "UNAVAILABLE": Result.STARTING,
    "LIMIT": Result.BUSY,
    "INUSE": Result.LOCKED,
    "OVERQUOTA": Result.FULL,
    "SERVERBUG": Result.ERROR,
    "CORRUPTION": Result.ERROR,
    # POP3, RFC 2449 and 3206
    "IN-USE": Result.LOCKED,
    "LOGIN-DELAY": Result.BUSY,
    "SYS/TEMP": Result.STARTING,
    "SYS/PERM": Result.ERROR,
}
_LIMIT = re.compile(r"maximum number|too many|limit", re.IGNORECASE)
"""Servers give a limit on connections the same code as a subsystem that is down."""


@conversation
async def smtp(server: Connection, settings: Settings) -> str:
    """Check an SMTP server. Settings: hello."""
    await _smtp(server, "", "the connection")
    server.goodbye = b"QUIT\r\n"
    hello = f"EHLO {settings['hello']}"
    offers = await _smtp(server, hello, "EHLO")
    if settings.get("tls") == "starttls":
        await _smtp(server, "STARTTLS", "STARTTLS", Result.TLS)
        await server.start_tls()
        offers = await _smtp(server, hello, "EHLO")
    if logs_in(settings):
        for line in _smtp_login(offers, settings):
            await _smtp(server, line, "the login", Result.DENIED)
    # A server reports a full queue only here. A permanent refusal (5xx) is just its policy.
    await _smtp(server, "MAIL FROM:<>", "a mail", accepted="25")
    return "logged in" if logs_in(settings) else "the server answers"


def _smtp_login(offers: list[str], settings: Settings) -> list[str]:
    lines = (line[4:].upper().split() for line in offers)
    methods = next((words for words in lines if words[:1] == ["AUTH"]), [])
    user, password = settings["user"], settings["password"]
    if "PLAIN" in methods:
        return ["AUTH PLAIN", _base64(f"\0{user}\0{password}")]
    if "LOGIN" in methods:
        return ["AUTH LOGIN", _base64(user), _base64(password)]
    raise Finding(Result.DENIED, "the server offers neither AUTH PLAIN nor LOGIN; it may need tls")


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


async def _smtp(
    server: Connection, command: str, what: str, result: Result = Result.ERROR, accepted: str = "23"
) -> list[str]:
    """Send an SMTP command and return the lines of its reply. A refusal fails the probe."""
    if command:
        server.send_line(command)
    lines = [await server.line()]
    while lines[-1][3:4] == "-":
        lines.append(await server.line())
    last = lines[-1]
    if not re.match(r"[2-5][0-9]{2}( |$)", last):
        raise ValueError(repr(last))
    if last[0] in accepted:
        return lines
    if last[0] == "4" and result is Result.DENIED:
        result = Result.BUSY  # the password was not judged
    if result is Result.ERROR and last[5:8] == ".7.":  # RFC 3463: a policy, such as a rate limit
        result = Result.BUSY if last[0] == "4" else Result.DENIED
    if last.startswith("421 4.3."):  # RFC 3463: the mail system itself, not the client's rate
        result = Result.STOPPING if last.startswith("421 4.3.2") else Result.ERROR
    else:
        result = _SMTP_RESULTS.get(last[:3], result)
    raise Finding(result, f"{what} was refused: {last}")


@conversation
async def imap(server: Connection, settings: Settings) -> str:
    """Check an IMAP server. Settings: mailbox."""
    greeting = await server.line()
    if greeting.startswith("* BYE"):
        raise _refusal("the connection", greeting, Result.ERROR)
    if not greeting.startswith(("* OK", "* PREAUTH")):
        raise ValueError(repr(greeting))
    server.goodbye = b"a LOGOUT\r\n"
    if settings.get("tls") == "starttls":
        await _imap(server, Result.TLS, "STARTTLS")
        await server.start_tls()
    if not logs_in(settings):
        await _imap(server, Result.ERROR, "NOOP")
        return "the server answers"
    await _imap(server, Result.DENIED, "LOGIN", settings["user"], settings["password"])
    await _imap(server, Result.UNEXPECTED, "EXAMINE", settings["mailbox"])
    return f"logged in, and opened {settings['mailbox']}"


async def _imap(server: Connection, result: Result, command: str, *arguments: str) -> None:
    """Send an IMAP command. Its arguments are sent as literals, which can hold any text."""
    lines = [f"a {command}"]
    for argument in arguments:
        lines[-1] += f" {{{len(argument.encode())}}}"
        lines.append(argument)
    for line in lines:
        server.send_line(line)
        while not (reply := await server.line()).startswith(("a ", "+")):
            if reply.startswith("* BYE"):
                raise _refusal(command, reply, Result.ERROR)
        if not reply.startswith(("a OK", "+")):
            raise _refusal(command, reply[2:], result)


@conversation
async def pop3(server: Connection, settings: Settings) -> str:
    """Check a POP3 server. Settings: apop."""
    greeting = await _pop3(server, "", "the connection", Result.ERROR)
    server.goodbye = b"QUIT\r\n"
    if settings.get("tls") == "starttls":
        await _pop3(server, "STLS", "STLS", Result.TLS)
        await server.start_tls()
    if not logs_in(settings):
        return "the server answers"
    for line in _pop3_login(greeting, settings):
        await _pop3(server, line, "the login", Result.DENIED)
    await _pop3(server, "STAT", "STAT", Result.ERROR)
    return "logged in, and opened the mailbox"


def _pop3_login(greeting: str, settings: Settings) -> list[str]:
    user, password = settings["user"], settings["password"]
    if not settings["apop"]:
        return [f"USER {user}", f"PASS {password}"]
    if not (challenge := re.search(r"<[^<>]+>", greeting)):
        raise Finding(Result.DENIED, "the server does not offer APOP")
    digest = hashlib.md5((challenge[0] + password).encode())  # noqa: S324 - APOP is defined so
    return [f"APOP {user} {digest.hexdigest()}"]


async def _pop3(server: Connection, command: str, what: str, result: Result) -> str:
    if command:
        server.send_line(command)
    reply = await server.line()
    if reply.startswith("-ERR"):
        raise _refusal(what, reply, result)
    if not reply.startswith("+OK"):
        raise ValueError(repr(reply))
    return reply


def _refusal(what: str, reply: str, otherwise: Result) -> Finding:
    code = reply.partition("[")[2].partition("]")[0]
    result = _RESPONSE_CODES.get(code, otherwise)
    if result is Result.STARTING and _LIMIT.search(reply):
        result = Result.BUSY
    return Finding(result, f"{what} was refused: {reply}")
