"""Applies specs to the lab of a test, and waits for what becomes of its groups."""

import json
import time
from collections.abc import Callable, Mapping
from typing import Any

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, in_process

WAIT_S = 150.0
ASK_EVERY_S = 1.0


def document(kind: str, name: str, **spec: object) -> str:
    head = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}}
    return f"---\n{json.dumps({**head, 'spec': spec})}\n"


def ocf(group: str, agent: str, parameters: Mapping[str, object], **more: object) -> str:
    """Return a resource that is named after its agent."""
    spec = {"group": group, "type": "ocf", "agent": f"heartbeat:{agent}", "parameters": parameters}
    return document("Resource", agent.lower(), **spec, **more)


def apply(lab: LabUnderTest, *texts: str) -> None:
    file = lab.directory / "test.yaml"
    file.write_text("".join(texts))
    clusterctl("apply", "-f", str(file))


def until(holds: Callable[[], object], what: str) -> None:
    """Wait for something that costs too much to be asked for all the time."""
    deadline = time.monotonic() + WAIT_S
    while not holds():
        assert time.monotonic() < deadline, f"not within {WAIT_S:.0f} s: {what}"
        time.sleep(ASK_EVERY_S)


def _listed(*words: str) -> list[Any]:
    """Return what a command lists; nothing while the store elects its leader."""
    code, output, _ = in_process(*words, "-o", "json")
    return [] if code else json.loads(output)


def events(name: str) -> list[dict[str, Any]]:
    return [each["fields"] for each in _listed("events", "--name", name)]


def owners() -> dict[str, str]:
    """Return the server of each group that runs with all of its resources."""
    found = {group["metadata"]["name"]: group["status"] for group in _listed("get", "group")}
    given_up = [s["reasons"] for s in found.values() if s["phase"] == "failed" and not s["owner"]]
    assert not given_up, given_up
    return {
        name: status["owner"]
        for name, status in found.items()
        if status["phase"] == "online" and {r["state"] for r in status["resources"]} == {"active"}
    }


def until_on(**wanted: str) -> None:
    until(lambda: wanted.items() <= owners().items(), f"groups run as {wanted}")


def until_well() -> None:
    """Wait until nothing needs attention: all servers are back, and all mirrors are whole."""
    until(lambda: in_process("status", "--check")[0] == 0, "all is well")
