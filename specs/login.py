"""The `login` of a Listener: authentication methods other than the cluster's own passwords."""

from enum import StrEnum
from typing import Annotated, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from specs.declaration import live_field
from specs.document import Model
from specs.program import Directory
from specs.scalars import Duration, Name
from specs.secret_reference import SecretReference


class Role(StrEnum):
    """A user's role. Each role has all permissions of the roles listed before it."""

    VIEWER = "viewer"
    OPERATOR = "operator"
    EDITOR = "editor"
    ADMIN = "admin"


def protected_url(url: str) -> str:
    """Return the URL unchanged. Raises `ValueError` if requests to it could be read in transit."""
    parts = urlsplit(url)
    is_local = parts.scheme == "http" and parts.hostname in ("127.0.0.1", "::1", "localhost")
    if not parts.hostname or parts.username or not (parts.scheme == "https" or is_local):
        raise ValueError("expected a URL that begins with https:// and contains no user name")
    return url


class PamSpec(Model):
    """Password authentication through the server's PAM."""

    service: Name = live_field("Name of the PAM service file in /etc/pam.d.", default="clusterctl")


class OidcSpec(Model):
    """An OpenID Connect provider. Register /login/oidc/back of each server with it."""

    issuer: Annotated[str, AfterValidator(protected_url)] = live_field(
        "The provider's issuer URL.", example="https://sso.example.com/realms/ops"
    )
    client_id: str = live_field("The client's id at the provider.", example="clusterctl")
    client_secret_from: SecretReference = live_field(
        "Source of the client secret.", example={"file": "/etc/clusterctl/secrets/oidc"}
    )
    scopes: tuple[str, ...] = live_field(
        "Scopes to request in addition to openid.", default=("email",)
    )
    name_claim: str = live_field(
        "Claim that names the user. Users must not be able to choose its value. An email address "
        "is accepted only if the provider has verified it.",
        default="email",
    )
    groups_claim: str = live_field(
        "Claim that lists the user's groups, which are compared with `memberOf`.", default="groups"
    )
    ca_file: Directory | None = live_field(
        "CA of the provider's certificate.",
        default=None,
        example="/etc/ssl/company.crt",
        default_text="the system's CAs",
    )


class RoleRule(Model):
    """Grants a role to all members of a Unix group (PAM) or an identity provider's group (OIDC)."""

    member_of: str = live_field(
        "The PAM or OIDC group whose members get the role.", example="ops", min_length=1
    )
    role: Role = live_field("The role that the members of the group get.", example="operator")
    groups: tuple[Name, ...] = live_field(
        "Resource groups of the cluster to which the role applies.",
        default=(),
        example=["web"],
        default_text="the whole cluster",
    )

    @model_validator(mode="after")
    def _admin_of_all(self) -> Self:
        if self.role is Role.ADMIN and self.groups:
            raise ValueError("role admin cannot be limited to groups: it can run anything as root")
        return self


class LoginSpec(Model):
    """How people log in to the API and the console."""

    session: Annotated[Duration, Field(ge=60, le=30 * 86400)] = live_field(
        "Lifetime of a login session.", default=8 * 3600.0
    )
    any_address: bool = live_field(
        "Allow a session to be used from addresses other than the one that logged in, for example "
        "behind several proxies.",
        default=False,
    )
    client_ca_file: Directory | None = live_field(
        "CA of client certificates, whose common name is the user. Use your own CA, because "
        "the members of the store trust every certificate that the cluster's CA has signed.",
        default=None,
        example="/etc/ssl/people.crt",
    )
    pam: PamSpec | None = live_field("Authenticate passwords through PAM.", default=None)
    oidc: OidcSpec | None = live_field(
        "Authenticate users through an OpenID Connect provider.", default=None
    )
    roles: tuple[RoleRule, ...] = live_field(
        "Roles of PAM and OIDC users who have no account. The first matching rule applies.",
        default=(),
    )
