"""Specs as an administrator writes them; used by the tests beside it."""

from collections.abc import Mapping
from typing import Any

Document = Mapping[str, Any]


def group(name: str, *servers: str, **spec: Any) -> Document:
    """`servers`: where it may run, the preferred one first; none means all of them."""
    return _document("Group", name, {"servers": list(servers), **spec} if servers else spec)


def address(name: str, group: str, text: str, **spec: Any) -> Document:
    return _resource(name, group, "floating-ip", {"address": text, **spec})


def program(name: str, group: str, *command: str, **spec: Any) -> Document:
    """One that stays; by default one that does nothing."""
    given = {"command": list(command) or ["sleep", "infinity"], **spec}
    return _resource(name, group, "application", given)


def script(name: str, group: str, **spec: Any) -> Document:
    """`start`, `stop` and `status` are lines of shell."""
    texts = ("start", "stop", "status")
    given = {key: shell(value) if key in texts else value for key, value in spec.items()}
    return _resource(name, group, "script", given)


def agent(name: str, group: str, called: str, **parameters: str) -> Document:
    return _resource(name, group, "ocf", {"agent": called, "parameters": parameters})


def shell(text: str) -> dict[str, str]:
    return {"text": f"#!/bin/sh\n{text}\n"}


def _resource(name: str, group: str, type_: str, spec: Mapping[str, Any]) -> Document:
    return _document("Resource", name, {"group": group, "type": type_, **spec})


def _document(kind: str, name: str, spec: Mapping[str, Any]) -> Document:
    metadata = {"name": name}
    return {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": metadata, "spec": dict(spec)}
