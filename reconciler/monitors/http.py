"""Checks that a web server answers a request as expected."""

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar, Literal, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from reconciler.monitors._network import ADDRESSES, Login, Places, expiry_field, secret_setting
from reconciler.monitors._results import REACTIONS, Line, Reaction
from reconciler.plugin import Site, type_field
from reconciler.probe.result import Result
from reconciler.secret_source import SecretSource
from specs.declaration import monitor_field
from specs.scalars import Duration

HeaderName = Annotated[str, Field(pattern=r"^[A-Za-z0-9_-]{1,100}$")]
_OWN_HEADERS = {
    "authorization": ": specs are not secret, so use token, or user and password",
    "host": ": use the field host",
    "connection": "",
    "content-length": "",
    "transfer-encoding": "",
}


def _url(text: str) -> str:
    try:
        parts = urlsplit(text)
        port = parts.port
    except ValueError as error:
        raise ValueError(f"{text[:80]!r} is not a URL: {error}") from None
    if parts.scheme not in ("http", "https") or not parts.hostname or port == 0:
        raise ValueError(f"{text[:80]!r} is not a URL such as http://10.77.2.100:8080/health")
    if parts.username is not None or parts.password is not None:
        raise ValueError("leave user and password out of the URL: specs are not secret")
    if not text.isascii() or not text.isprintable() or " " in text:
        raise ValueError("encode characters other than printable ASCII as %XX")
    return text


def _status(text: str) -> str:
    first, dash, last = text.partition("-")
    numbers = [first, last] if dash else [first]
    if not all(number.isdigit() and 100 <= int(number) <= 599 for number in numbers):
        raise ValueError(f"{text[:20]!r} is not a status such as 200 or a range such as 200-299")
    if dash and int(first) > int(last):
        raise ValueError(f"{text!r} is an empty range")
    return text


def _free_header(name: str) -> str:
    if name.lower() in _OWN_HEADERS:
        raise ValueError(f"the monitor sets the header {name} itself{_OWN_HEADERS[name.lower()]}")
    return name


class Http(Login):
    """Sends one HTTP/1.1 request over its own connection.

    Redirects count as answers, and are not followed. For this monitor type, a TLS problem (the
    result `tls`) counts as a failure.

    If the URL has a name instead of an address, a slow name server counts against the timeout. To
    check one of several HTTPS sites behind a floating address, write the address into `url` and the
    site's name into `host`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Monitor
    metadata: {name: web-answers}
    spec:
      type: http
      target: resource/web-server
      activeWith: group/web
      url: http://10.77.2.100:8080/
      interval: 10s
      timeout: 3s
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("httpw",)
    added_fields: ClassVar[frozenset[str]] = frozenset(
        {"on_result", "grace_period", "addresses", "need", "user", "password", "login_retry"}
        | {"expiry_warning", "headers", "body", "token", "expect_headers", "reject_body"}
    )

    type: Literal["http"] = type_field("http", aliases, impact="monitor")
    url: Annotated[str, Field(max_length=2000), AfterValidator(_url)] = monitor_field(
        "URL to request.", example="http://10.77.2.100:8080/health"
    )
    method: Literal["GET", "HEAD", "POST"] = monitor_field(
        "HTTP method of the request.", default="GET"
    )
    expect_status: Annotated[
        tuple[Annotated[str, AfterValidator(_status)], ...], Field(min_length=1, max_length=50)
    ] = monitor_field(
        "Status codes, or ranges of them, that count as healthy.",
        default=("200-399",),
        example=["200", "301-302"],
    )
    expect_body: Annotated[str, Field(min_length=1, max_length=1000)] | None = monitor_field(
        "Text that the first 256 KiB of the response must contain.",
        default=None,
        example="ok",
        default_text="anything",
    )
    host: Annotated[str, Field(pattern=r"^[A-Za-z0-9.:\[\]_-]{1,255}$")] | None = monitor_field(
        "Host name of the site, for virtual hosts or a URL with an IP address. It is sent in the "
        "Host header and as the TLS server name (SNI), and the certificate is verified against "
        "it.",
        default=None,
        example="shop.example.org",
        default_text="host and port of the URL",
    )
    verify_tls: bool = monitor_field(
        "Whether the server's certificate must be valid for `host` or, if that is not set, for "
        "the host in the URL.",
        default=True,
    )
    ca_file: Annotated[str, Field(min_length=1, pattern="^/")] | None = monitor_field(
        "PEM file with the trusted CA certificates, on each server.",
        default=None,
        example="/etc/ssl/our-ca.pem",
        default_text="the system's",
    )
    expiry_warning: Duration = expiry_field()
    addresses: Places | None = monitor_field(
        ADDRESSES, default=None, example=["group/web"], default_text="the host of the URL"
    )
    headers: dict[Annotated[HeaderName, AfterValidator(_free_header)], Line] = monitor_field(
        "Additional request headers.",
        default_factory=dict,
        max_length=16,
        example={"Accept": "application/json"},
    )
    body: Annotated[str, Field(max_length=8192)] | None = monitor_field(
        "Body of a POST request.", default=None, example="check=deep"
    )
    token: SecretSource | None = monitor_field(
        "Source of a bearer token on each server, used instead of `user` and `password`.",
        default=None,
        example={"file": "/etc/clusterctl/secrets/token"},
    )
    expect_headers: dict[HeaderName, Line] = monitor_field(
        "Required response headers, each with a text that it must contain.",
        default_factory=dict,
        max_length=16,
        example={"Content-Type": "json"},
    )
    reject_body: Annotated[str, Field(min_length=1, max_length=1000)] | None = monitor_field(
        "Text that the first 256 KiB of the response must not contain.",
        default=None,
        example="Fatal error",
    )

    @model_validator(mode="after")
    def _one_request(self) -> Self:
        if self.body is not None and self.method != "POST":
            raise ValueError("a body needs method: POST")
        if self.reject_body and self.method == "HEAD":
            raise ValueError("the answer to HEAD has no body for rejectBody to check")
        if self.token and self.user:
            raise ValueError("give either token, or user and password")
        return self

    def reactions(self) -> Mapping[str, Reaction]:
        return {**REACTIONS, Result.TLS: "recover"}

    def places(self) -> tuple[str, ...]:
        return self.addresses or (urlsplit(self.url).hostname or "",)

    def settings(self, site: Site) -> dict[str, Any]:
        return {
            **super().settings(site),
            "password": secret_setting(self.token or self.password),
            "url": self.url,
            "method": self.method,
            "headers": self.headers,
            "content": self.body,
            "status": [_range(text) for text in self.expect_status],
            "body": self.expect_body if self.method != "HEAD" else None,
            "reject_body": self.reject_body,
            "expect_headers": self.expect_headers,
            "host": self.host,
            "verify": self.verify_tls,
            "ca_file": self.ca_file,
            "expiry_warning": self.expiry_warning,
        }


def _range(text: str) -> list[int]:
    first, _, last = text.partition("-")
    return [int(first), int(last or first)]
