"""Reads and replaces the text of single keys of a YAML or JSON file. Pure."""

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress

from reconciler.config_sync.key_syntax import (
    NEWLINE,
    UnsupportedContent,
    dedent,
    names_of,
    newline_at,
    reindent,
    side_effect,
)
from reconciler.config_sync.manifest import Format
from reconciler.config_sync.syntax_tree import Node, after_colon, parse

_Member = tuple[Node, Node]
_ANCHOR = re.compile(r"[ \t]+&[^\s,\[\]{}]+")
_GAP = re.compile(r"[ \t]+(?:#[^\r\n]*)?")
_BLOCK_STARTS = ("\n", "\r", "|", ">")


def read(text: str, form: Format, keys: Iterable[str]) -> dict[str, str]:
    root = parse(text, form)
    members = {key: _find(root, key) for key in keys}
    return {key: _export(text, form, root, key, one) for key, one in members.items() if one}


def write(text: str, form: Format, key: str, value: str) -> str:
    """Return the text with the key set, or without the key if `value` is empty."""
    if form == "json" and not text.strip():
        text = "{}" + text
    root, names = parse(text, form), names_of(key)
    source = parse(value, form).members[0] if value else None
    if _content(_find(root, key)) == _content(source):
        return text
    with suppress(ValueError):
        edited = _edited(text, form, root, key, _body(value, source) if source else None)
        new = parse(edited, form)
        if (
            _content(_find(new, key)) == _content(source)
            and list(_others(new, names)) == list(_others(root, names))
            and _reused_anchors(new) <= _reused_anchors(root)
        ):
            return edited
    raise side_effect(key)


def _own(node: Node, name: str, key: str) -> _Member | None:
    if node.kind != "mapping" and not node.is_null:
        raise ValueError(f"a parent of {key} is not a mapping")
    found = [member for member in node.members if member[0].text == name]
    if len(found) > 1:
        raise UnsupportedContent(f"{key} is set more than once; remove all but one")
    return found[0] if found else None


def _own_or_merged(node: Node, name: str, key: str) -> _Member | None:
    pending, seen = [node], set()
    while pending:
        node = pending.pop()
        node = node.target or node
        if id(node) in seen:
            continue
        seen.add(id(node))
        if found := _own(node, name, key):
            return found
        for label, merged in node.members:
            if (label.kind, label.text) == ("plain", "<<"):
                pending += reversed(merged.children) if merged.kind == "list" else [merged]
    return None


def _find(node: Node, key: str) -> _Member | None:
    member = None
    for name in names_of(key):
        if (member := _own_or_merged(node, name, key)) is None:
            break
        node = member[1]
    return member


def _content(member: _Member | None) -> object:
    return (member[1].target or member[1]).content() if member else None


def _others(node: Node, names: tuple[str, ...]) -> Iterator[object]:
    """Yield the document's content, except for the key at `names` and its parent mappings."""
    for label, value in node.members:
        if label.text != names[0]:
            yield len(names), label.content(), value.content()
        elif names[1:]:
            yield from _others(value, names[1:])


def _reused_anchors(root: Node) -> Counter[str]:
    anchors = [node.anchor for node in root.walk() if node.anchor]
    return Counter(anchors) - Counter(set(anchors))


def _export(text: str, form: Format, root: Node, key: str, member: _Member) -> str:
    """Return a YAML or JSON document that contains only this key and its value."""
    if target := member[1].target:
        members = (one for node in root.walk() if node.kind == "mapping" for one in node.members)
        member = next((one for one in members if one[1] is target), member)
    value = _entry(_label(names_of(key)[-1], form), _body(text, member))
    value = "{" + reindent(f"\n{value}", "  ", "\n") + "\n}\n" if form == "json" else f"{value}\n"
    with suppress(ValueError):
        if _content(parse(value, form).members[0]) == _content(member):
            return value
    raise UnsupportedContent(
        f"{key} depends on text outside it, such as an anchor; "
        "name the keys inside it, or synchronise the whole file"
    )


def _label(name: str, form: Format) -> str:
    is_word = re.fullmatch(r"(?!(?:true|false|null)$)[a-z_][\w./-]*", name, re.I)
    return name if is_word and form == "yaml" else json.dumps(name, ensure_ascii=False)


def _entry(label: str, body: str) -> str:
    return f"{label}:{body}" if body[:1] in ("", "\n") else f"{label}: {body}"


