"""Defines callers, their permissions, and the errors for refused requests. Pure."""

from dataclasses import dataclass
from enum import StrEnum

from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from specs.login import Role as Role

ANY_GROUP = "*"
_RANKS = {role: rank for rank, role in enumerate(Role)}


class Method(StrEnum):
    """How a caller was authenticated."""

    PASSWORD = "password"  # noqa: S105
    PAM = "pam"
    OIDC = "oidc"
    CERTIFICATE = "certificate"
    TOKEN = "token"  # noqa: S105
    LINK = "link"
    SOCKET = "socket"
    COMMAND = "command"
    NONE = "none"


class Forbidden(Failure):
    """The caller's role does not permit the request."""

    def __init__(self, message: str, next_command: str = "") -> None:
        super().__init__(message, ExitCode.NOT_PERMITTED, next_command)


class NotLoggedIn(Forbidden):
    """The caller is not authenticated, or the session has ended."""


class PasswordNeeded(Forbidden):
    """The request is sensitive, so the caller must authenticate again first."""


class NotFound(Failure):
    """The object does not exist, or the caller may not know of it."""

    def __init__(self, message: str, next_command: str = "") -> None:
        super().__init__(message, ExitCode.USAGE, next_command)


@dataclass(frozen=True, slots=True)
class Caller:
    """An authenticated user or API client. With `groups`, the role applies only to those groups."""

    name: str
    role: Role
    groups: tuple[str, ...]
    method: Method

    def may(self, role: Role, group: str | None = None) -> bool:
        """Return whether the caller has the role for a group; None means the whole cluster."""
        in_scope = not self.groups or group in (ANY_GROUP, *self.groups)
        return self.method is not Method.NONE and in_scope and _RANKS[self.role] >= _RANKS[role]

    def covers(self, role: Role, groups: tuple[str, ...]) -> bool:
        """Return whether the caller has every permission that this role grants on these groups."""
        return all(self.may(role, group) for group in groups or (None,))

    def require(self, role: Role, group: str | None = None) -> None:
        if not self.may(role, ANY_GROUP):
            raise Forbidden(
                f"this request needs the role {role}, but {self.name} has the role {self.role}"
            )
        if not self.may(role, group):
            groups = ", ".join(self.groups)
            raise Forbidden(
                f"this request affects objects outside the groups of {self.name}: {groups}"
            )


NOBODY = Caller("", Role.VIEWER, (), Method.NONE)
