"""Translates the text of `--help` and `explain`, then wraps it by display width."""

import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import click

from clusterctl.language import _, current_language, translated
from clusterctl.language.catalogue import translations
from clusterctl.text.columns import padded, width, wrapped


class _Formatter(click.HelpFormatter):
    def __init__(self, width: int | None = None, max_width: int | None = None) -> None:
        super().__init__(width=width, max_width=max_width)
        # click would shorten the summaries of subcommands to this width before we see them.
        self._columns, self.width = self.width, sys.maxsize

    def write_usage(self, prog: str, args: str = "", prefix: str | None = None) -> None:
        super().write_usage(prog, args, prefix or _("Usage:") + " ")

    def write_heading(self, heading: str) -> None:
        super().write_heading(translated(heading))

    def write_text(self, text: str) -> None:
        indent = " " * self.current_indent
        for number, paragraph in enumerate(text.split("\n\n")):
            if paragraph.startswith("\b"):  # click's mark for lines that stay as they are
                lines = [indent + line for line in paragraph.splitlines()[1:]]
            else:
                shown = translated(" ".join(paragraph.split()))
                lines = wrapped(shown, self._columns, indent, indent)
            self.write(("\n" if number else "") + "\n".join(lines) + "\n")

    def write_dl(
        self, rows: Iterable[tuple[str, str]], col_max: int = 30, col_spacing: int = 2
    ) -> None:
        entries = [(" " * self.current_indent + term, text) for term, text in rows]
        left = min(max((len(term) for term, _text in entries), default=0), col_max) + col_spacing
        for term, text in entries:
            alone = width(term) + col_spacing > left
            first = padded("" if alone else term, left)
            lines = wrapped(_summary(text), self._columns, first, " " * left)
            self.write("\n".join([term, *lines] if alone else lines).rstrip() + "\n")


@contextmanager
def translated_help() -> Iterator[None]:
    before, click.Context.formatter_class = click.Context.formatter_class, _Formatter
    try:
        yield
    finally:
        click.Context.formatter_class = before


def translated_explanation(text: str, columns: int) -> str:
    """Translate the unwrapped output of `specs.schema.explain`. Examples are not translated."""
    prose, found, example = text.partition("\nExample:\n")
    lines = []
    for line in prose.split("\n"):
        if field := re.fullmatch(r"(  \S+) <(.*?)> (.*)", line):
            shown = f"{field[1]} <{translated(field[2])}> {_summary(field[3])}"
            lines += wrapped(shown, columns, later=" " * 6)
        elif fact := re.fullmatch(r"  ([a-z]+)  +(.*)", line):
            is_value = fact[1] == "example" or (fact[1] == "default" and " " not in fact[2])
            value = fact[2] if is_value else translated(fact[2])
            lines.append(f"  {padded(translated(fact[1]), 9)} {value}")
        else:
            lines += wrapped(translated(line) if lines else line, columns)
    return "\n".join(lines) + ("\n" + _("Example:") + "\n" + example if found else "")


def _summary(text: str) -> str:
    """Return the translation of a summary.

    If the catalogue has the summary only as the start of a longer text, return the translation of
    that longer text.
    """
    known = translations(current_language())
    if text.endswith(".") and text not in known:
        longer = [one for one in known if one.startswith(text + " ") and "{0}" not in one]
        if len(longer) == 1:
            return known[longer[0]]
    return translated(text)
