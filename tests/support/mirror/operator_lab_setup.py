"""Setup that `test_operator_lab.py` shares with other tests."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually
from tests.support.mirror.mirror_lab_setup import WAIT_S


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    shown = (("mirror", "status", "data"), ("status",), ("events",))
    with LabUnderTest.running(tmp_path / "lab", "--servers", "3", shown=shown) as found:
        yield found


def mirror() -> dict[str, Any]:
    done = clusterctl("mirror", "status", "data", "-o", "json", check=False)
    found: dict[str, Any] = json.loads(done.stdout) if done.returncode == 0 else {"state": "?"}
    return found


def is_in(state: str) -> None:
    eventually(lambda: mirror()["state"] == state, f"the mirror is {state}", WAIT_S)


def row(lab: LabUnderTest, node: str, name: str) -> None:
    code, _, errors = lab.run(node, "sh", "-c", f"echo {name} > /srv/data/{name} && sync")
    assert code == 0, errors


def rows(lab: LabUnderTest, node: str) -> set[str]:
    _, text, _ = lab.run(node, "ls", "/srv/data")
    return set(text.split()) - {"lost+found"}


def online(*nodes: str) -> str:
    """Wait until the group is online on one of these servers, and return that one."""
    found = {}

    def there() -> bool:
        nonlocal found
        done = clusterctl("get", "group/db", "-o", "json", check=False)
        found = json.loads(done.stdout)[0]["status"] if done.returncode == 0 else {}
        return found.get("phase") == "online" and found.get("owner") in nodes

    eventually(there, f"group db is online on {' or '.join(nodes)}", WAIT_S)
    return found["owner"]
