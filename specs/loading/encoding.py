"""Decodes a spec file as editors and shells save it: byte order marks, UTF-16, old code pages."""

import codecs
import json
import re
from dataclasses import replace

from specs.errors import Severity, SpecErrors, SpecProblem
from specs.loading.sources import Source
from specs.loading.yaml_text import Text, parse, split

_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # first, because it begins like UTF-16
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_WIDE_KEY = "apiVersion".encode("utf-16-le")
_INNER_MARK = re.compile("^\ufeff+", re.MULTILINE)
_LONE_CR = re.compile(r"(?<!\r)\r++(?!\n)")
_UNDECODED = re.compile("[\udc80-\udcff]")
_WINDOWS_1252 = {0xDC00 + n: bytes([n]).decode("cp1252", "replace") for n in range(128, 256)}
_CONVERT = "clusterctl convert --encoding NAME"


def decode(source: Source, warnings: list[SpecProblem] | None = None) -> str:
    """Decode a source's bytes to text. Raises `SpecErrors` if the result would be ambiguous."""
    encoding = _encoding_of(source.text)
    try:
        text = source.text.decode(encoding, "surrogateescape" if encoding == "utf-8" else "strict")
    except UnicodeDecodeError:
        message = f"the file is not valid {encoding.upper()}; is it truncated, or a binary file?"
        raise SpecErrors(SpecProblem(source.name, 0, 0, "", message, "E0003")) from None
    if source.stored:
        return text.removeprefix("\ufeff")
    # Agents end the lines of a stored text only at LF. Joined files have a mark each.
    text = _INNER_MARK.sub("", _LONE_CR.sub(lambda ends: "\n" * len(ends[0]), text))
    if not _UNDECODED.search(text):
        return text
    if "\0" in text:
        raise SpecErrors(_not_utf8(source, Text(text, 1), "is this a binary file?"))
    for document in split(text):
        if _depends_on_code_page(document):
            advice = f"save the file as UTF-8 instead of a legacy code page, or use {_CONVERT}"
            raise SpecErrors(_not_utf8(source, document, advice))
    if warnings is not None:
        advice = (
            "comments and annotations were read as Windows-1252; for another code page, use: "
            f"{_CONVERT}"
        )
        guess = _not_utf8(source, Text(text, 1), advice)
        warnings.append(replace(guess, code="W0003", severity=Severity.WARNING))
    return text.translate(_WINDOWS_1252)


def is_unicode(data: bytes) -> bool:
    """Return whether a file can be read without knowing a code page."""
    as_utf8 = data.decode("utf-8", "surrogateescape")
    return _encoding_of(data) != "utf-8" or not _UNDECODED.search(as_utf8)


def _encoding_of(data: bytes) -> str:
    for mark, name in _MARKS:
        if data.startswith(mark):
            return name
    if (at := data.find(_WIDE_KEY)) >= 0:
        return "utf-16-be" if at % 2 else "utf-16-le"
    return "utf-8"


def _depends_on_code_page(document: Text) -> bool:
    """Return whether non-UTF-8 bytes occur in a value that the cluster acts on.

    A file does not declare its code page, and a wrong guess could name a different path or program.
    """
    unknown = set(_UNDECODED.findall(document.text))
    if not unknown:
        return False
    data = parse(Text(document.text.translate(_WINDOWS_1252), document.line)).data
    if not isinstance(data, dict):
        return True
    if isinstance(data.get("metadata"), dict):
        data["metadata"].pop("annotations", None)
    meant = json.dumps(data, ensure_ascii=False)
    return any(byte.translate(_WINDOWS_1252) in meant for byte in unknown)


def _not_utf8(source: Source, part: Text, advice: str) -> SpecProblem:
    before = _UNDECODED.split(part.text, maxsplit=1)[0]
    line, column = part.line + before.count("\n"), len(before) - before.rfind("\n")
    return SpecProblem(source.name, line, column, "", f"not UTF-8 text; {advice}", "E0003")
