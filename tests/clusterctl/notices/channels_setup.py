"""Setup that `test_channels.py` shares with other tests."""

import asyncio
import email
import email.policy
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult

from tests.support.notices.given import until

MAIL = {"host": "127.0.0.1", "from": "cluster@example.org", "to": ["ops@example.org"]}


class Mailbox:
    def __init__(self) -> None:
        self.mails: list[Any] = []
        self.logins = 0

    def log_in(self, *given: Any) -> AuthResult:
        self.logins += 1
        return AuthResult(success=given[-1].password == b"right", handled=False)

    async def handle_RCPT(self, _s: Any, _n: Any, envelope: Any, to: str, _o: Any) -> str:  # noqa: N802
        envelope.rcpt_tos.append(to)
        return "550 unknown" if to.startswith("gone") else "250 OK"

    async def handle_DATA(self, _server: Any, _session: Any, envelope: Any) -> str:  # noqa: N802
        self.mails.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 queued"

    @asynccontextmanager
    async def open(self, implicit: Any = None, starttls: Any = None) -> AsyncIterator[int]:
        sessions = []

        def session() -> SMTP:
            sessions.append(
                SMTP(self, hostname="m", tls_context=starttls, authenticator=self.log_in)
            )
            return sessions[-1]

        loop = asyncio.get_running_loop()
        with closing(await loop.create_server(session, "127.0.0.1", 0, ssl=implicit)) as server:
            yield server.sockets[0].getsockname()[1]
            await until(lambda: all(one.transport is None for one in sessions))
