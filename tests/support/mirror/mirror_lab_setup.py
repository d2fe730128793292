"""A lab of three servers for tests of the mirror `data`, with its specs and helpers."""

import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from clusterctl.lab import inside
from clusterctl.lab.plan import LabError
from tests.support.lab.lab_under_test import LabUnderTest
from tests.support.mirror.engine_setup import COUNTER

SPECS = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: db}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: data}
spec:
  group: db
  type: mirror-disk
  file: /var/lib/clusterctl/data.img
  size: 64MiB
  mountPoint: /srv/data
  formatConsent: first-build
  startTimeout: 60s
  stopTimeout: 60s
"""
WAIT_S = 120.0
READ = 'print(open("/srv/data/counter", "rb").read().hex())'


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    shown = [("mirror", "status", "data"), ("events",)]
    with LabUnderTest.running(tmp_path / "lab", "--servers", "3", shown=shown) as found:
        yield found
        for node in ("n1", "n2"):  # pytest shows this if the test fails
            print(node, _mirror_log(found, node))


def _mirror_log(lab: LabUnderTest, node: str) -> str:
    try:
        _, text, _ = lab.run(node, "cat", "/run/clusterctl/mirrors/data/engine.log")
    except LabError as error:
        return str(error)
    return text


def _is_mounted(lab: LabUnderTest, node: str) -> bool:
    _, mounts, _ = lab.run(node, "cat", "/proc/mounts")
    return " /srv/data " in mounts


def _stored(lab: LabUnderTest, node: str) -> int:
    code, text, errors = lab.run(node, "python3", "-S", "-c", READ)
    assert code == 0, errors
    data = bytes.fromhex(text)
    return max(number for (number,) in struct.iter_unpack("<Q", data[: len(data) // 8 * 8]))


def _acknowledged(told: Path) -> int:
    return int(told.read_bytes() or b"0")


def _count(lab: LabUnderTest, node: str, told: Path) -> "subprocess.Popen[bytes]":
    program = ["python3", "-S", "-c", COUNTER, "/srv/data/counter"]
    argv = inside.argv_on(lab.plan, lab.plan.node(node), program)
    with told.open("wb") as output:
        return subprocess.Popen(argv, stdout=output, stderr=subprocess.DEVNULL)
