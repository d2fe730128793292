"""Base classes of network service monitors, with fields for addresses, TLS and login.

Each class adds its fields to the probe's `settings`, and a type inherits those that it needs.
"""

import asyncio
import ipaddress
import re
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.monitors._results import Line, ResultMonitor, misconfigured, severity
from reconciler.plugin import Site
from reconciler.ports.probes import Sample
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.declaration import monitor_field
from specs.program import Directory
from specs.resource import ResourceSpec
from specs.scalars import Duration, Port, parse_address, parse_name

_HOST_NAME = re.compile(r"([A-Za-z0-9_-]{1,63}\.)*[A-Za-z_][A-Za-z0-9_-]{0,62}\.?")


def _host(text: str) -> str:
    with suppress(ValueError):
        return parse_address(text)
    if len(text) > 253 or not _HOST_NAME.fullmatch(text):
        raise ValueError(f"{text[:60]!r} is neither an address nor a host name; omit any port")
    return text


def _place(text: str) -> str:
    kind, slash, name = text.partition("/")
    if not slash:
        return _host(text)
    if kind not in ("group", "resource"):
        raise ValueError(f"{text[:60]!r}: write an address, a name, group/NAME or resource/NAME")
    return f"{kind}/{parse_name(name)}"


Host = Annotated[str, AfterValidator(_host)]
Places = Annotated[
    tuple[Annotated[str, AfterValidator(_place)], ...], Field(min_length=1, max_length=16)
]
ADDRESSES = (
    "Where the service is probed, all in parallel: IP addresses, host names, or group/NAME and "
    "resource/NAME for their floating addresses."
)


def port_field(default: int) -> int:
    return monitor_field("Port of the service.", default=default)


def secret_setting(source: SecretSource | None) -> dict[str, str] | None:
    """Return a setting that tells the probe process where to read a secret, or None.

    The probe reads the file itself, because a read may hang and must not block the agent.
    """
    if source is None:
        return None
    return {"file": str(source.file)} if source.file else {"text": source.read()}


class NetworkMonitor(ResultMonitor):
    """Base class of monitors that run the same probe against each address of a service."""

    probe_name: ClassVar[str] = ""
    """The name of the probe, if it differs from the name of the type."""

    addresses: Places | None = monitor_field(
        ADDRESSES, default=None, example=["group/web"], default_text="127.0.0.1"
    )
    need: Literal["all", "any"] = monitor_field(
        "all: the worst result of all addresses counts; any: the best result counts, and the "
        "others only cause a warning.",
        default="all",
    )

    def settings(self, site: Site) -> dict[str, Any]:  # noqa: ARG002 - few need it
        """Return the settings of the probe. Raises `SecretUnavailable`."""
        return {}

    def places(self) -> tuple[str, ...]:
        return self.addresses or ("127.0.0.1",)

    def resources(self) -> tuple[tuple[str, str], ...]:
        return self._named("resource/")

    def groups(self) -> tuple[tuple[str, str], ...]:
        return self._named("group/")

    def _named(self, prefix: str) -> tuple[tuple[str, str], ...]:
        named = (place for place in self.places() if place.startswith(prefix))
        return tuple(("addresses", place.removeprefix(prefix)) for place in named)

    def blind_to(self, resource: ResourceSpec) -> str:
        return "" if resource.addresses() else "address"

    async def sample(self, site: Site) -> Sample:
        resolved = {place: _resolve(place, site) for place in self.places()}
        if empty := [place for place, found in resolved.items() if not found]:
            return misconfigured(f"{empty[0]} has no address")
        try:
            settings = self.settings(site)
        except SecretUnavailable as error:
            return misconfigured(str(error))
        addresses = dict.fromkeys(one for found in resolved.values() for one in found)
        probes = [
            # `row` gives each probe its own row to write, even if two addresses lead to the same
            # service.
            self.probe(
                site,
                self.probe_name or self.type,
                {**settings, "address": address, "row": f"{site.name}.{site.server}.{number}"},
            )
            for number, address in enumerate(addresses)
        ]
        if len(probes) == 1:
            return await probes[0]
        return self._combined(dict(zip(addresses, await asyncio.gather(*probes), strict=True)))

    def _combined(self, samples: dict[str, Sample]) -> Sample:
        named = (replace(one, reason=f"at {place}: {one.reason}") for place, one in samples.items())
        best, *_, worst = sorted(named, key=severity)
        if not severity(worst):
            return replace(worst, reason=f"all {len(samples)} addresses answer")
        if self.need == "all":
            return worst
        if best.healthy:
            return Sample(True, worst.reason, worst.output, warning=True, result=worst.result)
        return best


