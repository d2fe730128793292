"""Defines a notification (a few events sent together), and formats it as text or JSON."""

import hashlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from clusterctl.render.events import WHOLE_OUTPUT
from clusterctl.text.redact import Redactor
from clusterctl.text.table import clean
from clusterctl.views.events import instance_server
from clusterctl.views.group import iso
from reconciler.decide.records import EventRecord
from reconciler.events import CATALOGUE, Severity
from specs.instances import in_plain_names, plain_name

RANK = {Severity.INFO: 0, Severity.WARNING: 1, Severity.ERROR: 2}
LINE_LIMIT, TITLE_LIMIT = 400, 120
FAILOVER = "failover_completed"
_LEADING = ("message", "phase", "reason", "reasons", "detail", "error")
_NOT_SHOWN = (WHOLE_OUTPUT, "candidates", "epoch", "notified")


@dataclass(frozen=True, slots=True)
class Item:
    """An event in a notification. `subject` is what it is about, such as `group/web`.

    `count` is the number of similar events merged into this item. `resolves` means that the event
    resolves a problem that was reported earlier.
    """

    event: EventRecord
    severity: Severity
    subject: str
    count: int = 1
    resolves: bool = False

    def redacted(self) -> "Item":
        """Return the item with secrets redacted, because it may quote program output."""
        if self.subject.startswith("notifier/"):
            return self  # a `SendError` has no secret, but may name a file called "token"
        fields = Redactor().clean(self.event.fields, "")
        return replace(self, event=self.event.model_copy(update={"fields": fields}))

    @property
    def advice(self) -> str:
        entry = CATALOGUE.get(self.event.name)
        if entry is None or self.severity is Severity.INFO:
            return ""
        return entry.advice or f"Run `clusterctl why {self.subject}`."

    @property
    def line(self) -> str:
        """Return the event as one line of printable text."""
        if summary := self.event.fields.get("summary"):
            return _shorten("; ".join(map(str, summary)), LINE_LIMIT)
        fields = {
            key: "; ".join(map(str, value)) if isinstance(value, list) else str(value)
            for key, value in self.event.fields.items()
            if value not in (None, "", []) and key not in _NOT_SHOWN
            if self.subject not in (plain_name(f"{key}/{value}"), value)
        }
        said = [fields.pop(key) for key in _LEADING if key in fields]
        rest = [f"{key} {value}" for key, value in fields.items()]
        reporter = f"reported by {self.event.server}"
        rest.append(reporter if self.count == 1 else f"{self.count} times")
        server = instance_server(self.event)
        subject = f"{self.subject}, instance on {server}" if server else self.subject
        text = ": ".join((subject, self.event.name.replace("_", " "), *said))
        text = f"{text} ({', '.join(rest)})"
        return _shorten(in_plain_names(text, server) if server else text, LINE_LIMIT)


@dataclass(frozen=True, slots=True)
class Notice:
    """One notification: the events that a server sends together.

    `more` counts the events that did not fit. `alone` means that the store accepts no events, so
    the sender knows only its own events.
    """

    cluster: str
    sender: str
    items: tuple[Item, ...]
    more: int = 0
    alone: bool = False

    @property
    def id(self) -> str:
        """Return an id that does not depend on which server sends these events, or how often."""
        return hashlib.sha256("".join(i.event.id for i in self.items).encode()).hexdigest()[:32]

    @property
    def worst(self) -> Item:
        return max(self.items, key=lambda item: RANK[item.severity])

    @property
    def title(self) -> str:
        """Return the title of the notification.

        If there was a failover, the title names it, and does not count the events that led to it.
        """
        head, others = self.worst, len(self.items) + self.more - 1
        if failovers := [item for item in self.items if item.event.name == FAILOVER]:
            head = failovers[0]
            lost = {f"server/{item.event.fields.get('previous_owner')}" for item in failovers}
            told = lost | {item.subject for item in failovers}
            severe = (item for item in self.items if item.severity is Severity.ERROR)
            others = len(failovers) - 1 + sum(item.subject not in told for item in severe)
        title = f"[{self.cluster}] {_word(head)} {_shorten(head.line, TITLE_LIMIT)}"
        return f"{title} and {others} more" if others else title

    @property
    def remark(self) -> str:
        """Return a remark about the events that are not listed."""
        remarks = [f"{self.more} more: see `clusterctl events`."] if self.more else []
        if self.alone:
            remarks.append(
                f"{self.sender} cannot write to the store, and lists only its own events."
            )
        return " ".join(remarks)

    @property
    def text(self) -> str:
        lines, advised = [], {""}
        for item in sorted(self.items, key=lambda item: item.event.name != FAILOVER):
            lines.append(f"{iso(item.event.at_wall)} {_word(item)} {item.line}")
            if item.advice not in advised:
                advised.add(item.advice)
                lines.append(f"    To do: {item.advice}")
        return "\n".join((*lines, "", f"Sent by {self.sender}. {self.remark}".strip()))

    def lines(self) -> Iterator[tuple[Item, str]]:
        """Yield one line for each event, for channels that send each event separately."""
        for item in self.items:
            yield item, f"{item.line} {self.remark if item is self.items[-1] else ''}".strip()

    def to_json(self) -> dict[str, Any]:
        """Return the JSON document that webhooks and scripts receive."""
        return {
            "id": self.id,
            "cluster": self.cluster,
            "sender": self.sender,
            "severity": self.worst.severity.value,
            "title": self.title,
            "text": self.text,
            "more": self.more,
            "events": [
                {
                    "id": item.event.id,
                    "name": item.event.name,
                    "at": iso(item.event.at_wall),
                    "server": item.event.server,
                    "severity": item.severity.value,
                    "object": item.subject,
                    "count": item.count,
                    "resolved": item.resolves,
                    "advice": item.advice,
                    "fields": {k: v for k, v in item.event.fields.items() if k != WHOLE_OUTPUT},
                }
                for item in self.items
            ],
        }


def _word(item: Item) -> str:
    return "RESOLVED" if item.resolves else item.severity.name


def _shorten(text: str, limit: int) -> str:
    """Return the text as one printable line, cut to `limit` at a word boundary if possible."""
    line = " ".join(clean(text).split())
    if len(line) <= limit:
        return line
    words = line[: limit - 3].rpartition(" ")[0]
    return f"{words if len(words) > limit // 2 else line[: limit - 4]} ..."
