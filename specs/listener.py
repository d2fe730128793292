"""Defines the kind Listener: a port on which every server answers over HTTP."""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from specs.declaration import live_field
from specs.document import Document, Model
from specs.fleet import FleetCluster
from specs.login import LoginSpec
from specs.program import Directory
from specs.scalars import Name, Port
from specs.secret_reference import SecretReference

Origin = Annotated[str, Field(pattern=r"^https://[a-z0-9.-]+(:[0-9]{1,5})?$")]


class CertificateSpec(Model):
    """A certificate of your own, at the same path on every server."""

    file: Directory = live_field(
        "The certificate and its chain, as PEM.", example="/etc/ssl/cluster.crt"
    )
    key_file: Directory = live_field(
        "The private key of the certificate.", example="/etc/ssl/private/cluster.key"
    )


class ListenerSpec(Model):
    """Where the servers listen, and what they serve there."""

    network: Name | None = live_field(
        "Name of a Cluster network. Each server listens on its address in that network, with TLS.",
        default=None,
        example="private",
        default_text="127.0.0.1, without TLS",
    )
    port: Port = live_field("TCP port.", default=7480)
    serve: tuple[Literal["metrics", "groups", "events", "api", "console"], ...] = live_field(
        "The services that this port offers. metrics: GET /metrics for Prometheus; groups: GET "
        "/groups/NAME for load balancers; events: POST /events for external monitors, which needs "
        "`tokenFrom`; api: /api/v1 for programs; console: the pages for browsers, and the API.",
        default=("metrics", "groups"),
        min_length=1,
    )
    token_from: SecretReference | None = live_field(
        "Source of the bearer token that POST /events requires, at least 16 characters.",
        default=None,
        example={"file": "/etc/clusterctl/secrets/events"},
    )
    certificate: CertificateSpec | None = live_field(
        "Certificate that the servers present.",
        default=None,
        default_text="each server's own certificate, signed by the cluster's CA",
    )
    urls: dict[Name, Origin] = live_field(
        "URL under which browsers reach each server, if its certificate is issued for a host "
        "name. If any URL is given, logins and sessions are sent to these servers only.",
        default_factory=dict,
        example={"n1": "https://n1.example.com:7480"},
        default_text="each server's IP address",
    )
    login: LoginSpec = live_field(
        "How people log in to the API and the console.", default_factory=LoginSpec
    )
    fleet: tuple[FleetCluster, ...] = live_field(
        "Other clusters that the console shows.", default=(), max_length=100
    )

    @model_validator(mode="after")
    def _fleet_requires_console(self) -> Self:
        if self.fleet and "console" not in self.serve:
            raise ValueError("`fleet` is shown only in the console: add console to `serve`")
        if len({one.name for one in self.fleet}) < len(self.fleet):
            raise ValueError("`fleet` lists a cluster twice: put all its urls into one entry")
        return self

    def url_of(self, server: str, address: str) -> str:
        host = f"[{address}]" if ":" in address else address
        scheme = "https" if self.network or self.certificate else "http"
        return self.urls.get(server, f"{scheme}://{host}:{self.port}")

    @property
    def serves_api(self) -> bool:
        return "api" in self.serve or "console" in self.serve

    @model_validator(mode="after")
    def _login_requires_api(self) -> Self:
        if self.login != LoginSpec() and not self.serves_api:
            raise ValueError("`login` applies only to api and console: add one of them to `serve`")
        if self.login.client_ca_file and not (self.network or self.certificate):
            raise ValueError("client certificates need TLS: set `network` or `certificate`")
        return self

    @model_validator(mode="after")
    def _token_with_events(self) -> Self:
        if "events" in self.serve and self.token_from is None:
            raise ValueError("serving events needs tokenFrom, because an event can move a group")
        if "events" not in self.serve and self.token_from is not None:
            raise ValueError("tokenFrom applies only to events: serve events, or remove tokenFrom")
        return self


class Listener(Document):
    """A port on which every server answers browsers, programs, Prometheus and load balancers."""

    KIND: ClassVar[str] = "Listener"

    kind: Literal["Listener"] = live_field("Listener.", default="Listener")
    spec: ListenerSpec = live_field("Where the servers listen, and what they serve there.")
