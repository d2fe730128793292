"""Parses the OCF XML metadata that resource agents and fence agents print.

The XML is often hand-written, so parsing is lenient: missing parts get their defaults, and only a
text that is not metadata at all is refused.
"""

import re

# The text comes from programs that belong to root on this server, and its size is limited.
from xml.etree import ElementTree as ET

from reconciler.decide.records.agent_metadata import AgentAction, AgentMetadata, AgentParameter

LARGEST_BYTES = 256 * 1024

_ELEMENT = re.compile(r"<resource-agent\b.*</resource-agent\s*>", re.DOTALL)
_TIME = re.compile(r"([0-9]+(?:\.[0-9]+)?)\s*([a-z]*)")
_UNITS = {"ms": 0.001, "msec": 0.001, "": 1.0, "s": 1.0, "sec": 1.0, "m": 60.0, "min": 60.0}
_UNITS |= {"h": 3600.0, "hr": 3600.0}
_YES = ("1", "true", "yes")


_AGENT = re.compile(r"(?:ocf:)?([A-Za-z0-9][\w.-]*:[A-Za-z0-9][\w.-]*)")


def agent_name(text: str) -> str:
    """Return a resource agent as PROVIDER:NAME. Raises ValueError for anything else."""
    match = _AGENT.fullmatch(text)
    if match is None:
        raise ValueError(f"{text[:60]!r} is not PROVIDER:NAME, such as heartbeat:nfsserver")
    return match[1]


class NoMetadata(Exception):
    """The text holds no metadata. The message says why."""


def read_metadata(text: str) -> AgentMetadata:
    """Return the metadata in what an agent has printed. Raises `NoMetadata`.

    Some agents also print messages before and after the XML.
    """
    found = _ELEMENT.search(text)
    if found is None:
        raise NoMetadata(
            "the agent printed no metadata" if text.strip() else "the agent printed nothing"
        )
    try:
        root = ET.fromstring(found[0])  # noqa: S314 - see the import
    except ET.ParseError as error:
        raise NoMetadata(f"the agent's metadata is not valid XML: {error}") from None
    return AgentMetadata(
        name=root.get("name", ""),
        summary=_text(root, "shortdesc"),
        text=_text(root, "longdesc"),
        parameters=tuple(_parameter(each) for each in root.iterfind("parameters/parameter")),
        actions=tuple(_action(each) for each in root.iterfind("actions/action")),
    )


def seconds_of(text: str) -> float:
    """Return the seconds of a time such as "20", "20s" or "1min"; 0 for anything else."""
    match = _TIME.fullmatch(text.strip().lower())
    return float(match[1]) * _UNITS.get(match[2], 0.0) if match else 0.0


def _parameter(element: ET.Element) -> AgentParameter:
    content = element.find("content")
    attributes = {} if content is None else content.attrib
    options = () if content is None else content.iterfind("option")
    return AgentParameter(
        name=element.get("name", ""),
        kind=attributes.get("type", "string"),
        default=attributes.get("default"),
        choices=tuple(each.get("value", "") for each in options),
        required=_is_set(element, "required"),
        unique=_is_set(element, "unique"),
        reloadable=_is_set(element, "reloadable"),
        deprecated=_is_set(element, "deprecated") or element.find("deprecated") is not None,
        summary=_text(element, "shortdesc"),
        text=_text(element, "longdesc"),
    )


def _action(element: ET.Element) -> AgentAction:
    depth = element.get("depth", "0").strip()
    return AgentAction(
        name=element.get("name", ""),
        timeout_s=seconds_of(element.get("timeout", "")),
        interval_s=seconds_of(element.get("interval", "")),
        depth=int(depth) if depth.isdecimal() else 0,
        automatic=_is_set(element, "automatic"),
    )


def _is_set(element: ET.Element, attribute: str) -> bool:
    return element.get(attribute, "").strip().lower() in _YES


def _text(element: ET.Element, name: str) -> str:
    """Return the text of the named XML child, with lines joined and paragraphs kept."""
    found = element.find(name)
    text = "" if found is None else "".join(found.itertext())
    paragraphs = re.split(r"\n[ \t]*\n", text.strip())
    return "\n\n".join(" ".join(each.split()) for each in paragraphs)
