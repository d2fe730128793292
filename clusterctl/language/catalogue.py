"""Reads the PO file of a language when its first text is needed.

The files are read as they are, so there is no compiled copy that could be out of date.
"""

import functools
import json
import re
from collections.abc import Mapping
from pathlib import Path

from clusterctl.language.sentences import Translator

FOLDER = Path(__file__).with_name("catalogues")
_ENTRY = re.compile(r'^msgid (".+")\nmsgstr (".+")$', re.MULTILINE)
# A fuzzy entry translates an earlier wording, which may have meant something else.
_FUZZY = re.compile(r"^#,.*\bfuzzy\b.*(?:\n.+)*", re.MULTILINE)


def path_of(tag: str) -> Path:
    return FOLDER / f"{tag.replace('-', '_')}.po"


@functools.cache
def translations(tag: str) -> Mapping[str, str]:
    """Map English texts to their translations, omitting texts that stay in English."""
    unwrapped = _FUZZY.sub("", path_of(tag).read_text(encoding="utf-8")).replace('"\n"', "")
    # PO quotes a string as JSON does.
    pairs = ",".join(f"{english}:{other}" for english, other in _ENTRY.findall(unwrapped))
    found: dict[str, str] = json.loads(f"{{{pairs}}}")
    return {english: other for english, other in found.items() if other != english}


@functools.cache
def translator(tag: str) -> Translator:
    return Translator(translations(tag))
