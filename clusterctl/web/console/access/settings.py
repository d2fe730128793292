"""The settings pages: the caller's account and, for admins, users, tokens and the audit log."""

from collections.abc import Awaitable, Callable
from typing import Any

from pydantic import ValidationError
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from clusterctl.access.accounts import (
    MIN_PASSWORD_LENGTH,
    Accounts,
    NewToken,
    NewUser,
    UserChange,
)
from clusterctl.access.audit import read_audit
from clusterctl.access.roles import Forbidden, Method, Role
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.web.api.problems import failure_of
from clusterctl.web.api.visit import Visit, visit_of
from clusterctl.web.console.frame.render import render

AUDIT_PAGE = 100
_Submit = Callable[[Visit], Awaitable[Response | dict[str, Any]]]
_Show = Callable[[Visit], Awaitable[dict[str, Any]]]


def _page(path: str, name: str, show: _Show, submit: _Submit | None = None) -> Route:
    """Return the route of a settings page. An invalid form is shown again with its input."""

    async def answer(request: Request) -> Response:
        visit, status = visit_of(request), 200
        values: dict[str, Any] = {"problem": None, "shortest": MIN_PASSWORD_LENGTH}
        try:
            result = await submit(visit) if submit and request.method == "POST" else {}
            if isinstance(result, Response):
                return result
            values |= result
        except Forbidden:
            raise
        except (Failure, ValidationError) as error:
            values["problem"], status = failure_of(error)
        values |= await show(visit)
        groups = [ref.name for ref in (await visit.view()).cluster.refs("Group")]
        return render(request, f"access/{name}.html", status, groups=groups, **values)

    return Route(path, answer, methods=["GET", "POST"] if submit else ["GET"])


def _accounts(visit: Visit) -> Accounts:
    visit.require(Role.ADMIN)
    return Accounts(visit.auditor)


def _typed(visit: Visit, *names: str) -> dict[str, Any]:
    filled = {name: visit.text(name) for name in ("role", *names) if visit.text(name)}
    return {**filled, "groups": visit.form.getlist("groups")}


async def _show_own(visit: Visit) -> dict[str, Any]:
    return {"me": visit.caller}


async def _change_own(visit: Visit) -> Response:
    if visit.caller.method is not Method.PASSWORD:
        raise Forbidden("your password is not managed by the cluster, so it cannot be changed here")
    if visit.text("password") != visit.text("repeated"):
        raise Failure("the two new passwords differ", ExitCode.USAGE)
    await visit.confirm(visit.text("current_password"))
    visit.site.changes.take(visit.caller.name)
    change = UserChange(password=visit.text("password"))
    await Accounts(visit.auditor).change_user(visit.caller.name, change)
    return visit.set_cookie(RedirectResponse("/login", 303), "")


async def _show_users(visit: Visit) -> dict[str, Any]:
    return {"users": await _accounts(visit).all("users"), "asks": await visit.needs_password()}


async def _add_user(visit: Visit) -> Response:
    accounts = await visit.accounts()
    await accounts.add_user(NewUser(**_typed(visit, "name", "login", "password")))
    return RedirectResponse("/settings/users", 303)


async def _show_user(visit: Visit) -> dict[str, Any]:
    user = await _accounts(visit).get("user", visit.http.path_params["name"])
    return {"user": user, "asks": await visit.needs_password()}


async def _change_user(visit: Visit) -> Response:
    accounts, name = await visit.accounts(), visit.http.path_params["name"]
    if visit.text("do") == "remove":
        await accounts.remove("user", name)
    elif visit.text("do") == "logout":
        await accounts.end_sessions(name)
    else:
        await accounts.change_user(name, UserChange(**_typed(visit, "password")))
    return RedirectResponse("/settings/users", 303)


async def _show_tokens(visit: Visit) -> dict[str, Any]:
    return {"tokens": await _accounts(visit).all("tokens"), "asks": await visit.needs_password()}


async def _change_tokens(visit: Visit) -> Response | dict[str, Any]:
    accounts = await visit.accounts()
    if name := visit.text("revoke"):
        await accounts.remove("token", name)
        return RedirectResponse("/settings/tokens", 303)
    return {"created": await accounts.create_token(NewToken(**_typed(visit, "name", "seconds")))}


async def _show_audit(visit: Visit) -> dict[str, Any]:
    visit.require(Role.ADMIN)
    who, skip = (visit.http.query_params.get(name, "").strip() for name in ("who", "skip"))
    first = int(skip[:9]) if skip.isdecimal() else 0
    entries, end = await read_audit(visit.site.vault, who), first + AUDIT_PAGE
    return {"entries": entries[first:end], "who": who, "older": end if entries[end:] else 0}


ROUTES = [
    _page("/settings", "account", _show_own, _change_own),
    _page("/settings/users", "users", _show_users, _add_user),
    _page("/settings/users/{name}", "user", _show_user, _change_user),
    _page("/settings/tokens", "tokens", _show_tokens, _change_tokens),
    _page("/settings/audit", "audit", _show_audit),
]
