"""Provides the context of a request: the caller, their permissions, and what they may see."""

import re
import secrets
from collections.abc import AsyncGenerator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from operator import is_not

from starlette.datastructures import FormData
from starlette.requests import HTTPConnection
from starlette.responses import Response

from clusterctl.access.accounts import Accounts, caller_of_token, find_user
from clusterctl.access.audit import Auditor
from clusterctl.access.consoles import consoles_of
from clusterctl.access.known import address_mark, browser_mark, remember
from clusterctl.access.limits import TooOften
from clusterctl.access.passes import make_pass
from clusterctl.access.roles import (
    ANY_GROUP,
    NOBODY,
    Caller,
    Method,
    NotLoggedIn,
    PasswordNeeded,
    Role,
)
from clusterctl.access.sessions import Session, csrf_of, ticket_of
from clusterctl.client.connection import Connection
from clusterctl.web.api import session_key
from clusterctl.web.api.live import View
from clusterctl.web.api.site import Site
from reconciler.ports.store import StoreError
from specs.listener import ListenerSpec
from specs.loading.load import TypeCatalogue

KEEP_ALIVE_S = 5.0
RECHECK_S = 10.0
KNOWN_S = 365 * 86400


@dataclass
class Visit:
    """The context of one request.

    `cookie` is the whole session secret, or empty if the caller has no session. A browser holds
    that secret in two halves, and `key` is the second half. `in_address` is the session key or URL
    token from the query string.
    """

    site: Site
    listener: ListenerSpec
    listener_name: str
    http: HTTPConnection
    caller: Caller = NOBODY
    cookie: str = ""
    form: FormData = field(default_factory=FormData)
    key: str = ""
    in_address: str = ""

    @property
    def connection(self) -> Connection:
        return self.site.connection

    @property
    def types(self) -> TypeCatalogue:
        return self.site.types

    @property
    def client(self) -> str:
        return self.http.client.host if self.http.client else "local"

    @property
    def origin(self) -> str:
        return f"{self.http.scope['scheme']}://{self.http.headers.get('host', '')}"

    @property
    def csrf(self) -> str:
        return self.cookie and csrf_of(self.cookie)

    @property
    def ticket(self) -> str:
        return self.cookie and ticket_of(self.cookie)

    @property
    def lacks_key(self) -> bool:
        return not self.key and session_key.is_half(self.http.cookies.get(self.cookie_name(), ""))

    def new_pass(self) -> str:
        half, key = session_key.split(self.cookie)
        return key and make_pass(half, key, self.connection.clock.wall())

    @property
    def auditor(self) -> Auditor:
        return Auditor(self.site.vault, self.caller, self.client, self.site.server)

    def text(self, name: str) -> str:
        """Return a field of the form; "" if it is missing."""
        return str(self.form.get(name, ""))

    def may(self, role: Role, group: str | None = None) -> bool:
        return self.caller.may(role, group)

    def require(self, role: Role, group: str | None = None) -> None:
        self.caller.require(role, group)

    async def audit(self, action: str, target: str = "", detail: str = "") -> None:
        await self.auditor.note(action, target, detail)

    async def note_refusal(self, reason: str, name: str = "") -> None:
        """Record this refused request in the audit log, unless its client was refused too often."""
        with suppress(TooOften):
            self.site.refusals.take(f"{self.caller.name} {self.client}")
            caller, scope = replace(self.caller, name=name or self.caller.name), self.http.scope
            auditor = replace(self.auditor, caller=caller)
            await auditor.note(scope["method"], scope["path"], reason, "refusal")

    async def view(self) -> View:
        self.require(Role.VIEWER, ANY_GROUP)
        return (await self.site.live.view()).seen_by(self.caller)

    async def views(self) -> AsyncGenerator[View, None]:
        """Yield the cluster view now, after each change, and every few seconds.

        The iteration stops when the caller loses permission. Views are not queued: a slow reader
        gets the newest one.
        """
        self.require(Role.VIEWER, ANY_GROUP)
        clock, caller = self.connection.clock, self.caller
        checked_at = clock.now()
        with suppress(NotLoggedIn, StoreError):
            view = await self.site.live.view()
            while self.caller == caller:
                yield view.seen_by(caller)
                view = await self.site.live.until(partial(is_not, view), KEEP_ALIVE_S)
                if clock.now() - checked_at >= RECHECK_S:
                    checked_at = clock.now()
                    await self.recognise(or_old=True)

    def other_consoles(self, view: View) -> dict[str, str]:
        """Return the URL of this Listener on each other server, even if it is down."""
        found = consoles_of(view.cluster, self.listener_name, self.listener)
        return {server: url for server, url in found.items() if server != self.site.server}

    async def recognise(self, *, or_old: bool) -> None:
        """Authenticate the caller. Raises `NotLoggedIn`.

        `or_old` accepts records that were read without a quorum, and is for read-only requests.
        """
        site, peer = self.site, self.http.scope.get("state", {})
        scheme, _, token = self.http.headers.get("authorization", "").partition(" ")
        if scheme.lower() == "bearer":
            self.caller = await caller_of_token(site.vault, token.strip(), or_old=or_old)
            return
        if name := peer.get("socket_user"):
            self.caller = Caller(f"{name}@{site.server}", Role.ADMIN, (), Method.SOCKET)
            return
        user = await find_user(site.vault, peer.get("common_name", ""), or_old=or_old)
        if user is not None and user.account.login is Method.CERTIFICATE:
            self.caller = user.caller
        elif cookie := self.http.cookies.get(self.cookie_name()):
            if self.lacks_key and self.in_address:
                self.key = await site.sessions.key_of(cookie, self.in_address, or_old=or_old)
            cookie += self.key if session_key.is_half(cookie) else ""
            login = self.listener.login
            self.caller = await site.sessions.caller(cookie, self.client, login, or_old=or_old)
            self.cookie = cookie
        else:
            raise NotLoggedIn("log in, or send an API token", "clusterctl token create NAME")

    async def check_password(self, name: str, password: str) -> Session:
        # Failed guesses by strangers must not keep a logged-in user from fencing.
        passwords = self.site.confirmations if self.cookie else self.site.passwords
        try:
            return await passwords.check(
                name, password, self.client, self.listener.login, self._browser
            )
        except NotLoggedIn as error:
            # What is typed as an unknown name is often a password.
            is_known = await find_user(self.site.vault, name, or_old=True)
            await self.note_refusal(error.message, name if is_known else "")
            raise

    async def log_in(self, session: Session) -> None:
        """Begin a session. Afterwards, `set_cookie` must add the session cookie to the response."""
        sessions, login = self.site.sessions, self.listener.login
        self.caller = await sessions.rights(session, login)
        entry = await self.auditor.entry("login", kind="login")
        bound = session.model_copy(update={"address": "" if login.any_address else self.client})
        self.cookie = await sessions.begin(bound, login.session, entry)
        if self.has_password:
            await remember(self.site.vault, session.name, address_mark(self.client))

    async def remember_browser(self, response: Response) -> Response:
        """After a login, set a cookie that identifies this browser at later logins.

        Return the response with that cookie.
        """
        name, value = self.cookie_name("browser"), self._browser or secrets.token_hex(16)
        await remember(self.site.vault, self.caller.name, browser_mark(value))
        secure = self.http.scope["scheme"] == "https"
        response.set_cookie(name, value, KNOWN_S, secure=secure, httponly=True)
        return response

    @property
    def _browser(self) -> str:
        found = self.http.cookies.get(self.cookie_name("browser"), "")
        return found if re.fullmatch(r"[0-9a-f]{32}", found) else ""

    async def log_out(self) -> None:
        cookie, self.cookie = self.cookie, ""
        if cookie:
            await self.site.sessions.end(cookie, await self.auditor.entry("logout", kind="login"))

    def cookie_name(self, purpose: str = "session") -> str:
        """Return the name of the cookie for this purpose.

        The name must be distinct, because browsers share cookies among all ports of a host, such as
        several SSH tunnels.
        """
        prefix = "__Host-" if self.http.scope["scheme"] == "https" else ""
        return f"{prefix}{purpose}-{self.connection.settings.cluster}-{self.listener.port}"

    def set_cookie(self, response: Response, value: str, purpose: str = "session") -> Response:
        """Set a cookie, or delete it with "".

        It has no expiry date, because clocks may be wrong.
        """
        secure, age = self.http.scope["scheme"] == "https", None if value else 0
        response.set_cookie(self.cookie_name(purpose), value, age, secure=secure, httponly=True)
        return response

    @property
    def has_password(self) -> bool:
        return self.caller.method in (Method.PASSWORD, Method.PAM)

    async def needs_password(self) -> bool:
        """Return whether forms that fence, delete or change accounts need a password field."""
        return self.has_password and not await self.site.sessions.is_confirmed(self.cookie)

    async def confirm(self, password: str) -> None:
        """Check the caller's password again.

        A caller who logged in with a one-time link enters a new link instead of a password.
        """
        try:
            if self.has_password:
                await self.check_password(self.caller.name, password)
            elif self.caller.method in (Method.LINK, Method.OIDC):
                # Some providers never say when the user last logged in.
                link = await self.site.sessions.use_link(password.strip().rpartition("=")[2])
                if link.role is not self.caller.role:
                    raise PasswordNeeded("this login link was created for a different role")
            else:
                raise PasswordNeeded("this action requires a fresh login")
        except NotLoggedIn as error:
            text = "the password is wrong" if self.has_password else error.message
            raise PasswordNeeded(text) from None
        await self.site.sessions.confirm(self.cookie)

    async def require_password(self) -> None:
        """Raise `PasswordNeeded` unless the session's user has authenticated recently."""
        if password := self.text("current_password"):
            await self.confirm(password)
        elif self.cookie and not await self.site.sessions.is_confirmed(self.cookie):
            if self.has_password:
                raise PasswordNeeded("this action requires your password again")
            raise PasswordNeeded("this action requires a fresh login")

    async def accounts(self) -> Accounts:
        """Return the account manager. The caller must be an admin who authenticated recently."""
        self.require(Role.ADMIN)
        await self.require_password()
        self.site.changes.take(self.caller.name)
        return Accounts(self.auditor)


def visit_of(request: HTTPConnection) -> Visit:
    visit: Visit = request.scope["visit"]
    return visit
