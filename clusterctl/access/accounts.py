"""Creates, changes and authenticates users and API tokens."""

import asyncio
import hmac
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from typing import Annotated, Literal

from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError
from pydantic import Field, StringConstraints, ValidationError

from clusterctl.access.audit import Auditor, Kind
from clusterctl.access.known import known_key
from clusterctl.access.roles import Caller, Method, NotFound, NotLoggedIn, Role
from clusterctl.access.vault import Kept, Vault, digest
from clusterctl.actions.operations import require
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.objects import Ref
from clusterctl.text.table import clean
from clusterctl.views.group import iso
from reconciler.ports.store import Delete, Denied, Put
from specs.document import Model
from specs.errors import nearest
from specs.scalars import Name

NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@+-]{0,127}")
MIN_PASSWORD_LENGTH, MAX_PASSWORD_LENGTH = 12, 500
MAX_ACCOUNTS = 1000
DAY_S = 86400
_PREFIX = "cctl_"

HASHER = PasswordHasher(time_cost=2, memory_cost=32 * 1024, parallelism=1)
_HASHING = ThreadPoolExecutor(1)
"""Allows one password hash at a time, so that many logins cannot exhaust the server's memory."""

AccountName = Annotated[str, Field(json_schema_extra={"pattern": f"^{NAME.pattern}$"})]
Password = Annotated[str, StringConstraints(max_length=MAX_PASSWORD_LENGTH)]
Groups = Annotated[tuple[Name, ...], Field(max_length=200)]
Login = Literal["password", "pam", "oidc", "certificate"]


class Account(Model, extra="ignore"):
    """A user account or an API token. With `groups`, the role applies only to those groups."""

    name: str
    role: Role
    groups: tuple[str, ...]
    login: Method
    created_by: str
    expires: str | None = None


class NewUser(Model):
    """A request to create a user. A password is accepted only with `login: password`."""

    name: AccountName
    role: Role = Role.VIEWER
    groups: Groups = ()
    login: Login = "password"
    password: Password | None = None


class UserChange(Model):
    """A change to a user. Omitted fields are kept. A new password ends the user's sessions."""

    role: Role | None = None
    groups: Groups | None = None
    password: Password | None = None


class NewToken(Model):
    """A request to create an API token, with its lifetime in seconds."""

    name: AccountName
    role: Role = Role.VIEWER
    groups: Groups = ()
    seconds: float = Field(default=90 * DAY_S, ge=1, le=3650 * DAY_S)


class StoredAccount(Kept):
    """An account as stored under access/users/<name> or access/tokens/<name>.

    Changing `nonce` invalidates the account's sessions.
    """

    account: Account
    secret_hash: str = ""
    subject: str = ""

    @property
    def caller(self) -> Caller:
        one = self.account
        name = f"token:{one.name}" if one.login is Method.TOKEN else one.name
        return Caller(name, one.role, one.groups, one.login)


class StoredPassword(Kept):
    """A user's password hash, stored where agents cannot read it.

    The hash counts only while `nonce` equals that of the account's record.
    """

    secret_hash: str


def invalid(error: ValidationError) -> Failure:
    """Convert a validation error to a `Failure` that names the first invalid field.

    The field's value is omitted, because it may be a password.
    """
    first = error.errors()[0]
    field, text = ".".join(map(str, first["loc"])), first["msg"].removeprefix("Value error, ")
    return Failure(clean(f"{field}: {text}" if field else text), ExitCode.USAGE)


async def find_user(vault: Vault, name: str, *, or_old: bool = False) -> StoredAccount | None:
    if not NAME.fullmatch(name):
        return None
    return await vault.get(vault.key("users", name), StoredAccount, or_old=or_old)


async def bind_subject(vault: Vault, user: StoredAccount, subject: str) -> None:
    """Bind an account to the provider's subject id at the first login, and reject other ids later.

    The user name is not enough, because a provider may give it to another person.
    """
    name = user.account.name

    def bound(old: StoredAccount | None) -> StoredAccount:
        if old is None or old.subject not in ("", subject):
            text = f"the account {name} belongs to another person or provider"
            raise NotLoggedIn(text, f"clusterctl user remove {name}")
        return old.model_copy(update={"subject": subject})

    if user.subject != subject:
        await vault.change(vault.key("users", name), StoredAccount, bound)


async def caller_of_token(vault: Vault, token: str, *, or_old: bool) -> Caller:
    name = token.removeprefix(_PREFIX).rpartition("_")[0]
    if NAME.fullmatch(name):
        found = await vault.get(vault.key("tokens", name), StoredAccount, or_old=or_old)
        if found is not None and hmac.compare_digest(found.secret_hash, digest(token)):
            return found.caller
    raise NotLoggedIn("the token is wrong, revoked or expired", "clusterctl token list")


