"""Provides secrets to a probe, masks them in its result, and backs off after a refused login.

After a refused login, the probe runs with `anonymous` set. It then checks as much as it can without
logging in, so that a failure of the service is still noticed. All monitors that use the same
account share the backoff.
"""

import asyncio
import base64
import os
import stat
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache, partial

from reconciler.probe import turns
from reconciler.probe.answer import Answer, unknown
from reconciler.probe.result import Finding, Result, Settings, found, timed_out

SECRET_LIMIT = 8192
_SECRETS = ("password", "secret")
_ACCOUNT = ("client", "address", "port", "socket", "url", "source", "user")
_SERVER_WIDE_LOGINS = ("mysql", "sqlserver")
_MIN_PART = 6
_ALIVE = (Result.OK, Result.EXPIRING, Result.DENIED)
_UNPROVEN = (None, Result.DOWN, Result.STARTING, Result.STOPPING, Result.TLS, Result.DENIED)

Check = Callable[[Settings, float], Awaitable[Answer]]


@dataclass
class _Account:
    is_proven: bool = False
    first_try: asyncio.Event | None = None
    refusal: str = ""
    refused_at: float = float("-inf")
    refusals: int = 0

    def is_refused(self, retry_s: float) -> bool:
        """Return whether logins are still suspended after a refused login.

        The backoff doubles each time, because Oracle locks an account after ten failed logins, no
        matter how much time lies between them.
        """
        return time.monotonic() - self.refused_at < retry_s * 2.0 ** (self.refusals - 1)


@lru_cache(maxsize=4096)
def _account(*_identity: object) -> _Account:
    return _Account()


def guarded(check: Check) -> Check:
    """Wrap `check` as a probe that reads and masks secrets, and backs off after a refused login.

    Time spent waiting in the queue does not count towards the probe's timeout.

    The settings are `user`, `login_retry` (seconds), `password` and `secret`. Each of the last two
    is {"file": …} or {"text": …}. `login_file` is set for a command that reads its own credentials.
    `keeps_time` is set for a check that enforces its own timeout, because only that check can
    interpret a missing response.
    """
    return partial(_probe, check)


async def _probe(check: Check, settings: Settings, timeout_s: float) -> Answer:
    try:
        secrets = {key: _read(settings[key]) for key in _SECRETS if settings.get(key)}
    except Finding as finding:
        return finding.answer
    settings = {**settings, **{key: text for key, (text, _) in secrets.items()}}
    probe = partial(_answer, check, settings, timeout_s)
    if secrets or any(map(settings.get, ("user", "source", "login_file"))):
        version = _version(settings.get("login_file"))
        database = settings.get("client") not in _SERVER_WIDE_LOGINS and settings.get("database")
        account = _account(*map(settings.get, _ACCOUNT), database, *secrets.values(), version)
        wait_until = time.monotonic() + turns.WAIT_S
        probe = partial(_with_login, account, check, settings, timeout_s, wait_until)
    return await turns.in_turn(settings, probe)


async def _with_login(
    account: _Account, check: Check, settings: Settings, timeout_s: float, wait_until: float
) -> Answer:
    with suppress(TimeoutError):
        async with asyncio.timeout(min(timeout_s / 3, wait_until - time.monotonic())):
            while account.first_try is not None:
                await account.first_try.wait()
    is_refused = account.is_refused(settings["login_retry"])
    if is_refused or account.first_try is not None:
        answer = await _answer(check, {**settings, "anonymous": True}, timeout_s)
        # MySQL picks a random login method for an unknown user, which may be one that is missing.
        may_be_mysql = settings.get("client") in ("mysql", "odbc")
        is_side_effect = may_be_mysql and answer.get("result") == Result.MISCONFIGURED
        if answer.get("result") not in _ALIVE and not is_side_effect:
            return answer
        if is_refused:
            return found(Result.DENIED, account.refusal)
        return unknown("another monitor is currently logging in with the same account")
    trying = account.first_try = None if account.is_proven else asyncio.Event()
    try:
        answer = await _answer(check, settings, timeout_s)
    finally:
        if trying is not None:
            account.first_try = None
            trying.set()
    account.is_proven = answer.get("result") not in _UNPROVEN
    if answer["healthy"] and not account.is_refused(settings["login_retry"]):
        account.refusals = 0
    if answer.get("result") != Result.DENIED:
        return answer
    if not account.is_refused(settings["login_retry"]):
        account.refusals += 1
    account.refused_at = time.monotonic()
    account.refusal = (
        f"{str(answer['reason'])[:380]}; the login is tried again when its password file is "
        "touched, or after loginRetry, a delay that doubles after each refusal"
    )
    return found(Result.DENIED, account.refusal)


async def _answer(check: Check, settings: Settings, timeout_s: float) -> Answer:
    try:
        async with asyncio.timeout(None if settings.get("keeps_time") else timeout_s):
            answer = await check(settings, timeout_s)
    except Finding as finding:
        answer = finding.answer
    except TimeoutError:
        return timed_out(timeout_s)
    reason, output = str(answer["reason"]), str(answer["output"])
    for secret in filter(None, map(settings.get, _SECRETS)):
        basic = base64.b64encode(f"{settings.get('user')}:{secret}".encode()).decode()
        for form in (basic, secret):
            reason, output = _without(form, reason), _without(form, output)
    if not reason.isprintable():
        reason = "".join(letter if letter.isprintable() else " " for letter in reason)
    return {**answer, "reason": reason.strip(), "output": output}


def _without(secret: str, text: str) -> str:
    """Return `text` with `secret` masked, including a partial secret at its start or end."""
    text = text.replace(secret, "***")
    for size in range(min(len(secret), len(text)), _MIN_PART - 1, -1):
        if text.endswith(secret[:size]):
            text = text[:-size] + "***"
        if text.startswith(secret[-size:]):
            text = "***" + text[size:]
    return text


def _version(path: str | None) -> tuple[str | None, float]:
    with suppress(OSError):
        return path, os.path.getmtime(path) if path else 0.0
    return path, 0.0


def _read(source: Settings) -> tuple[str, int]:
    """Return a secret, and the time when its file was last changed."""
    path, text, changed_ns = source.get("file"), source.get("text", ""), 0
    if path:
        try:
            facts = os.stat(path)
            if not stat.S_ISREG(facts.st_mode):
                raise OSError(0, "it is not a regular file")
            with open(path, encoding="utf-8") as file:
                text, changed_ns = file.read(SECRET_LIMIT + 1).rstrip("\r\n"), facts.st_mtime_ns
        except (OSError, UnicodeDecodeError) as error:
            why = error.strerror if isinstance(error, OSError) else "it is not text"
            reason = f"cannot read the secret file {path}: {why}"
            raise Finding(Result.MISCONFIGURED, reason) from None
    if not 0 < len(text) <= SECRET_LIMIT or any(mark in text for mark in "\r\n\0"):
        place = path or "the environment"
        reason = f"the secret in {place} must be one line of 1 to {SECRET_LIMIT} characters"
        raise Finding(Result.MISCONFIGURED, reason)
    return text, changed_ns
