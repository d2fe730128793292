"""Setup that `test_lab.py` shares with other tests."""

import json
from pathlib import Path
from typing import Any

from tests.support.lab.lab_under_test import LabUnderTest, in_process


def ctl(*words: str) -> str:
    code, out, error = in_process(*words)
    assert code == 0, out + error
    return out


def owner(group: str) -> Any:
    (found,) = (g for g in json.loads(ctl("status", "-o", "json"))["groups"] if g["name"] == group)
    return found["owner"] if found["phase"] == "online" else None


def shared(lab: LabUnderTest, name: str) -> Path:
    return lab.directory / "shared" / name


def notices(lab: LabUnderTest, text: str) -> list[Any]:
    lines = shared(lab, "all").read_text().split("\n")[:-1]
    return [found for found in map(json.loads, lines) if text in found["text"]]


def sidecars(lab: LabUnderTest, server: str) -> list[str]:
    return lab.run(server, "pgrep", "-f", r"clusterctl\.(web|notices)$")[1].split()