def _skip(pattern: re.Pattern[str], text: str, position: int) -> int:
    found = pattern.match(text, position)
    return found.end() if found else position


def _line_start(text: str, position: int) -> int:
    return max(text.rfind("\n", 0, position), text.rfind("\r", 0, position)) + 1


def _line_end(text: str, position: int) -> int:
    found = NEWLINE.search(text, position)
    return found.start() if found else len(text)


def _indent(text: str, node: Node) -> str:
    line = text[_line_start(text, node.start) : node.start]
    return line.removesuffix(line.lstrip(" \t"))


def _span(text: str, member: _Member) -> tuple[int, int, int]:
    """Return three positions: the end of the colon and anchor, and the value's start and end.

    The anchor is not part of the value, because each server's file must keep the anchors that its
    own aliases refer to.
    """
    head, end = _skip(_ANCHOR, text, after_colon(text, member[0])), member[1].end
    return head, min(_skip(_GAP, text, head), end), end


def _body(text: str, member: _Member) -> str:
    _, start, end = _span(text, member)
    return dedent(text[start:end], _indent(text, member[0]))


def _edited(text: str, form: Format, node: Node, key: str, body: str | None) -> str:
    names, parent = names_of(key), None
    while (member := _own(node, names[0], key)) and names[1:]:
        parent, node, names = member, member[1], names[1:]
    if body is None:
        return _removed(text, node, member) if member else text
    if member:
        return _replaced(text, member, body)
    if names[1:] and _own_or_merged(node, names[0], key):
        raise side_effect(key)  # a new mapping would hide the other keys of the inherited one
    is_flow = form == "json" or node.is_flow
    for name in reversed(names if parent and node.is_null else names[1:]):
        entry = _entry(_new_label(name, form), body)
        body = f"{{{entry}}}" if is_flow else reindent(f"\n{entry}", "  ", "\n")
    if parent and node.is_null:
        return _replaced(text, parent, body)
    return _appended(text, node, _entry(_new_label(names[0], form), body))


def _new_label(name: str, form: Format) -> str:
    return name if form == "yaml" and name.isdecimal() else _label(name, form)


def _replaced(text: str, member: _Member, body: str) -> str:
    head, start, end = _span(text, member)
    gap, comment = text[head:start], ""
    is_block, was_below = body.startswith(_BLOCK_STARTS), bool(NEWLINE.match(text, start, end))
    if was_below:
        gap, comment = "", gap
    if is_block and not (was_below and body[0] == "\n"):  # `|` would make text of a comment
        comment, end = comment + text[end : _skip(_GAP, text, end)], _skip(_GAP, text, end)
    if body[:1] in ("", "\n"):
        gap = ""
    elif was_below or start == member[1].end:
        gap = " "
    first, newline, rest = body.partition("\n") if is_block else (body, "", "")
    body = first + comment + newline + rest
    body = reindent(body, _indent(text, member[0]), newline_at(text, head))
    return text[:head] + gap + body + text[end:]


def _appended(text: str, node: Node, entry: str) -> str:
    if node.is_null:
        newline = newline_at(text, 0)
        return text + reindent(f"{entry}\n" if text[-1:] in "\r\n" else f"\n{entry}\n", "", newline)
    if not node.children:
        at, indent = node.end - 1, _indent(text, node)
    else:
        label, value = node.members[-1]
        at, indent = value.end, _indent(text, label)
        if not node.is_flow:
            at, entry = _line_end(text, at), f"\n{entry}"
        else:
            entry = (",\n" if NEWLINE.search(text, node.start, label.start) else ", ") + entry
    return text[:at] + reindent(entry, indent, newline_at(text, at)) + text[at:]


def _removed(text: str, node: Node, member: _Member) -> str:
    start, end = member[0].start, member[1].end
    if not node.is_flow and len(node.members) == 1:
        return text[:start] + "{}" + text[end:]  # or the mapping would become null
    if not node.is_flow:
        return text[: _line_start(text, start)] + text[_skip(NEWLINE, text, _line_end(text, end)) :]
    if comma := re.compile(r"\s*,[ \t]*").match(text, end):
        end, line_start = comma.end(), _line_start(text, start)
        if NEWLINE.match(text, end) and not text[line_start:start].strip():
            start, end = line_start, _skip(NEWLINE, text, end)
    elif len(node.members) > 1 and text[node.children[-3].end : start].strip() == ",":
        start = node.children[-3].end
    return text[:start] + text[end:]
