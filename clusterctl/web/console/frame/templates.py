"""Sets up Jinja2. Every value is escaped, and a name that does not exist is an error."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from jinja2 import Environment, FileSystemLoader, StrictUndefined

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
}
"""The verb of each command, and the kind that a bare name has there."""
_COMMAND = re.compile(rf"clusterctl ({'|'.join(_OPERATIONS)}) (\w[\w./-]*)$")
_SAME_TONE: Mapping[str, str] = {
    **{str(state): word for state, word in TONE_OF_MIRROR.items()},
    "info": "inactive",
    "error": "failed",
}


def url(path: str, /, **query: object) -> str:
    """Return an address with those parameters that have a value."""
    given = urlencode({name: value for name, value in query.items() if value}, safe="/")
    return f"{path}?{given}" if given else path


def page_of(subject: str) -> str:
    """Return the address of an object such as `group/web`, or "" if it has no page."""
    kind, _, name = subject.partition("/")
    return f"/{kind}/{quote(name, safe='')}" if name and kind in _WITH_PAGE else ""


def operation_of(command: str) -> tuple[str, str] | None:
    """Return verb and target if a page can do what this next command does."""
    if (found := _COMMAND.search(command)) is None:
        return None
    verb, kind = _OPERATIONS[found[1]]
    return verb, found[2] if "/" in found[2] or not kind else f"{kind}/{found[2]}"


def _tone(state: str) -> str:
    return tone_of(_SAME_TONE.get(state, state)).name.lower()


def _utc(wall: float) -> str:
    return datetime.fromtimestamp(wall, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def _duration(seconds: float) -> str:
    if 0 < seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    return f"{round(seconds, 2):g} s" if seconds < 120 else f"{seconds / 60:.0f} min"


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
    made.tests.update(told=is_told)
    made.globals.update(static=static, url=url)
    made.globals["ui"] = made.get_template("frame/macros.html").module
    return made


def block(template: str, name: str, values: Mapping[str, Any]) -> str:
    """Render one block of a template. It does not see what the template sets or imports outside."""
    found = environment().get_template(template)
    return "".join(found.blocks[name](found.new_context(dict(values)))).strip()
