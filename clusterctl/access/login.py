"""Checks a name and a password, against the account or through PAM, and slows down guessing."""

import asyncio
import json
import sys
from collections.abc import Collection
from contextlib import suppress
from weakref import WeakValueDictionary

from clusterctl.access.accounts import (
    MAX_PASSWORD_LENGTH,
    NAME,
    StoredAccount,
    find_user,
    hash_of,
    matches,
)
from clusterctl.access.known import address_mark, browser_mark, marks_of
from clusterctl.access.limits import RateLimit, TooOften, take_all
from clusterctl.access.roles import Method, NotLoggedIn
from clusterctl.access.sessions import Session, authority_of
from clusterctl.access.vault import Vault
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from specs.login import LoginSpec, PamSpec

PAM_S = 20.0
MAX_CONCURRENT = 8


class Passwords:
    """Checks passwords on one server.

    Failed guesses never lock users out of a browser or address that they have used before.
    """

    def __init__(self, vault: Vault) -> None:
        self._vault, clock = vault, vault.connection.clock
        self._by_both = RateLimit(clock, 5, 60.0)
        self._by_client = RateLimit(clock, 20, 10.0)
        self._by_user = RateLimit(clock, 30, 10.0)
        self._by_browser = RateLimit(clock, 5, 60.0)
        self._turns = asyncio.Semaphore(MAX_CONCURRENT)
        self._queues = WeakValueDictionary[str, asyncio.Lock]()

    async def check(
        self, name: str, password: str, client: str, login: LoginSpec, browser: str = ""
    ) -> Session:
        """Check the password, and return a new session. Raises `NotLoggedIn` or `TooOften`."""
        name = name if NAME.fullmatch(name) else ""
        limits = await self._count(name, client, browser)  # first, or guesses could come at once
        async with self._queues.setdefault(client, asyncio.Lock()), self._turns:
            session = await self._session(name, password, login)
        if session is None:
            raise NotLoggedIn("the name or the password is wrong")
        for limit, counted in limits.items():
            limit.give_back(counted)
        return session

    async def _count(self, name: str, client: str, browser: str) -> dict[RateLimit, str]:
        """Count one login attempt, and return the limits it was counted in. Raises `TooOften`."""
        of_address = {self._by_client: client, self._by_both: f"{name} {client}"}
        try:
            return take_all({**of_address, self._by_user: name})
        except TooOften:
            marks = await marks_of(self._vault, name)
            if browser and browser_mark(browser) in marks:
                return take_all({self._by_browser: f"{name} {browser}"})
            if address_mark(client) in marks:
                return take_all(of_address)
            raise

    async def _session(self, name: str, password: str, login: LoginSpec) -> Session | None:
        if not name or not 0 < len(password) <= MAX_PASSWORD_LENGTH or "\0" in password:
            return None
        user = await find_user(self._vault, name, or_old=True)
        if login.pam is not None and (user is None or user.account.login is Method.PAM):
            if user is None and not login.roles:  # or the port would test the password of root
                await matches("", password)
                return None
            groups = await _ask_pam(login.pam, name, password)
            session = session_for(name, Method.PAM, user, groups or (), login)
            return session if groups is not None and (user or session.member_of) else None
        is_right = await matches(await hash_of(self._vault, name, user), password)
        return session_for(name, Method.PASSWORD, user, (), login) if is_right else None


def session_for(
    name: str, method: Method, user: StoredAccount | None, groups: Collection[str], login: LoginSpec
) -> Session:
    """Return a new session for an authenticated user who is a member of `groups`."""
    known = tuple(rule.member_of for rule in login.roles if rule.member_of in groups)
    return Session(
        name=name,
        method=method,
        account=user.nonce if user else "",
        member_of=known,
        authority=authority_of(method, login),
    )


async def _ask_pam(pam: PamSpec, name: str, password: str) -> list[str] | None:
    """Authenticate through PAM, and return the user's Unix groups, or None if PAM refuses.

    PAM runs in a separate process, because its modules may hang or crash.
    """
    pipe, module = asyncio.subprocess.PIPE, "clusterctl.access.pam_check"
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-P", "-m", module, stdin=pipe, stdout=pipe
    )
    question = json.dumps([pam.service, name, password]).encode()
    try:
        async with asyncio.timeout(PAM_S):
            answer, _ = await process.communicate(question)
        groups: list[str] | None = json.loads(answer)
    except (TimeoutError, ValueError):
        text = f"PAM did not respond; see /etc/pam.d/{pam.service} on this server"
        raise Failure(text, ExitCode.UNREACHABLE) from None
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    return groups
