"""Translates finished English sentences by finding the templates that they were made from.

A template is an f-string of the source with numbered fields: `{0} is drained by {1}: {2}`. Its
translation says what each field holds:

    {0}        a name, a list of names, a number or a time; it stays
    {0:text}   another of our texts, which is translated too
    {0:raw}    anything, such as a user's reason or a program's output; it stays

Messages are often joined from several texts, so a line is also cut at its punctuation. Of all
possible matches, the one that covers the most characters is used. Unmatched text stays in English,
as does a line that is too long or has too many possible matches.
"""

import functools
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

MAX_LINE_LENGTH = 1000
MAX_STEPS = 20_000
FIELD = re.compile(r"\{(\d+)(?::(text|raw))?\}")

_CACHED_LINES = 2048
# Thresholds on a template's literal characters: with few it may match by chance, with many it does
# not.
_VAGUE, _DISTINCTIVE = 7, 16

_WORD = re.compile(r"[A-Za-z]{2,}")
_QUOTED = r"""(?<!\w)(?:'[^']*'|"[^"]*"|`[^`]*`)(?!\w)"""
_QUANTITY = r"\d[\d.:]* (?:[KMGT]i?B|B|ms|s|min|h|UTC)\b"
_ITEM = rf"(?>{_QUOTED}|{_QUANTITY}|[^\s,]++(?<![;:]))"
_VALUE = re.compile(rf"{_ITEM}(?:(?:, ?| → | -> | (?=\d)){_ITEM})*")
_NO_ENGLISH_WORD = re.compile(r"[\d@]|--|(group|resource|server|monitor|notifier|listener)/")
_SEVERAL_CLAUSES = re.compile(r"[:;]( |$)|  | - | [(\[]")
_FIELD_END = re.compile(r"(?=[ ,;:])|$")  # where a field follows another directly
_BREAK = re.compile(
    rf"""{_QUOTED}  # never cut
    | (?P<gap>
        [;:,](?:\ +|$) | (?<=[.?])\ + | \ [·→]\  # punctuation
      | ^\ + | \ +$ | \ \ + | ^[●◐▲✖○?]\         # layout, and the mark of a state
      | \ (?=[(\[]) | (?<!\S)[(\[] | [)\]](?![^ ;:,.)])
      | \ (?=(?:and|unless|until|since|on\ each)\ )
    )""",
    re.VERBOSE,
)


class _Reading(NamedTuple):
    explained: int  # characters of the English text
    text: str


class _Template:
    """An English text with numbered fields, and its translation."""

    def __init__(self, english: str, translation: str) -> None:
        self.literals = FIELD.split(english)[::3]  # before, between and after the fields
        self.length = sum(map(len, self.literals))
        self.translation = translation

    @functools.cached_property
    def kinds(self) -> dict[int, str]:
        return {int(number): kind for number, kind in FIELD.findall(self.translation)}

    @property
    def is_vague(self) -> bool:
        """Return whether the template also matches much unrelated text, like `{0} error`."""
        return self.length <= _VAGUE and not re.search("[:;(]", "".join(self.literals))

    def is_confirmed_by(self, values: Sequence[str], parts: Sequence[_Reading]) -> bool:
        """Return whether the field values make a match of a very generic template plausible."""
        texts = [n for n, value in enumerate(values) if value and self.kinds[n] == "text"]
        ours = [n for n in texts if 2 * parts[n].explained > len(values[n])]
        if not all(n in ours or _is_name(values[n]) for n in texts):
            return False
        return bool(ours) or _is_name(values[0])

    def accepts(self, number: int, value: str) -> bool:
        """Return whether the value is valid for this placeholder of the template."""
        if (kind := self.kinds[number]) == "raw":
            return True
        if value.count("(") != value.count(")"):
            return False
        before, after = self.literals[number : number + 2]
        enclosed = bool(before.strip() and after.strip())
        if kind != "text":
            return (enclosed and self.length >= _DISTINCTIVE) or bool(_VALUE.fullmatch(value))
        # A field at the edge may have swallowed its neighbours, which must not change places.
        field = f"{{{number}:text}}"
        stays_first = number == 0 and not before and self.translation.startswith(field)
        stays_last = not after and not FIELD.sub("", self.translation.partition(field)[2])
        return enclosed or stays_first or stays_last or not _SEVERAL_CLAUSES.search(value)


class _TooManySteps(Exception):
    pass