async def hash_of(vault: Vault, name: str, user: StoredAccount | None) -> str:
    """Return the hash of a user's password; "" if there is none."""
    if user is not None and user.secret_hash:
        return user.secret_hash
    try:
        found = await vault.get(vault.connection.keys.password(name), StoredPassword, or_old=True)
    except Denied:
        if not await vault.is_protected():
            return ""
        text = "this server has no administrator's key to check passwords; log in on another server"
        raise NotLoggedIn(text) from None
    return found.secret_hash if found and user and found.nonce == user.nonce else ""


async def hide_passwords(vault: Vault) -> None:
    """Move all password hashes out of the account records, which agents can read.

    Existing sessions stay valid.
    """
    for key, user in (await vault.all(vault.key("users"), StoredAccount)).items():
        if user.secret_hash:

            def without(old: StoredAccount | None, user: StoredAccount = user) -> StoredAccount:
                if old != user:
                    text = f"user {user.account.name} was just modified"
                    raise Failure(text, ExitCode.CONFLICT, "try again")
                return user.model_copy(update={"secret_hash": ""})

            apart = _password(vault, user.account.name, user.nonce, user.secret_hash)
            await vault.change(key, StoredAccount, without, [apart])


def _password(vault: Vault, name: str, nonce: str, hashed: str) -> Put:
    record = StoredPassword(nonce=nonce, secret_hash=hashed)
    return Put(vault.connection.keys.password(name), record.to_bytes())


async def matches(hashed: str, password: str) -> bool:
    """Return whether the password matches the hash.

    The check takes equally long without a hash, so its timing does not reveal which users exist.
    """

    def check() -> bool:
        if not hashed:
            HASHER.hash(password)
            return False
        try:
            return HASHER.verify(hashed, password)
        except (VerificationError, InvalidHashError):
            return False

    return await asyncio.get_running_loop().run_in_executor(_HASHING, check)


def sessions_of(vault: Vault, name: str) -> str:
    """Return the store key prefix under which a user's sessions are kept."""
    return vault.key("sessions", digest(name)[:16])


