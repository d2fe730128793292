"""Sets up Jinja2. Every value is escaped, and an undefined variable is an error."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup

from clusterctl.language.jinja import install
from clusterctl.render.mirrors import TONE_OF_MIRROR
from clusterctl.render.progress import amount
from clusterctl.text.style import tone_of
from clusterctl.views.events import severity
from clusterctl.views.group import iso
from clusterctl.views.timeline import is_told, sentence_of
from clusterctl.web.console.frame.assets import static

_WITH_PAGE = frozenset({"group", "server", "resource", "monitor", "mirror", "operation"})
_OPERATIONS = {
    "start": ("start", "group"),
    "clear": ("clear", "group"),
    "resume": ("resume", ""),
    "undrain": ("undrain", "server"),
    "fence on": ("fence-on", "server"),
    "fence confirm": ("fence-confirm", "server"),
    **{
        f"mirror {verb}": (f"mirror-{verb}", "resource") for verb in ("discard", "rejoin", "resync")
    },
}
"""The verb of each command, and the kind that a bare name has there."""
_COMMAND = re.compile(
    rf"clusterctl ({'|'.join(_OPERATIONS)}) (\w[\w./-]*)(?: --server ([a-z0-9][\w.-]*))?$"
)
_INSPECTION = re.compile(r"clusterctl (describe|why|get|mirror status) (\w[\w./-]*)(?: --watch)?")
_SAME_TONE: Mapping[str, str] = {
    **{str(state): word for state, word in TONE_OF_MIRROR.items()},
    "info": "inactive",
    "error": "failed",
}


def url(path: str, /, **query: object) -> str:
    """Return a URL with a query string, omitting the parameters that have no value."""
    given = urlencode({name: value for name, value in query.items() if value}, safe="/")
    return f"{path}?{given}" if given else path


def page_of(subject: str) -> str:
    """Return the URL of an object such as `group/web`, or "" if it has no page."""
    kind, _, name = subject.partition("/")
    return f"/{kind}/{quote(name, safe='')}" if name and kind in _WITH_PAGE else ""


def operation_of(command: str) -> tuple[str, str, str] | None:
    """Return the verb, target and server of a suggested command; None if no page performs it."""
    if (found := _COMMAND.search(command)) is None:
        return None
    verb, kind = _OPERATIONS[found[1]]
    return verb, found[2] if "/" in found[2] or not kind else f"{kind}/{found[2]}", found[3] or ""


def subject_of(command: str) -> str:
    """Return the object whose page shows the same information as a suggested command, or ""."""
    if (found := _INSPECTION.fullmatch(command)) is None:
        return ""
    subject = f"mirror/{found[2]}" if found[1] == "mirror status" else found[2]
    return subject if page_of(subject) else ""


def _prose(text: str) -> Markup:
    """HTML-escape a text, and format the parts between backticks as code."""
    parts = enumerate(re.split(r"`([^`]+)`", text))
    return Markup().join(Markup("<code>%s</code>") % one if n % 2 else one for n, one in parts)


def _plain(value: object) -> str:
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)


def _tone(state: str) -> str:
    return tone_of(_SAME_TONE.get(state, state)).name.lower()


def _utc(wall: float) -> str:
    return datetime.fromtimestamp(wall, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def _duration(seconds: float) -> str:
    if 0 < seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    if seconds < 120:
        return f"{round(seconds, 1 if seconds < 10 else 0):g} s"
    if seconds < 3 * 3600:
        return f"{seconds / 60:.0f} min"
    return f"{seconds / 3600:.0f} h" if seconds < 2 * 86400 else f"{seconds / 86400:.0f} d"


@cache
def environment() -> Environment:
    made = Environment(
        loader=FileSystemLoader(Path(__file__).parents[1]),
        autoescape=True,
        undefined=StrictUndefined,
        auto_reload=False,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    install(made)
    made.filters.update(
        amount=amount, duration=_duration, iso=iso, page_of=page_of, tone=_tone, utc=_utc
    )
    made.filters.update(operation_of=operation_of, sentence=sentence_of, severity=severity)
    made.filters.update(plain=_plain, prose=_prose, subject_of=subject_of)
    made.tests.update(told=is_told)
    made.globals.update(static=static, url=url)
    made.globals["ui"] = made.get_template("frame/macros.html").module
    return made


def block(template: str, name: str, values: Mapping[str, Any]) -> str:
    """Render one block of a template.

    Variables and imports defined outside the block are not available in it.
    """
    found = environment().get_template(template)
    return "".join(found.blocks[name](found.new_context(dict(values)))).strip()
