"""Converts a handler's exception into an HTTP status and a JSON body."""

import traceback

from pydantic import ValidationError
from starlette.exceptions import HTTPException
from starlette.responses import JSONResponse

from clusterctl.access.accounts import invalid
from clusterctl.access.limits import TooOften
from clusterctl.access.roles import NotFound, NotLoggedIn, PasswordNeeded
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure, explained
from reconciler.ports.store import Denied
from specs.document import Model

_BY_CLASS = {
    NotLoggedIn: (401, "not-logged-in"),
    PasswordNeeded: (403, "password-needed"),
    NotFound: (404, "not-found"),
    TooOften: (429, "too-often"),
}
_BY_CODE = {
    ExitCode.USAGE: 400,
    ExitCode.NOT_PERMITTED: 403,
    ExitCode.INTERNAL: 500,
    ExitCode.UNREACHABLE: 503,
}


class Problem(Model):
    """The body of an error response.

    `code` is for programs, `error` is the message for people, and `next` suggests a command.
    """

    code: str
    error: str
    next: str


def failure_of(error: Exception) -> tuple[Failure, int]:
    """Convert an exception to a `Failure`, and return it with its HTTP status code."""
    if isinstance(error, HTTPException):
        is_missing, text = error.status_code == 404, error.detail
        return NotFound(text) if is_missing else Failure(text, ExitCode.USAGE), error.status_code
    if isinstance(error, Denied):
        text = "this server has no valid admin key, so it is read-only; use another server"
        return Failure(text, ExitCode.NOT_PERMITTED, "clusterctl console"), 403
    failure = invalid(error) if isinstance(error, ValidationError) else explained(error)
    if failure is None:
        traceback.print_exception(error)
        text = "clusterctl has a fault; the log of this server has the details"
        failure = Failure(text, ExitCode.INTERNAL, "clusterctl report")
    return failure, _status_and_code(failure)[0]


def _status_and_code(failure: Failure) -> tuple[int, str]:
    usual = _BY_CODE.get(failure.code, 409), failure.code.name.lower().replace("_", "-")
    return _BY_CLASS.get(type(failure), usual)


def problem_response(failure: Failure, status: int) -> JSONResponse:
    text = failure.message.encode(errors="replace").decode()
    problem = Problem(code=_status_and_code(failure)[1], error=text, next=failure.next_command)
    return JSONResponse(problem.to_json(), status)


def headers_for(error: Exception) -> dict[str, str]:
    if isinstance(error, TooOften):
        return {"Retry-After": str(error.wait_s)}
    if isinstance(error, NotLoggedIn):
        return {"WWW-Authenticate": "Bearer"}
    return dict(error.headers or {}) if isinstance(error, HTTPException) else {}
