"""Warns of typographic characters in commands and scripts.

A command copied from a wiki may contain curly quotes or long dashes, which a program does not treat
as quotes or option prefixes. The characters may be intended, so they are not errors.
"""

import re
from collections.abc import Iterator

from pydantic import BaseModel

from specs.errors import SpecProblem
from specs.loading.fields import key_of
from specs.loading.yaml_text import Path
from specs.script import Script
from specs.spec_set import LoadedObject, SpecSet

_QUOTES = "\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u201b\u00ab\u00bb"
_DASHES = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212"
_BLANKS = "\u00a0\u2007\u202f\u200b\u200c\u200d\u2060\ufeff"
_IN_WORD = re.compile(f"^[{_QUOTES}{_DASHES}]|(?<==)[{_QUOTES}]|[{_QUOTES}]$|[{_BLANKS}]")
_IN_LINE = re.compile(f"(?:^|(?<=[\\s=(;|&]))[{_QUOTES}{_DASHES}]|[{_BLANKS}]")
_HARMLESS = re.compile(r"'[^']*'|\"(?:\\.|[^\"\\])*\"|(?:^|(?<=\s))#.*")
"""Quoted text, which a shell takes literally, and comments."""

_SHELLS = ("sh", "bash", "dash", "ksh", "zsh")
_COMMANDS = ("command", "stop_command")


def check_typed_text(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield a warning for each command argument or script that has a typographic character."""
    for item in specs.objects.values():
        yield from _in_model(item, item.model, ())


def _in_model(item: LoadedObject, model: BaseModel, path: Path) -> Iterator[SpecProblem]:
    for name, info in type(model).model_fields.items():
        value, here = getattr(model, name), (*path, key_of(name, info))
        if isinstance(value, Script):
            yield from _in_script(item, value, here)
        elif isinstance(value, BaseModel):
            yield from _in_model(item, value, here)
        elif name in _COMMANDS and isinstance(value, tuple):
            for number, word in enumerate(value):
                yield from _in_word(item, str(word), (*here, number))
        elif name == "env" and isinstance(value, dict):
            for key, word in value.items():
                yield from _in_word(item, str(word), (*here, str(key)))


def _in_word(item: LoadedObject, word: str, path: Path) -> Iterator[SpecProblem]:
    if found := _IN_WORD.search(word):
        text = f"the argument contains {_named(found[0])}, which the program receives unchanged"
        yield item.problem(path, text, "W0615")


def _in_script(item: LoadedObject, script: Script, path: Path) -> Iterator[SpecProblem]:
    if not script.interpreter or script.interpreter[0].rsplit("/", 1)[-1] not in _SHELLS:
        return
    for number, line in enumerate(script.text.splitlines(), 1):
        if found := _IN_LINE.search(_HARMLESS.sub("''", line)):
            text = (
                f"line {number} of the script has {_named(found[0])}, which a shell takes literally"
            )
            yield item.problem((*path, "file" if script.file else "text"), text, "W0615")
            return


def _named(character: str) -> str:
    """Describe the character: `“ (U+201C) instead of "`."""
    code = f"U+{ord(character):04X}"
    if character in _BLANKS:
        return f"an invisible character ({code}) instead of a blank or nothing"
    if character in _DASHES:
        return f"the dash {character} ({code}) instead of -"
    return f"the quote {character} ({code}) instead of \" or '"
