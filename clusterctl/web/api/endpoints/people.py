"""The API endpoints for sessions, users, tokens and the audit log."""

from pydantic import Field

from clusterctl.access.accounts import (
    Account,
    Accounts,
    NewToken,
    NewUser,
    Password,
    UserChange,
)
from clusterctl.access.audit import AuditEntry, read_audit
from clusterctl.access.roles import Method, Role
from clusterctl.web.api.endpoint import Endpoint
from clusterctl.web.api.visit import Visit
from specs.document import Model


class Confirmation(Model):
    password: Password


class Credentials(Confirmation):
    name: str


class Me(Model):
    """The authenticated caller.

    With a session, every request except GET must send `csrf` in the header X-CSRF-Token.
    """

    name: str
    role: Role
    groups: tuple[str, ...]
    method: Method
    csrf: str


class AccountList(Model):
    items: list[Account]


class Token(Model):
    """A newly created API token. It cannot be retrieved again."""

    token: str


class Ended(Model):
    sessions: int


class AuditQuery(Model):
    who: str = ""
    limit: int = Field(default=1000, ge=1, le=100_000)


class Audit(Model):
    items: list[AuditEntry]


async def log_in(visit: Visit, body: Credentials) -> Me:
    """Begin a session, which is kept in a cookie."""
    await visit.log_in(await visit.check_password(body.name, body.password))
    return await get_me(visit)


async def get_me(visit: Visit) -> Me:
    """Show the authenticated caller's name and permissions."""
    me = visit.caller
    return Me(name=me.name, role=me.role, groups=me.groups, method=me.method, csrf=visit.csrf)


async def confirm(visit: Visit, body: Confirmation) -> Me:
    """Confirm the password.

    The session may then fence servers and delete objects for five minutes.
    """
    await visit.confirm(body.password)
    return await get_me(visit)


async def log_out(visit: Visit) -> Ended:
    """End the session, on all servers."""
    ended = Ended(sessions=int(bool(visit.cookie)))
    await visit.log_out()
    return ended


async def list_users(visit: Visit) -> AccountList:
    """List the users."""
    visit.require(Role.ADMIN)
    return AccountList(items=await Accounts(visit.auditor).all("users"))


async def add_user(visit: Visit, body: NewUser) -> Account:
    """Add a user."""
    return await (await visit.accounts()).add_user(body)


async def change_user(visit: Visit, name: str, body: UserChange) -> Account:
    """Change a user's role, groups or password."""
    return await (await visit.accounts()).change_user(name, body)


async def remove_user(visit: Visit, name: str) -> Account:
    """Remove a user."""
    return await (await visit.accounts()).remove("user", name)


async def end_sessions(visit: Visit, name: str) -> Ended:
    """End all sessions of a user."""
    return Ended(sessions=await (await visit.accounts()).end_sessions(name))


async def list_tokens(visit: Visit) -> AccountList:
    """List the tokens that are valid."""
    visit.require(Role.ADMIN)
    return AccountList(items=await Accounts(visit.auditor).all("tokens"))


async def create_token(visit: Visit, body: NewToken) -> Token:
    """Create a token for a program."""
    return Token(token=await (await visit.accounts()).create_token(body))


async def revoke_token(visit: Visit, name: str) -> Account:
    """Revoke a token."""
    return await (await visit.accounts()).remove("token", name)


async def list_audit(visit: Visit, query: AuditQuery) -> Audit:
    """List the entries of the audit log, newest first."""
    visit.require(Role.ADMIN)
    return Audit(items=(await read_audit(visit.site.vault, query.who))[: query.limit])


ENDPOINTS = (
    Endpoint("POST", "/login", log_in),
    Endpoint("GET", "/me", get_me),
    Endpoint("POST", "/confirm", confirm),
    Endpoint("POST", "/logout", log_out),
    Endpoint("GET", "/users", list_users),
    Endpoint("POST", "/users", add_user, 201),
    Endpoint("PATCH", "/users/{name}", change_user),
    Endpoint("DELETE", "/users/{name}", remove_user),
    Endpoint("DELETE", "/users/{name}/sessions", end_sessions),
    Endpoint("GET", "/tokens", list_tokens),
    Endpoint("POST", "/tokens", create_token, 201),
    Endpoint("DELETE", "/tokens/{name}", revoke_token),
    Endpoint("GET", "/audit", list_audit),
)
