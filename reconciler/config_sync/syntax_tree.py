"""Parses YAML and JSON into nodes that know their position in the text. Pure.

Scalars stay text: converting `+4930123` or `1e3` to a number and back would change them.
"""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Literal

from ruamel.yaml import YAML, events
from ruamel.yaml.error import YAMLError

from reconciler.config_sync.key_syntax import UnsupportedContent
from reconciler.config_sync.manifest import Format

_JSON_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[{}\[\]]|[^\s,:{}\[\]]+')


@dataclass(slots=True)
class Node:
    """A YAML or JSON value that occupies the range `start:end` of the text.

    The `children` of a mapping alternate between names and values. `text` is a scalar's content or
    an alias's name, and `target` is what an alias refers to.
    """

    kind: Literal["mapping", "list", "plain", "string", "alias"]
    start: int
    end: int
    text: str = ""
    tag: str = ""
    anchor: str = ""
    is_flow: bool = False
    children: list["Node"] = field(default_factory=list)
    target: "Node | None" = None

    @property
    def members(self) -> list[tuple["Node", "Node"]]:
        return list(zip(self.children[::2], self.children[1::2], strict=True))

    @property
    def is_null(self) -> bool:
        return self.kind == "plain" and self.text in ("", "~", "null", "Null", "NULL")

    def walk(self) -> Iterator["Node"]:
        yield self
        for child in self.children:
            yield from child.walk()

    def content(self) -> list[tuple[str, str, str, int]]:
        """Return a node's content in a form that can be compared regardless of layout."""
        return [(one.kind, one.tag, one.text, len(one.children)) for one in self.walk()]


def validate(text: str, form: Format) -> None:
    with _syntax_errors(form):
        (json.loads if form == "json" else YAML().load)(text)


def parse(text: str, form: Format) -> Node:
    """Parse the text and return its root node. An empty YAML file yields a null node."""
    with _syntax_errors(form):
        roots = _json_roots(text) if form == "json" else _yaml_roots(text)
        roots = [root for root in roots if root.content() != [("plain", "", "", 0)]]
    if len(roots) > 1:
        raise UnsupportedContent("the file has several YAML documents; synchronise the whole file")
    return roots[0] if roots else Node("plain", len(text), len(text))


@contextmanager
def _syntax_errors(form: Format) -> Iterator[None]:
    try:
        yield
    except (ValueError, TypeError, LookupError, AssertionError, YAMLError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        line = mark.line + 1 if mark else getattr(error, "lineno", 0)
        where = f"line {line}" if line else "it"
        raise ValueError(f"{where} is not valid {form.upper()}") from None


def _json_roots(text: str) -> list[Node]:
    json.loads(text)
    stack = [Node("list", 0, 0)]
    for token in _JSON_TOKEN.finditer(text):
        if token[0] in ("}", "]"):
            stack.pop().end = token.end()
        elif token[0] in ("{", "["):
            node = Node("mapping" if token[0] == "{" else "list", *token.span(), is_flow=True)
            stack[-1].children.append(node)
            stack.append(node)
        elif token[0].startswith('"'):
            stack[-1].children.append(Node("string", *token.span(), json.loads(token[0])))
        else:
            stack[-1].children.append(Node("plain", *token.span(), token[0]))
    return stack[0].children


def _yaml_roots(text: str) -> list[Node]:
    stack = [Node("list", 0, 0)]
    anchors: dict[str, Node] = {}
    for event in YAML(typ="safe", pure=True).parse(text):
        if isinstance(event, events.CollectionEndEvent):
            node = stack.pop()
            # The parser's end of a block includes the comments that follow it.
            node.end = event.end_mark.index if node.is_flow else node.children[-1].end
        elif isinstance(event, events.NodeEvent):
            node, parent = _yaml_node(event, text, anchors), stack[-1]
            if node.start == node.end and parent.kind == "mapping" and len(parent.children) % 2:
                node.start = node.end = after_colon(text, parent.children[-1])
            parent.children.append(node)
            anchors[node.anchor] = node
            if isinstance(event, events.CollectionStartEvent):
                stack.append(node)
    return stack[0].children


def _yaml_node(event: Any, text: str, anchors: dict[str, Node]) -> Node:
    start, end = event.start_mark.index, event.end_mark.index
    if isinstance(event, events.AliasEvent):
        return Node("alias", start, end, event.anchor, target=anchors[event.anchor])
    tag, anchor = str(event.tag or ""), event.anchor or ""
    if isinstance(event, events.MappingStartEvent):
        return Node("mapping", start, end, "", tag, anchor, bool(event.flow_style))
    if isinstance(event, events.SequenceStartEvent):
        return Node("list", start, end, "", tag, anchor, bool(event.flow_style))
    if event.style in ("|", ">"):  # the blank lines after it count only with `|+`
        breaks = r"(?:\r\n|\r|\n)" if event.value.endswith("\n\n") else r"[\r\n]\s*"
        end = start + len(re.sub(rf"{breaks}\Z", "", text[start:end]))
    return Node("string" if event.style else "plain", start, end, event.value, tag, anchor)


def after_colon(text: str, name: Node) -> int:
    colon = re.compile(r"\s*:").match(text, name.end)
    return colon.end() if colon else name.end
