"""Compares the PO files with the texts of the source, and writes them."""

import ast
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import polib

from clusterctl.language import ENGLISH, LANGUAGES
from clusterctl.language.sentences import FIELD
from tests.clusterctl.language.extract import Text

TAGS = [tag for tag in LANGUAGES if tag != ENGLISH]
Texts = Mapping[str, tuple[str, Text]]

_HEADER = "Machine-translated. No native speaker has reviewed it. See docs/guides/languages.md."
_BRACES = re.compile(r"\{[^{}]*\}|[{}]")
# Fields, code, options and commands.
_KEPT = re.compile(
    rf"{_BRACES.pattern}|`[^`]+`|(?<![\w-])--[a-z][a-z-]*|clusterctl(?= [a-z])", re.A
)


def read(path: Path) -> dict[str, str]:
    """Return the finished translations. Raises OSError for a file that is not PO."""
    entries = polib.pofile(path.read_text(encoding="utf-8")).translated_entries()
    return {entry.msgid: entry.msgstr for entry in entries}


def problems(texts: Texts, translations: Mapping[str, str]) -> Iterator[str]:
    for english, (file, _) in texts.items():
        if english not in translations:
            yield f"missing: {english!r} ({file})"
        elif lost := lost_parts(english, translations[english]):
            yield f"wrong: {english!r} and its translation differ in {', '.join(sorted(lost))}"
    yield from (f"stale: {english!r}" for english in translations if english not in texts)


def lost_parts(english: str, translation: str) -> set[str]:
    """Return what a translation must keep but lacks, and the fields that it has made up."""
    plain = FIELD.sub(r"{\1}", translation)
    made_up = set(_BRACES.findall(plain)) - set(_BRACES.findall(english))
    return made_up | {part for part in _KEPT.findall(english) if part not in plain}


def write(path: Path, texts: Texts, translations: Mapping[str, str]) -> None:
    """Write an entry for each text, sorted so that moving code changes nothing.

    A text without a translation gets an empty one, and a note on what its fields hold.
    """
    catalogue = polib.POFile(wrapwidth=0)
    catalogue.header = _HEADER
    catalogue.metadata = {
        "Project-Id-Version": "clusterctl",
        "Language": path.stem,
        "MIME-Version": "1.0",
        "Content-Type": "text/plain; charset=UTF-8",
        "Content-Transfer-Encoding": "8bit",
    }
    for english, (file, text) in sorted(texts.items()):
        entry = polib.POEntry(msgid=english, msgstr=translations.get(english, ""))
        if not entry.msgstr:
            fields = (f"{{{n}}} is {ast.unparse(field)}" for n, field in enumerate(text.fields))
            entry.comment = "\n".join([f"TRANSLATE, from {file}", *fields])
        catalogue.append(entry)
    catalogue.save(str(path))
