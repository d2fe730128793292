"""Compares the PO files with the texts of the source, and writes them."""

import ast
import difflib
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


def problems(texts: Texts, translations: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the kind of each problem (missing, wrong or stale) and its description."""
    for english, (file, _) in texts.items():
        if english not in translations:
            yield "missing", f"{english!r} ({file})"
        elif lost := lost_parts(english, translations[english]):
            yield "wrong", f"{english!r} and its translation differ in {', '.join(sorted(lost))}"
    yield from (("stale", repr(english)) for english in translations if english not in texts)


def update(path: Path, texts: Texts) -> None:
    """Rewrite a catalogue for `texts`. A reworded text keeps its translation as a fuzzy entry."""
    known = read(path)
    fuzzy = polib.pofile(path.read_text(encoding="utf-8")).fuzzy_entries()
    drafts = {one.msgid: (one.previous_msgid or one.msgid, one.msgstr) for one in fuzzy}
    earlier = drafts | {english: (english, other) for english, other in known.items()}
    stale = {_words(english): pair for english, pair in earlier.items() if english not in texts}
    for english in texts.keys() - earlier.keys():
        for near in difflib.get_close_matches(_words(english), stale, n=1, cutoff=0.5):
            drafts[english] = stale[near]
    write(path, texts, known, drafts)


def _words(text: str) -> tuple[str, ...]:
    return tuple(re.findall(r"\w+", text.lower()))


def lost_parts(english: str, translation: str) -> set[str]:
    """Return what a translation must keep but lacks, and the fields that it has made up."""
    plain = FIELD.sub(r"{\1}", translation)
    made_up = set(_BRACES.findall(plain)) - set(_BRACES.findall(english))
    return made_up | {part for part in _KEPT.findall(english) if part not in plain}


def write(
    path: Path, texts: Texts, translations: Mapping[str, str], drafts: Mapping[str, tuple[str, str]]
) -> None:
    """Write an entry for each text, sorted so that moving code changes nothing.

    A text without a translation gets a note on what its fields hold, and its entry in `drafts`, if
    any: the former English text and the translation of that.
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
            if english in drafts:
                entry.previous_msgid, entry.msgstr = drafts[english]
                entry.flags.append("fuzzy")
        catalogue.append(entry)
    catalogue.save(str(path))
