"""Logs in to an FTP server, and lists a directory or stores a file. Settings: directory, write."""

# ruff: noqa: S321 - FTP is what is checked

import ftplib
import io
import os
import socket
import ssl
from contextlib import closing, suppress

from reconciler.probe import tls
from reconciler.probe.answer import Answer
from reconciler.probe.clients.attempt import Attempt
from reconciler.probe.result import Finding, Result, found

LINE_LIMIT = 1000
_ANYWHERE = {"421": Result.BUSY, "530": Result.DENIED, "534": Result.DENIED}
_STORING = dict.fromkeys(("451", "452", "552"), Result.FULL)
_STORING |= dict.fromkeys(("550", "553"), Result.READ_ONLY)


class _Client(ftplib.FTP):
    """Extends `FTP_TLS` with implicit TLS, a separate server name, and TLS session reuse."""

    def __init__(self, attempt: Attempt) -> None:
        super().__init__(timeout=attempt.timeout_s + 0.5)
        self._attempt, self._lines = attempt, 0
        self.certificate: bytes | None = None
        self.refusals: dict[str, Result] = {}
        self._use(attempt.connect())

    def _use(self, channel: socket.socket) -> None:
        self.sock, self.af = channel, channel.family
        self.file = channel.makefile("r", encoding="utf-8", errors="replace")

    def _wrap(self, channel: socket.socket) -> ssl.SSLSocket:
        settings, session = self._attempt.settings, getattr(self.sock, "session", None)
        name = tls.server_name(settings)
        return tls.context(settings).wrap_socket(channel, server_hostname=name, session=session)

    def secure(self) -> None:
        if self.sock is not None:
            secured = self._wrap(self.sock)
            self.certificate = secured.getpeercert(True)
            self._use(secured)

    def getline(self) -> str:
        self._lines += 1
        if self._lines > LINE_LIMIT:
            raise ftplib.error_proto(f"the FTP server sent more than {LINE_LIMIT} lines")
        return super().getline()

    def transfercmd(self, cmd: str, rest: int | str | None = None) -> socket.socket:
        channel = super().transfercmd(cmd, rest)
        return self._wrap(channel) if self.certificate else channel


def check(attempt: Attempt) -> Answer:
    with closing(_Client(attempt)) as client:
        try:
            answer = found(Result.OK, _talk(client, attempt))
        except (ftplib.error_temp, ftplib.error_perm) as error:
            result = (_ANYWHERE | client.refusals).get(str(error)[:3], Result.ERROR)
            return found(result, f"while {attempt.stage}: {error}")
        except ssl.SSLError as error:
            raise tls.failure(attempt.settings, error) from None
        except (ftplib.Error, OSError, EOFError, ValueError) as error:
            return found(Result.BAD_ANSWER, f"while {attempt.stage}: no valid answer: {error!r}")
        with suppress(*ftplib.all_errors):
            client.quit()
    return tls.with_expiry(answer, client.certificate, attempt.settings)


def _talk(client: _Client, attempt: Attempt) -> str:
    settings = attempt.settings
    if settings.get("tls") == "implicit":
        client.secure()
    if (greeting := client.getresp()).startswith("120"):
        raise Finding(Result.STARTING, greeting)
    if not greeting.startswith("220"):
        raise ftplib.error_proto(greeting)
    if settings.get("tls") == "starttls":
        try:
            client.voidcmd("AUTH TLS")
        except ftplib.error_perm as error:
            raise Finding(Result.TLS, f"AUTH TLS was refused: {error}") from None
        client.secure()
    if not settings.get("user") or settings.get("anonymous"):
        return "the server answers"
    attempt.stage = "logging in"
    client.login(settings["user"], settings.get("password") or "")
    if client.certificate:
        client.voidcmd("PBSZ 0")
        client.voidcmd("PROT P")
    attempt.stage, client.refusals = f"listing {settings['directory']}", {"550": Result.UNEXPECTED}
    client.cwd(settings["directory"])
    client.retrbinary("LIST", len)
    if not settings["write"]:
        return f"logged in, and listed {settings['directory']}"
    attempt.stage, client.refusals = "storing a file", _STORING
    _store(client, f".clusterctl.{settings['row']}")
    return "logged in, stored a file and deleted it"


def _store(client: _Client, name: str) -> None:
    try:
        client.storbinary(f"STOR {name}", io.BytesIO(os.urandom(4096)))
    except ftplib.Error:
        with suppress(ftplib.Error):  # a part of it may be there
            client.delete(name)
        raise
    client.delete(name)
