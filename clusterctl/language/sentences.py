"""Translates finished English sentences by finding the templates that they were made from.

A template is an f-string of the source with numbered fields: `{0} is drained by {1}: {2}`. Its
translation says what each field holds:

    {0}        a name, a list of names, a number or a time; it stays
    {0:text}   another of our texts, which is translated too
    {0:raw}    anything, such as a user's reason or a program's output; it stays

Messages are often joined from several texts, so a line is also cut at its punctuation. Of all ways
to read a line, the one that explains the most characters wins. What nothing explains stays English,
and so does a line that is too long or has too many readings.
"""

import functools
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

LONGEST_LINE = 1000
MOST_STEPS = 10_000
FIELD = re.compile(r"\{(\d+)(?::(text|raw))?\}")

_CACHED_LINES = 2048
_DISTINCTIVE = 16  # a template with so many characters of its own does not match by chance
_WORD = re.compile(r"[A-Za-z]{2,}")
_QUOTED = r"""(?<!\w)(?:'[^']*'|"[^"]*"|`[^`]*`)(?!\w)"""
_ITEM = rf"(?>{_QUOTED}|\d[\d.]* (?:[KMGT]i?B|B|ms|s|min|h|UTC)\b|[^\s,]++(?<![;:]))"
_VALUE = re.compile(rf"(?:{_ITEM}(?:(?:, ?| → | -> | (?=\d)){_ITEM})*)?")
_BREAK = re.compile(
    rf"{_QUOTED}|(?P<gap>(?:[;:,](?= |$)|(?<!\S)[(\[]|[)\]](?![^ ;:,.)])|^ | $| (?=[ (\[])"
    r"|(?<=[.?]) | [·→] ) *)"
)
_FIELD_END = re.compile(r"^|(?=[ ,;:])|(?<= )|$")


class _Template(NamedTuple):
    literals: list[str]  # before, between and after the fields
    translation: str


class _Reading(NamedTuple):
    explained: int
    text: str


class _TooManySteps(Exception):
    pass


class Translator:
    """Translates into one language."""

    def __init__(self, translations: Mapping[str, str]) -> None:
        self._translations = translations
        self._cached = functools.lru_cache(_CACHED_LINES)(self._read)
        words = {text: _whole_words(text) for text in translations if "{0}" in text}
        counts = Counter(word for found in words.values() for word in found)
        self._by_rarest_word: dict[str, list[_Template]] = {}
        for text, found in words.items():
            template = _Template(FIELD.split(text)[::3], translations[text])
            rarest = min(found, key=counts.__getitem__, default="")
            self._by_rarest_word.setdefault(rarest, []).append(template)

    def translate(self, text: str) -> str:
        """Translate a word, a wrapped paragraph, or any number of lines."""
        paragraphs = (
            self._known(one) or "\n".join(map(self.line, one.split("\n")))
            for one in text.split("\n\n")
        )
        return "\n\n".join(paragraphs)

    def line(self, text: str) -> str:
        """Translate one line. A word that stands alone may be a name, and stays."""
        return self._cached(text) if " " in text and len(text) <= LONGEST_LINE else text

    def _known(self, text: str) -> str | None:
        return None if "{0}" in text else self._translations.get(text.replace("\n", " "))

    def _read(self, line: str) -> str:
        templates = [
            template
            for word in dict.fromkeys(["", *_WORD.findall(line)])
            for template in self._by_rarest_word.get(word, ())
            if all(literal in line for literal in template.literals)
        ]
        try:
            return _Parser(self._translations, templates).read(line).text
        except (_TooManySteps, RecursionError):
            return line


def _whole_words(template: str) -> list[str]:
    """Return the words that every sentence of this template has: those that touch no field."""
    return re.findall(r"(?<![A-Za-z}])[A-Za-z]{2,}(?![A-Za-z{])", template)


class _Parser:
    """Finds the best reading of one line, with the templates that may occur in it."""

    def __init__(self, translations: Mapping[str, str], templates: Sequence[_Template]) -> None:
        self._translations, self._templates = translations, templates
        self._seen: dict[str, _Reading] = {}
        self._steps = 0

    def read(self, text: str) -> _Reading:
        """Read the text as a whole, or as a first part, punctuation, and a rest."""
        if text not in self._seen:
            best = self._whole(text)
            for gap in _BREAK.finditer(text):
                if gap["gap"] and best.explained < len(text):
                    first, rest = self._whole(text[: gap.start()]), self.read(text[gap.end() :])
                    if (explained := first.explained + rest.explained) > best.explained:
                        best = _Reading(explained, first.text + gap[0] + rest.text)
            self._seen[text] = best
        return self._seen[text]

    def _whole(self, text: str) -> _Reading:
        self._step()
        if " " in text and "{0}" not in text and text in self._translations:
            return _Reading(len(text), self._translations[text])
        best = _Reading(0, text)
        for template in self._templates:
            first, *others = template.literals
            if text.startswith(first) and text.endswith(others[-1]):
                for values in self._cut(text[len(first) :], others):
                    found = self._fill(template, values)
                    if found and found.explained > best.explained:
                        best = found
        return best

    def _cut(self, text: str, literals: Sequence[str]) -> Iterator[tuple[str, ...]]:
        """Yield each way to cut the text into values, each of which its literal follows."""
        self._step()
        literal, *others = literals
        if not others:
            if text.endswith(literal):
                yield (text.removesuffix(literal),)
            return
        for found in re.finditer(re.escape(literal) or _FIELD_END, text):
            for rest in self._cut(text[found.end() :], others):
                yield (text[: found.start()], *rest)

    def _fill(self, template: _Template, values: Sequence[str]) -> _Reading | None:
        """Return the translation with these values, or None if one does not fit its field."""
        kinds = {int(number): kind for number, kind in FIELD.findall(template.translation)}
        explained = sum(map(len, template.literals))
        distinctive = explained >= _DISTINCTIVE
        shown = list(values)
        for index, value in enumerate(values):
            if value.count("(") != value.count(")") and kinds[index] != "raw":
                return None
            if not kinds[index] and not _VALUE.fullmatch(value):
                enclosed = template.literals[index] and template.literals[index + 1]
                if not (distinctive and enclosed):
                    return None
        for index, value in enumerate(values):
            if kinds[index] == "raw":
                explained += len(value)
            elif kinds[index] == "text":
                more, shown[index] = self._nested(value)
                explained += more
        return _Reading(explained, FIELD.sub(lambda f: shown[int(f[1])], template.translation))

    def _nested(self, text: str) -> _Reading:
        word = text.strip(" ,;:()")
        if " " not in word and word in self._translations:
            return _Reading(len(word), text.replace(word, self._translations[word]))
        return self.read(text)

    def _step(self) -> None:
        self._steps += 1
        if self._steps > MOST_STEPS:
            raise _TooManySteps
