"""Creates, authenticates, transfers and ends browser sessions.

A cookie has the form `ID.SECRET`, and the store keeps only digests of secrets. A session that
begins while the store accepts no writes exists only in this process, and is read-only.
"""

import re
import secrets
from collections import deque
from contextlib import suppress

from clusterctl.access.accounts import find_user, sessions_of
from clusterctl.access.audit import log_unstored
from clusterctl.access.limits import RateLimit, TooOften
from clusterctl.access.passes import key_in_pass
from clusterctl.access.roles import Caller, Method, NotLoggedIn, Role
from clusterctl.access.vault import Kept, Vault, digest
from reconciler.ports.store import Delete, Denied, Put, StoreError
from specs.login import LoginSpec

LINK_S = 600.0
CONFIRMED_S = 300.0
UNSTORED_S = 3600.0
MAX_SESSIONS = 250
"""For each user; a further login ends the oldest."""
MAX_COOKIES = 16
_COOKIE = re.compile(r"[0-9a-f]{32}\.[0-9a-f]{64}")
_ENDED = "the session has ended; log in again"


class Session(Kept):
    """A browser session, stored under access/sessions/<id>.

    An unused one-time link has the same record, under access/links/<digest>.

    Permissions are looked up at each request, in the account whose nonce is `account`, or else from
    `member_of`. Only a session from a link has its own `role`. `cookies` maps the digest of each
    cookie to the digest of its ticket.

    The session is valid only for the `address` of its login, because browsers send a cookie to
    every port of its host. Sessions of older versions have no `address`.
    """

    name: str
    method: Method
    account: str = ""
    authority: str = ""
    address: str = ""
    member_of: tuple[str, ...] = ()
    role: Role = Role.VIEWER
    cookies: dict[str, str] = {}  # noqa: RUF012 - pydantic copies it

    def require_address(self, client: str) -> None:
        if self.address not in ("", client):
            raise NotLoggedIn("the session was started from another IP address; log in again")

    def with_cookie(self, cookie: str) -> "Session":
        pairs = [*self.cookies.items(), (digest(cookie), digest(ticket_of(cookie)))]
        return self.model_copy(update={"cookies": dict(pairs[-MAX_COOKIES:])})


def authority_of(method: Method, login: LoginSpec) -> str:
    """Return a digest of the PAM or OIDC settings of this login method; "" for other methods.

    A session is valid only on Listeners that have the same settings.
    """
    spec = {Method.PAM: login.pam, Method.OIDC: login.oidc}.get(method)
    return digest(spec.model_dump_json()) if spec else ""


def ticket_of(cookie: str) -> str:
    """Return the ticket that a page exchanges for a cookie on another server.

    The ticket itself is not valid as a cookie.
    """
    return f"{cookie.partition('.')[0]}.{digest('ticket', cookie)}"


def csrf_of(cookie: str) -> str:
    return digest("csrf", cookie)