class Accounts:
    """Manages users and tokens, and records each change in the audit log."""

    def __init__(self, auditor: Auditor) -> None:
        self._auditor, self._vault = auditor, auditor.vault

    async def all(self, area: str) -> list[Account]:
        """Return all accounts of one kind, "users" or "tokens", sorted by name."""
        found = await self._vault.all(self._vault.key(area), StoredAccount)
        return [found[key].account for key in sorted(found)]

    async def add_user(self, new: NewUser) -> Account:
        account = await self._account(new, Method(new.login))
        wants_hash = new.password is not None or account.login is Method.PASSWORD
        hashed = await _hashed(account, new.password or "") if wants_hash else ""
        record = self._vault.stamped(StoredAccount(account=account, secret_hash=hashed))
        along = []
        if hashed and await self._vault.is_protected():
            along.append(_password(self._vault, new.name, record.nonce, hashed))
            record = record.model_copy(update={"secret_hash": ""})
        await self._add("user", account, record, *along)
        return account

    async def create_token(self, new: NewToken) -> str:
        """Create an API token and return its secret. Only a digest of the secret is stored."""
        vault, token = self._vault, f"{_PREFIX}{new.name}_{secrets.token_hex(24)}"
        expires = iso(vault.connection.clock.wall() + new.seconds)
        account = await self._account(new, Method.TOKEN, expires)
        record = StoredAccount(account=account, secret_hash=digest(token))
        await vault.sweep(vault.key("tokens"))
        # A short lifetime must not depend on clocks; a long one must survive a restore from backup.
        if new.seconds <= DAY_S:
            key = vault.key("tokens", new.name)
            await self._add("token", account, await vault.leased(key, record, new.seconds))
        else:
            await self._add("token", account, vault.stamped(record, new.seconds))
        return token

    async def change_user(self, name: str, change: UserChange) -> Account:
        before = await self.get("user", name)
        rights = change.model_dump(exclude_none=True, exclude={"password"})
        account = before.model_copy(update=rights)
        await self._check_rights(account, known=before.groups)
        update: dict[str, object] = {"account": account}
        along: list[Put | Delete] = []
        detail = _rights(account)
        if not StoredAccount(account=account).caller.covers(before.role, before.groups):
            along.append(self._no_draft(account))
        if change.password is not None:
            hashed = await _hashed(account, change.password)
            nonce = secrets.token_hex(8)
            update |= {"secret_hash": hashed, "nonce": nonce}
            if await self._vault.is_protected():
                update["secret_hash"] = ""
                along.append(_password(self._vault, name, nonce, hashed))
            along.append(Delete(sessions_of(self._vault, name), prefix=True))
            detail += " password=new"

        def changed(old: StoredAccount | None) -> StoredAccount:
            if old is None or old.account != before:
                raise Failure(f"user {name} was just modified", ExitCode.CONFLICT, "try again")
            return old.model_copy(update=update)

        # Even viewers may change their own password, which must not evict other changes from the
        # audit.
        kind: Kind = "change" if self._auditor.caller.may(Role.ADMIN) else "login"
        along.append(await self._auditor.entry("change", f"user/{name}", detail, kind))
        await self._vault.change(self._vault.key("users", name), StoredAccount, changed, along)
        return account

    async def remove(self, kind: str, name: str) -> Account:
        """Remove an account of the kind "user" or "token", and return it.

        This also ends its sessions and event streams.
        """
        account = await self.get(kind, name)
        along: list[Put | Delete] = [await self._auditor.entry("remove", f"{kind}/{name}")]
        along.append(self._no_draft(account))
        if kind == "user":
            along.append(Delete(known_key(self._vault, name)))
            along.append(Delete(sessions_of(self._vault, name), prefix=True))
            along.append(Delete(self._vault.connection.keys.password(name)))
        key = self._vault.key(f"{kind}s", name)
        await self._vault.change(key, StoredAccount, lambda _: None, along)
        return account

    async def end_sessions(self, name: str) -> int:
        """End all sessions of a user, even one without an account, and return how many ended."""
        prefix = sessions_of(self._vault, name)
        count = len(await self._vault.all(prefix, Kept))
        entry = await self._auditor.entry("logout", f"user/{name}")
        await self._vault.write(Delete(prefix, prefix=True), entry)
        return count

    async def _account(
        self, new: NewUser | NewToken, login: Method, expires: str | None = None
    ) -> Account:
        if not NAME.fullmatch(new.name):
            text = (
                "a name may have up to 128 letters, digits and _.@+- and must begin with a "
                "letter or digit"
            )
            raise Failure(text, ExitCode.USAGE)
        account = Account(
            name=new.name,
            role=new.role,
            groups=new.groups,
            login=login,
            created_by=self._auditor.caller.name,
            expires=expires,
        )
        await self._check_rights(account)
        return account

    async def _check_rights(self, account: Account, known: tuple[str, ...] = ()) -> None:
        if account.role is Role.ADMIN and account.groups:
            text = "an admin cannot be limited to groups, because admins can run anything as root"
            raise Failure(text, ExitCode.USAGE)
        if added := set(account.groups) - set(known):
            objects = (await self._vault.connection.repository.read()).objects
            for group in sorted(group for group in added if f"Group/{group}" not in objects):
                await require(self._vault.connection, Ref("Group", group))

    async def _add(
        self, kind: str, account: Account, record: StoredAccount | Put, *along: Put
    ) -> None:
        look = f"clusterctl {kind} list"
        if len(await self.all(f"{kind}s")) >= MAX_ACCOUNTS:
            raise Failure(
                f"the limit of {MAX_ACCOUNTS} accounts is reached", ExitCode.REFUSED, look
            )

        def created(old: StoredAccount | None) -> StoredAccount | Put:
            if old is not None:
                raise Failure(f"{kind}/{account.name} exists already", ExitCode.CONFLICT, look)
            return record

        entry = await self._auditor.entry("add", f"{kind}/{account.name}", _rights(account))
        key = self._vault.key(f"{kind}s", account.name)
        await self._vault.change(
            key, StoredAccount, created, [entry, self._no_draft(account), *along]
        )

    def _no_draft(self, account: Account) -> Delete:
        """Return the store operation that deletes the user's draft.

        A draft contains spec texts and is keyed by user name, so a later account with that name and
        fewer permissions must not inherit it.
        """
        name = StoredAccount(account=account).caller.name
        return Delete(self._vault.key("drafts", digest(name)), prefix=True)

    async def get(self, kind: str, name: str) -> Account:
        known = {account.name: account for account in await self.all(f"{kind}s")}
        if name not in known:
            text = f"there is no {kind}/{name}{nearest(name, known)}"
            raise NotFound(text, f"clusterctl {kind} list")
        return known[name]


async def _hashed(account: Account, password: str) -> str:
    if account.login is not Method.PASSWORD:
        text = f"{account.name} logs in by {account.login}, so the cluster keeps no password"
        raise Failure(text, ExitCode.USAGE)
    if len(password) < MIN_PASSWORD_LENGTH:
        raise Failure(f"a password needs at least {MIN_PASSWORD_LENGTH} characters", ExitCode.USAGE)
    return await asyncio.get_running_loop().run_in_executor(_HASHING, HASHER.hash, password)


def _rights(account: Account) -> str:
    return f"role={account.role} groups={','.join(account.groups) or '*'}"
