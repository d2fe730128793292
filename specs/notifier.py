"""Defines the kind Notifier: which events are sent as notifications, and through which channel."""

import re
from typing import Annotated, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from specs.declaration import live_field
from specs.document import Document, Model
from specs.errors import nearest
from specs.notifier_channels import (
    LampChannel,
    MailChannel,
    SnmpChannel,
    SyslogChannel,
    WebhookChannel,
)
from specs.scalars import Duration, Name
from specs.script import QuietScript

CHANNELS = ("mail", "webhook", "snmp", "syslog", "script", "lamp", "identify")
Day = Literal["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
_TIME = r"(?:[01][0-9]|2[0-3]):[0-5][0-9]"


def _hours(text: str) -> str:
    if not re.fullmatch(rf"{_TIME}-(?:{_TIME}|24:00)", text) or text[:5] == text[6:]:
        raise ValueError(f"{text[:60]!r} is not a time of day such as 08:00-18:00 or 22:00-06:00")
    return text


def time_zone_problem(name: str) -> str:
    """Explain why this machine does not know a time zone; "" if it does."""
    import zoneinfo

    try:
        if name != "UTC":
            zoneinfo.ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return f"unknown time zone {name[:60]!r}{nearest(name, zoneinfo.available_timezones())}"
    return ""


class Route(Model):
    """Selects events. An event must meet every condition that is given."""

    severity: Literal["info", "warning", "error"] | None = live_field(
        "Select only events of at least this severity.",
        default=None,
        example="error",
        default_text="warning; info if `events` is set",
    )
    groups: tuple[Name, ...] = live_field(
        "Select only events about these groups, their resources and monitors.",
        default=(),
        example=["web"],
        default_text="any",
    )
    servers: tuple[Name, ...] = live_field(
        "Select only events about these servers.", default=(), example=["n1"], default_text="any"
    )
    events: tuple[str, ...] = live_field(
        "Select only events with these names; * stands for any text.",
        default=(),
        max_length=100,
        example=["fence_*"],
        default_text="any",
    )
    except_events: tuple[str, ...] = live_field(
        "Exclude events with these names.", default=(), max_length=100, example=["monitor_delayed"]
    )
    days: tuple[Day, ...] = live_field(
        "Select events only on these days. A time range that crosses midnight belongs to the day "
        "on which it begins.",
        default=(),
        example=["sat", "sun"],
        default_text="every day",
    )
    hours: Annotated[str, AfterValidator(_hours)] = live_field(
        "Select events only at this time of day.", default="00:00-24:00", example="18:00-08:00"
    )


class NotifierSpec(Model):
    """A notification channel (exactly one), and the events that are sent through it."""

    mail: MailChannel | None = live_field("Send mail.", default=None)
    webhook: WebhookChannel | None = live_field("Call a URL.", default=None)
    snmp: SnmpChannel | None = live_field("Send SNMP notifications.", default=None)
    syslog: SyslogChannel | None = live_field("Write to syslog.", default=None)
    script: QuietScript | None = live_field(
        "Run a script, which reads the notification as JSON on its standard input.", default=None
    )
    lamp: LampChannel | None = live_field("Switch on a networked warning lamp.", default=None)
    identify: bool = live_field(
        "Use the BMC to keep the chassis identification light on while a server is dead or "
        "unhealthy.",
        default=False,
    )
    routes: tuple[Route, ...] = live_field(
        "An event is sent if any route selects it.",
        default=(Route(),),
        min_length=1,
        max_length=50,
        example=[{"severity": "error"}],
        default_text="all warnings and errors",
    )
    time_zone: str = live_field(
        "Time zone of the routes' days and hours.", default="UTC", example="Asia/Tokyo"
    )
    resolved: bool = live_field("Also notify when a reported problem is resolved.", default=True)
    group_wait: Annotated[Duration, Field(le=3600)] = live_field(
        "Time to wait for further events, so that they are sent in one notification.", default=0.3
    )
    group_interval: Annotated[Duration, Field(ge=1, le=3600)] = live_field(
        "Minimum interval between notifications once five have been sent in quick succession.",
        default=30.0,
    )
    repeat_after: Annotated[Duration, Field(le=86400)] = live_field(
        "Time during which repeats of an event about the same object are suppressed, unless the "
        "problem was resolved in between.",
        default=900.0,
    )
    max_events: int = live_field(
        "Maximum number of events listed in one notification. The most severe ones are listed; "
        "the others are counted.",
        default=50,
        ge=1,
        le=1000,
    )
    timeout: Annotated[Duration, Field(ge=0.1, le=120)] = live_field(
        "Timeout for one delivery attempt.", default=10.0
    )

    @model_validator(mode="after")
    def _one_channel(self) -> Self:
        given = [name for name in CHANNELS if getattr(self, name)]
        if len(given) != 1:
            found = " and ".join(given) or "none"
            raise ValueError(f"give exactly one of {', '.join(CHANNELS)}; found {found}")
        if self.identify and self.routes != (Route(),):
            raise ValueError(
                "the channel `identify` reacts to server states instead of events, so it takes "
                "no routes"
            )
        return self

    @property
    def channel(self) -> str:
        """Return the name of the channel that this notifier uses."""
        return next(name for name in CHANNELS if getattr(self, name))


class Notifier(Document):
    """Sends notifications about events through one channel: mail, a webhook, SNMP, syslog, a
    script, or a light."""

    KIND: ClassVar[str] = "Notifier"

    kind: Literal["Notifier"] = live_field("Notifier.", default="Notifier")
    spec: NotifierSpec = live_field(
        "A notification channel (exactly one), and the events that are sent through it."
    )