class Sessions:
    """Manages the browser sessions of one cluster."""

    def __init__(self, vault: Vault) -> None:
        self._vault, self._clock = vault, vault.connection.clock
        self._unstored: dict[str, tuple[float, Session]] = {}
        self._late_writes = RateLimit(self._clock, 2, 30.0)
        self._ended = deque[str](maxlen=MAX_SESSIONS)

    async def begin(self, session: Session, for_s: float, entry: Put) -> str:
        """Store a new session with the audit log `entry`, and return the session's cookie."""
        vault, prefix = self._vault, sessions_of(self._vault, session.name)
        cookie = f"{prefix.rpartition('/')[2]}{secrets.token_hex(8)}.{secrets.token_hex(32)}"
        session = session.with_cookie(cookie)
        try:
            await vault.write(await vault.leased(self._key(cookie), session, for_s), entry)
        except StoreError:
            self._keep_here(self._key(cookie), session, min(for_s, UNSTORED_S))
            log_unstored(entry)
        else:
            await vault.trim(prefix, MAX_SESSIONS)
        return cookie

    async def caller(self, cookie: str, client: str, login: LoginSpec, *, or_old: bool) -> Caller:
        """Return the caller that this cookie belongs to. Raises `NotLoggedIn`."""
        key = self._key(cookie)
        session = self._here(key) if or_old else None
        session = session or await self._vault.get(key, Session, or_old=or_old)
        if session is None and self._here(key):
            await self._vault.write(Delete(key))  # raises the cause, if that is still there
            raise NotLoggedIn("this session could not be stored, so it is read-only; log in again")
        if session is None or not (digest(cookie) in session.cookies or self._here(digest(cookie))):
            raise NotLoggedIn(_ENDED)
        session.require_address(client)
        if digest(cookie) not in session.cookies and not self._vault.is_silent:
            # It was handed over without a quorum. The next server must know its ticket.
            with suppress(StoreError, TooOften):
                self._late_writes.take(key)
                await self._vault.change(key, Session, lambda old: old and old.with_cookie(cookie))
        return await self.rights(session, login, or_old=or_old)

    async def key_of(self, half: str, given: str, *, or_old: bool) -> str:
        """Return the session key encoded in the URL token `given`, or "".

        This does not authenticate the session; the method `caller` does that.
        """
        key = self._vault.key("sessions", half.partition(".")[0])
        session = self._here(key) or await self._vault.get(key, Session, or_old=or_old)
        known = (*(session.cookies if session else ()), *self._unstored)  # with hand-overs
        return key_in_pass(half, given, known, self._clock.wall())

    async def rights(self, session: Session, login: LoginSpec, *, or_old: bool = True) -> Caller:
        """Return the session's user with their current permissions.

        Raises `NotLoggedIn` if the user no longer has any.
        """
        if session.method is Method.LINK:
            return Caller(session.name, session.role, (), Method.LINK)
        if session.authority != authority_of(session.method, login):
            raise NotLoggedIn(_ENDED)
        user = await find_user(self._vault, session.name, or_old=or_old)
        if session.account != (user.nonce if user else ""):
            raise NotLoggedIn(_ENDED)
        if user is not None and user.account.login is session.method:
            return user.caller
        for rule in login.roles if user is None else ():
            if rule.member_of in session.member_of:
                return Caller(session.name, rule.role, rule.groups, session.method)
        raise NotLoggedIn(f"{session.name} has no role in this cluster", "clusterctl user list")

    async def hand_over(self, ticket: str, client: str) -> str:
        """Exchange a ticket for a cookie of the same session, for use on another server."""
        key, cookie = self._key(ticket), f"{ticket.partition('.')[0]}.{secrets.token_hex(32)}"

        def extended(old: Session | None) -> Session:
            if old is None or digest(ticket) not in old.cookies.values():
                raise NotLoggedIn(_ENDED)
            old.require_address(client)
            return old.with_cookie(cookie)

        try:
            await self._vault.change(key, Session, extended)
        except StoreError as error:
            self._vault.note_silence(not isinstance(error, Denied))
            session = extended(await self._vault.get(key, Session, or_old=True))
            self._keep_here(digest(cookie), session, UNSTORED_S)
        return cookie

    async def end(self, cookie: str, entry: Put) -> None:
        """End the session on all servers; without a quorum, at least on this one."""
        key = self._key(cookie)
        self._unstored.pop(digest(cookie), None)
        self._unstored.pop(key, None)
        try:
            await self._vault.change(key, Session, lambda _: None, [entry])
        except StoreError:
            self._ended.append(key)
            log_unstored(entry)

    async def confirm(self, cookie: str) -> None:
        """Record that the user of this cookie has just authenticated again."""
        key = self._vault.key("confirmed", digest(cookie))
        if not self._here(self._key(cookie)):
            await self._vault.write(await self._vault.leased(key, Kept(), CONFIRMED_S))

    async def is_confirmed(self, cookie: str) -> bool:
        return await self._vault.get(self._vault.key("confirmed", digest(cookie)), Kept) is not None

    async def new_link(self, name: str, role: Role, *, here: bool = False) -> str:
        """Create a one-time login link, and return its secret.

        With `here`, the link is kept in this process instead of the store, so no quorum is needed.
        """
        secret = secrets.token_urlsafe(24)
        key = self._vault.key("links", digest(secret))
        session = Session(name=name, method=Method.LINK, role=role)
        if here:
            self._keep_here(key, session, LINK_S)
        else:
            await self._vault.write(await self._vault.leased(key, session, LINK_S))
        return secret

    async def use_link(self, secret: str) -> Session:
        key = self._vault.key("links", digest(secret))
        session = self._here(key)
        self._unstored.pop(key, None)
        if session is None and await self._vault.get(key, Session):
            session = await self._vault.change(key, Session, lambda _: None)
        if session is None:
            raise NotLoggedIn("this login link is already used or expired", "clusterctl console")
        return session

    def _key(self, cookie: str) -> str:
        key = self._vault.key("sessions", cookie.partition(".")[0])
        if not _COOKIE.fullmatch(cookie) or key in self._ended:
            raise NotLoggedIn(_ENDED)
        return key

    def _keep_here(self, key: str, session: Session, for_s: float) -> None:
        self._unstored[key] = (self._clock.now() + for_s, session)
        if len(self._unstored) > MAX_SESSIONS:
            del self._unstored[next(iter(self._unstored))]

    def _here(self, key: str) -> Session | None:
        until, session = self._unstored.get(key, (0.0, None))
        return session if self._clock.now() < until else None
