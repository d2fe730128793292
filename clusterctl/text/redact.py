"""Redacts secrets from data and text, and records where they were.

A secret is known by its name (`password: x`, `--token x`), by its form (a private key, a login in a
URL), or because a spec refers to its file. Once known, its value is removed everywhere.
"""

import json
import re
from collections import Counter
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

REMOVED = "[removed]"
SHORTEST = 5
"""Shorter secrets are redacted only next to their name; elsewhere they could be ordinary words."""
MAX_KNOWN = 1000
FILE_BYTES = 16 * 1024

_WORD = (
    # A variable such as SECRET_KEY_BASE, unless it names the place of the secret.
    r"(?:(?-i:(?:PASSWORD|SECRET|TOKEN)_[A-Z0-9_]{1,40}(?<!FILE)(?<!PATH)(?<!DIR))"
    r"|pass(?:word|wd|phrase)|(?<![a-z])pass|[_-]pwd?|secret|token|credentials?|community"
    r"|authorization|cookie|(?:api|access|secret|private|auth)[_-]?key|_key)"
)
_NAME = re.compile(rf"(?:{_WORD}|^pwd)\d*$", re.IGNORECASE)
_VALUE = r"""(?:\\?"([^"\n]+?)\\?"|'([^'\n]+)'|([^\s"']+))"""
_FORMS = {
    what: re.compile(pattern, re.IGNORECASE)
    for what, pattern in {
        "a private key": r"(-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----(?s:.*?)(?:KEY-----|\Z))",
        "a login in a URL": r"://[^\s/:@]{0,200}:([^\s/]{1,500})@",
        "a webhook": r"(?:hooks\.slack\.com/|webhook\.office\.com/|[?&]sig="
        r"|https://[^\s/]{1,253}/(?:api/web)?hooks/)([^\s\"']+)",
        "a login in a header": r"(?:\bBearer|Authorization\W{1,6}\w{1,20}) +([\w.~+/=-]{6,})",
        "a named secret": rf"""(?:{_WORD}|;pwd)\\?["']? {{0,9}}[=:] {{0,9}}"""
        rf"""(?!Bearer |Basic ){_VALUE}""",
        "a secret option": rf"(?:(?<![\w-])-[\w-]{{0,40}}{_WORD}|identified by) +{_VALUE}",
        "a password in SQL": r"\bpassword +'([^'\n]+)'",
        "a password in a file": rf"\b(?:requirepass|masterauth|auth_pass|bindpw) +{_VALUE}",
        "an Oracle login": r"\b(?:sqlplus|rman target) (?:-\w+ ){0,5}[\"']?\w+/([^\s@\"']+)",
        "a login option": r"(?: -u| --user)[ =][^\s:]{1,100}:([^\s\"']+)",
        "a password option": rf"\b(?:(?:mysql|mariadb)[^\n]{{0,200}}? (?-i:-p)"
        r"|(?-i:ipmitool.{0,200}? -P|redis-cli.{0,200}? -a|ldap.{0,200}? -w) "
        rf"|sshpass -p ?){_VALUE}",
    }.items()
}


class Redactor:
    """Removes secrets from data.

    Call `learn` on all data first, and then `clean` on each part. `removed` counts the removed
    secrets by (place, kind).
    """

    def __init__(self) -> None:
        self.removed = Counter[tuple[str, str]]()
        self._known: set[str] = set()

    def learn(self, data: Any, name: str = "") -> None:
        """Remember the secrets in this data, and those in the local files that it names."""
        if isinstance(data, dict):
            if set(data) == {"file"} and isinstance(data["file"], str):
                self._learn_file(Path(data["file"]))
            for key, value in data.items():
                self.learn(value, str(key))
        elif isinstance(data, list):
            for value, option in zip(data, _names_in(data, name), strict=True):
                self.learn(value, option)
            self.learn(" ".join(word for word in data if isinstance(word, str)))  # a command line
        elif isinstance(data, str) and _NAME.search(name):
            self._remember(data.removeprefix("Bearer ").removeprefix("Basic "))
        elif isinstance(data, str):
            for match in (match for form in _FORMS.values() for match in form.finditer(data)):
                self._remember(match[match.lastindex or 0])

    def _learn_file(self, path: Path) -> None:
        with suppress(OSError, ValueError):
            if path.is_absolute() and path.is_file() and 0 < path.stat().st_size <= FILE_BYTES:
                for line in path.read_text(encoding="utf-8-sig").splitlines():
                    self._remember(line)

    def _remember(self, value: str) -> None:
        value = value.strip().rstrip(",;")
        if len(value) >= SHORTEST and value != "false" and len(self._known) < MAX_KNOWN:
            self._known |= {value, json.dumps(value)[1:-1], quote(value, "", errors="replace")}

    @cached_property
    def _forms(self) -> dict[str, re.Pattern[str]]:
        values = "|".join(map(re.escape, sorted(self._known, key=len, reverse=True)))
        return ({"a known secret": re.compile(values)} if values else {}) | _FORMS

    def clean(self, data: Any, place: str, name: str = "") -> Any:
        """Return the data without its secrets."""
        if isinstance(data, dict):
            return {key: self.clean(one, f"{place} {key}", str(key)) for key, one in data.items()}
        if isinstance(data, list):
            names = _names_in(data, name)
            return [self.clean(one, place, option) for one, option in zip(data, names, strict=True)]
        if not isinstance(data, str) or not data:
            return data
        if _NAME.search(name):
            self.removed[place, "a named secret"] += 1
            return REMOVED
        for what, form in self._forms.items():
            data = form.sub(partial(self._replace, place, what), data)
        return data

    def _replace(self, place: str, what: str, match: re.Match[str]) -> str:
        start, end = match.span(match.lastindex or 0)
        if match.string[start:end] != REMOVED:
            self.removed[place, what] += 1
        return match.string[match.start() : start] + REMOVED + match.string[end : match.end()]


def _names_in(items: list[Any], name: str) -> list[str]:
    """Name each list entry after the option before it (as in argv), or else after the list."""
    before = ["", *items][: len(items)]
    return [
        one if isinstance(one, str) and re.fullmatch(r"-[\w-]+", one) else name for one in before
    ]