class Translator:
    """Translates English messages into one language by matching them against templates."""

    def __init__(self, translations: Mapping[str, str]) -> None:
        self._translations = translations
        self._cached = functools.lru_cache(_CACHED_LINES)(self._read)
        words = {text: _whole_words(text) for text in translations if "{0}" in text}
        counts = Counter(word for found in words.values() for word in found)
        self._by_rarest_word: dict[str, list[_Template]] = {}
        for text, found in words.items():
            template = _Template(text, translations[text])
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
        """Translate one line. A single word is left untranslated, because it may be a name."""
        return self._cached(text) if " " in text and len(text) <= MAX_LINE_LENGTH else text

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


def _is_name(text: str) -> bool:
    """Return whether the text is a name or a number that cannot be an English word."""
    return bool(_VALUE.fullmatch(text) and _NO_ENGLISH_WORD.search(text))


def _whole_words(template: str) -> list[str]:
    """Return the template's words that are not joined to a field, and so occur in every match."""
    return re.findall(r"(?<![A-Za-z}])[A-Za-z]{2,}(?![A-Za-z{])", template)


class _Parser:
    """Finds the best way to match one line against the message templates that may occur in it."""

    def __init__(self, translations: Mapping[str, str], templates: Sequence[_Template]) -> None:
        self._translations, self._templates = translations, templates
        self._seen: dict[str, _Reading] = {}
        self._matched: dict[str, _Reading] = {}
        self._steps = 0

    def read(self, text: str) -> _Reading:
        """Match the text as a whole, or split it at punctuation and match the parts."""
        if text not in self._seen:
            best = self._clause(text)
            for gap in _BREAK.finditer(text):
                if gap["gap"] and best.explained < len(text):
                    first, rest = self._clause(text[: gap.start()]), self.read(text[gap.end() :])
                    if (explained := first.explained + rest.explained) > best.explained:
                        best = _Reading(explained, first.text + gap[0] + rest.text)
            self._seen[text] = best
        return self._seen[text]

    def _clause(self, text: str) -> _Reading:
        """Match one clause, which may begin with an object's name, as in `n1 has no session`."""
        best = self._whole(text)
        subject, _, predicate = text.partition(" ")
        if _is_name(subject) or predicate.startswith(("is ", "has ", "was ", "restarts ")):
            found = self._whole(predicate)
            if found.explained > max(best.explained, _VAGUE):
                return _Reading(found.explained - 1, f"{subject} {found.text}")
        return best

    def _whole(self, text: str) -> _Reading:
        self._step()
        if " " in text and "{0}" not in text and text in self._translations:
            return _Reading(len(text), self._translations[text])
        if text not in self._matched:
            readings = [_Reading(0, text), *self._matches(text)]
            self._matched[text] = max(readings, key=lambda reading: reading.explained)
        return self._matched[text]

    def _matches(self, text: str) -> Iterator[_Reading]:
        for template in self._templates:
            if text.startswith(template.literals[0]) and text.endswith(template.literals[-1]):
                for values in self._cut(text.removeprefix(template.literals[0]), template, 0):
                    if found := self._fill(template, values):
                        yield found

    def _cut(self, text: str, template: _Template, number: int) -> Iterator[tuple[str, ...]]:
        """Yield each way to split the text into values for the placeholders from `number` on."""
        literal = template.literals[number + 1]
        if number + 2 == len(template.literals):
            if text.endswith(literal) and template.accepts(number, text.removesuffix(literal)):
                yield (text.removesuffix(literal),)
            return
        for found in re.finditer(re.escape(literal) or _FIELD_END, text):
            self._step()
            if template.accepts(number, value := text[: found.start()]):
                for rest in self._cut(text[found.end() :], template, number + 1):
                    yield (value, *rest)

    def _fill(self, template: _Template, values: Sequence[str]) -> _Reading | None:
        """Fill the translated template with these values, unless the match looks accidental."""
        parts = [self._value(template.kinds[n], value) for n, value in enumerate(values)]
        if template.is_vague and not template.is_confirmed_by(values, parts):
            return None
        text = FIELD.sub(lambda field: parts[int(field[1])].text, template.translation)
        return _Reading(template.length + sum(part.explained for part in parts), text)

    def _value(self, kind: str, text: str) -> _Reading:
        if kind != "text":  # commas count, so that a list is rather kept whole than cut
            return _Reading(len(text) if kind == "raw" else text.count(", "), text)
        word = text.strip(" ,;:()")
        if " " not in word and word in self._translations:
            return _Reading(len(word), text.replace(word, self._translations[word]))
        return self.read(text)

    def _step(self) -> None:
        self._steps += 1
        if self._steps > MAX_STEPS:
            raise _TooManySteps
