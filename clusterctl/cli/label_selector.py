"""Selects objects by their labels, using kubectl's selector syntax."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

import click

_KEY = r"[^\s=!(),]+"
_COMMA = re.compile(r",(?![^()]*\))")
_EXISTS = re.compile(rf"(!?)({_KEY})")
_EQUALS = re.compile(rf"({_KEY})\s*(==|=|!=)\s*([^=()]*)")
_AMONG = re.compile(rf"({_KEY})\s+(in|notin)\s*\(([^()]*)\)")


@dataclass(frozen=True, slots=True)
class Requirement:
    """A condition on one label of an object.

    The label must have one of `values`; None accepts any value. `negated` inverts the condition.
    """

    key: str
    values: tuple[str, ...] | None
    negated: bool

    def holds(self, labels: Mapping[str, str]) -> bool:
        found = self.key in labels and (self.values is None or labels[self.key] in self.values)
        return found != self.negated


def parse_selector(text: str) -> list[Requirement]:
    """Parse a label selector such as `a=b,c!=d,e,!f,g in (h,i)`. Raises `click.UsageError`."""
    return [_requirement(part.strip()) for part in _COMMA.split(text)]


def _requirement(text: str) -> Requirement:
    if found := _EXISTS.fullmatch(text):
        return Requirement(found[2], None, bool(found[1]))
    if found := _EQUALS.fullmatch(text) or _AMONG.fullmatch(text):
        values = tuple(value.strip() for value in found[3].split(","))
        return Requirement(found[1], values, found[2] in ("!=", "notin"))
    forms = "tier=front, tier!=front, tier, !tier or 'tier in (a,b)'"
    raise click.UsageError(f"{text!r} is not a valid label selector: write {forms}")