def _resolve(place: str, site: Site) -> list[str]:
    kind, slash, name = place.partition("/")
    if not slash:
        return [place]
    return [
        address
        for called, resource in site.resources.items()
        if name == (resource.spec.group if kind == "group" else called)
        for address in resource.spec.addresses()
    ]


def password_field() -> Any:
    return monitor_field(
        "Where each server finds the user's password.",
        default=None,
        example={"file": "/etc/clusterctl/secrets/monitor"},
    )


def login_retry_field() -> float:
    return monitor_field(
        "Pause after a refused login, so that the account is not locked. Each further refusal "
        "doubles it, and touching the password file ends it. During the pause, the probes run "
        "without logging in.",
        default=3600.0,
    )


class Login(NetworkMonitor):
    """Adds the fields for a user and a password."""

    needs_password: ClassVar[bool] = True

    user: Line | None = monitor_field(
        "User that logs in.", default=None, example="monitor", default_text="no login"
    )
    password: SecretSource | None = password_field()
    login_retry: Annotated[Duration, Field(ge=1)] = login_retry_field()

    @model_validator(mode="after")
    def _whole_login(self) -> Self:
        if self.password and not self.user:
            raise ValueError("the field password requires the field user")
        if self.user and not self.password and self.needs_password:
            raise ValueError("a user needs a password, such as password: {file: /path}")
        remote = [place for place in self.places() if not _is_local(place)]
        if self.password and remote and getattr(self, "tls", "none") is None:
            raise ValueError(
                f"the login would be sent to {remote[0]} without TLS: set tls, or allow it with "
                "tls: none"
            )
        return self

    def settings(self, site: Site) -> dict[str, Any]:
        login = {"user": self.user, "password": secret_setting(self.password)}
        return {**super().settings(site), **login, "login_retry": self.login_retry}


def _is_local(place: str) -> bool:
    with suppress(ValueError):
        return ipaddress.ip_address(place).is_loopback
    return place == "localhost" or "/" in place


def verify_field() -> bool:
    return monitor_field("Whether the server's certificate must be valid.", default=True)


def ca_field() -> Any:
    return monitor_field(
        "Certificates that are trusted, a PEM file on each server.",
        default=None,
        example="/etc/ssl/our-ca.pem",
        default_text="the system's CA certificates",
    )


def server_name_field() -> Any:
    return monitor_field(
        "Name that the certificate must be valid for.",
        default=None,
        example="service.example.org",
        default_text="the address",
    )


def expiry_field() -> float:
    return monitor_field(
        "Warn this long before the certificate expires, but only in the last quarter of its "
        "validity period. 0s never warns.",
        default=14 * 86400.0,
    )


class Certificate(NetworkMonitor):
    """Adds the fields that control how the server's TLS certificate is verified."""

    verify_tls: bool = verify_field()
    ca_file: Directory | None = ca_field()
    server_name: Host | None = server_name_field()
    expiry_warning: Duration = expiry_field()

    @model_validator(mode="after")
    def _with_tls(self) -> Self:
        if (self.ca_file or self.server_name) and getattr(self, "tls", None) is None:
            raise ValueError("caFile and serverName have no effect until tls is set")
        return self

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "verify": self.verify_tls,
            "ca_file": self.ca_file,
            "server_name": self.server_name,
            "expiry_warning": self.expiry_warning,
        }


class Tls(NetworkMonitor):
    """Adds the `tls` field for protocols without STARTTLS."""

    tls: Literal["none", "required"] | None = monitor_field(
        "Whether the connection uses TLS.", default=None, example="required", default_text="none"
    )

    def settings(self, site: Site) -> dict[str, Any]:
        return {**super().settings(site), "tls": self.tls}


class StartTlsMonitor(Certificate, Login):
    """A monitor of a protocol with a login that offers both STARTTLS and implicit TLS."""

    ports: ClassVar[tuple[int, int]]

    port: Port | None = monitor_field(
        "Port of the service.",
        default=None,
        example=1025,
        default_text="the protocol's standard port, depending on `tls`",
    )
    tls: Literal["none", "starttls", "implicit"] | None = monitor_field(
        "starttls: the connection must be upgraded to TLS before the login; implicit: it uses TLS "
        "from the start.",
        default=None,
        example="starttls",
        default_text="none",
    )

    def settings(self, site: Site) -> dict[str, Any]:
        port = self.port or self.ports[self.tls == "implicit"]
        return {**super().settings(site), "tls": self.tls, "port": port}
