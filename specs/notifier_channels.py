"""Defines the channels of a Notifier. `clusterctl.notices.channels` sends through them."""

import ipaddress
import re
from typing import Annotated, Literal, Self
from urllib.parse import urlsplit

from pydantic import AfterValidator, Field, model_validator

from specs.declaration import live_field
from specs.document import Model
from specs.program import Directory
from specs.scalars import Port, parse_address
from specs.secret_reference import SecretReference


def is_loopback(host: str) -> bool:
    """Return whether traffic to this host stays on the machine."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def check_url(text: str) -> str:
    """Validate a notification URL. The `ValueError` omits the URL, which may be a secret."""
    try:
        parts = urlsplit(text)
        is_url = parts.scheme in ("http", "https") and parts.port != 0 and bool(parts.hostname)
    except ValueError:
        is_url = False
    if not is_url or not text.isprintable() or " " in text:
        raise ValueError("expected a URL such as https://chat.example.org/hook")
    if parts.scheme == "http" and not is_loopback(parts.hostname or ""):
        raise ValueError("http is allowed only for 127.0.0.1: use https")
    return text


def _public_url(text: str) -> str:
    if "@" in urlsplit(check_url(text)).netloc:
        raise ValueError(
            "everybody who reads the specs would see the credentials in this URL: use urlFrom"
        )
    if (urlsplit(text).hostname or "").endswith(("hooks.slack.com", ".webhook.office.com")):
        raise ValueError("the URL of a chat webhook is a secret: use urlFrom, and set `format`")
    return text


def _host(text: str) -> str:
    if re.fullmatch(r"[\w-]{1,63}(\.[\w-]{1,63}){0,20}\.?", text, re.ASCII):
        return text
    try:
        return parse_address(text)
    except ValueError:
        raise ValueError(
            f"{text[:60]!r} is not a host name or address; leave the port out"
        ) from None


def _mailbox(text: str) -> str:
    if not re.fullmatch(r"[\w.+='-]{1,64}@[\w.-]{1,253}", text, re.ASCII):
        raise ValueError(f"{text[:60]!r} is not a mail address such as ops@example.org")
    return text


def _line(text: str) -> str:
    if not text or not text.isprintable():
        raise ValueError("expected one line of printable characters")
    return text


Host = Annotated[str, AfterValidator(_host)]
Mailbox = Annotated[str, AfterValidator(_mailbox)]
Line = Annotated[str, Field(max_length=255), AfterValidator(_line)]


class TlsClient(Model):
    """A channel that checks the certificate of its receiver."""

    ca_file: Directory | None = live_field(
        "File with the CA certificates for verifying the receiver.",
        default=None,
        example="/etc/ssl/company-ca.crt",
        default_text="the system's CAs",
    )


class MailChannel(TlsClient):
    """Sends notifications as mail through an SMTP server."""

    host: Host = live_field("The SMTP server.", example="mail.example.org")
    port: Port | None = live_field(
        "The port of the SMTP server.",
        default=None,
        example=25,
        default_text="587, 465 or 25, by `tls`",
    )
    tls: Literal["starttls", "implicit", "none"] = live_field(
        "How the connection is encrypted; none is for a relay on 127.0.0.1.", default="starttls"
    )
    sender: Mailbox = live_field(
        "The sender's mail address.", key="from", example="cluster@example.org"
    )
    to: tuple[Mailbox, ...] = live_field(
        "The recipients' mail addresses.", min_length=1, max_length=50, example=["ops@example.org"]
    )
    user: Line | None = live_field("Name to log in with.", default=None, example="cluster")
    password_from: SecretReference | None = live_field("Source of the password.", default=None)

    @model_validator(mode="after")
    def _complete(self) -> Self:
        if (self.user is None) != (self.password_from is None):
            raise ValueError("give both user and passwordFrom, or neither")
        if self.tls == "none" and not is_loopback(self.host):
            raise ValueError("tls: none is only for a relay on 127.0.0.1: write tls: starttls")
        if self.port == 465 and "tls" not in self.model_fields_set:
            raise ValueError("port 465 does not support STARTTLS: write tls: implicit")
        return self


class WebhookChannel(TlsClient):
    """Sends notifications as JSON to a URL."""

    format: Literal["json", "slack", "teams", "matrix"] = live_field(
        "Format of the request.", default="json"
    )
    url: Annotated[str, Field(max_length=2000), AfterValidator(_public_url)] | None = live_field(
        "The URL of the webhook. For the format matrix, this is the URL of the homeserver.",
        default=None,
        example="https://alerts.example.org/cluster",
    )
    url_from: SecretReference | None = live_field(
        "Source of a secret URL, such as a Slack or Teams webhook.", default=None
    )
    token_from: SecretReference | None = live_field("Source of a bearer token.", default=None)
    room: Line | None = live_field(
        "ID of the Matrix room, for the format matrix.", default=None, example="!abc:example.org"
    )

    @model_validator(mode="after")
    def _complete(self) -> Self:
        if (self.url is None) == (self.url_from is None):
            raise ValueError("give exactly one of url and urlFrom")
        if self.format in ("slack", "teams") and self.url is not None:
            raise ValueError(f"the URL of a {self.format} webhook is a secret: use urlFrom")
        if self.format == "matrix" and (self.room is None or self.token_from is None):
            raise ValueError("format matrix needs room and tokenFrom")
        if self.format != "matrix" and self.room is not None:
            raise ValueError("`room` applies only to format matrix")
        if self.room is not None and not self.room.startswith("!"):
            raise ValueError('room must be a Matrix room ID, such as "!abc:example.org"')
        return self


class SnmpChannel(Model):
    """Sends SNMP notifications (CLUSTERCTL-MIB), as v2c with a community or v3 with a user."""

    host: Host = live_field(
        "The host that receives the SNMP notifications.", example="nms.example.org"
    )
    port: Port = live_field("The UDP port of the SNMP receiver.", default=162)
    community_from: SecretReference | None = live_field(
        "Source of the community string for SNMP version 2c, which is not encrypted.", default=None
    )
    inform: bool = live_field(
        "Send informs, which the receiver confirms, instead of traps. SNMP version 3 always "
        "sends informs.",
        default=False,
    )
    user: Line | None = live_field(
        "The user name for SNMP version 3.", default=None, example="cluster"
    )
    password_from: SecretReference | None = live_field(
        "Source of the user's authentication passphrase (SHA-256).", default=None
    )
    privacy_from: SecretReference | None = live_field(
        "Source of the user's privacy passphrase (AES-128).", default=None, default_text="the same"
    )

    @model_validator(mode="after")
    def _one_version(self) -> Self:
        login = (self.user, self.password_from)
        if any((*login, self.privacy_from)) if self.community_from else not all(login):
            raise ValueError("give either communityFrom, or user and passwordFrom")
        return self


class SyslogChannel(TlsClient):
    """Sends syslog messages to the server's own log, or to a log host (RFC 5424)."""

    host: Host | None = live_field(
        "The log host.", default=None, example="logs.example.org", default_text="use `socket`"
    )
    transport: Literal["tls", "tcp", "udp"] = live_field(
        "Transport to the log host; tcp and udp are not encrypted.", default="tls"
    )
    port: Port | None = live_field(
        "The port of the log host.",
        default=None,
        example=514,
        default_text="6514 for tls, else 514",
    )
    cert_file: Directory | None = live_field(
        "File with a client certificate and its key, for a log host that asks for one.",
        default=None,
        example="/etc/clusterctl/secrets/syslog.pem",
    )
    socket: Directory = live_field(
        "The local syslog socket, which is used if `host` is not set.", default="/dev/log"
    )
    facility: Literal[
        "daemon", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"
    ] = live_field("The syslog facility.", default="daemon")

    @model_validator(mode="after")
    def _complete(self) -> Self:
        if self.host is None and (self.port or self.ca_file or self.transport != "tls"):
            raise ValueError("port, transport and caFile apply only to a log host: set `host`")
        if self.cert_file and (self.host is None or self.transport != "tls"):
            raise ValueError("certFile requires `host` and transport: tls")
        if self.port == 514 and "transport" not in self.model_fields_set:
            raise ValueError("port 514 rarely supports TLS: set transport: udp, tcp or tls")
        return self


class LampChannel(Model):
    """A network-attached signal tower, controlled by rsh. The defaults suit the PATLITE NH."""

    host: Host = live_field("The host name or address of the warning lamp.", example="10.77.3.50")
    port: Port = live_field("The TCP port of the warning lamp.", default=514)
    user: Line = live_field("The rsh login name for the warning lamp.", default="root")
    error: Line = live_field(
        "Command sent to the warning lamp for an error. The default turns on the red light and "
        "the buzzer.",
        default="alert 199991",
    )
    warning: Line = live_field(
        "Command sent to the warning lamp for a warning event. The default turns on the amber "
        "light.",
        default="alert 919999",
    )
    clear: Line = live_field(
        "Command that `clusterctl notify off` sends to the warning lamp.", default="clear"
    )
