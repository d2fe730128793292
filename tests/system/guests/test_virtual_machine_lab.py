"""A virtual machine in a real lab: it survives the loss of its server, and moves while it runs."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.guests.guest import why_not
from tests.support.guests.marks import guest_test
from tests.support.guests.tiny import boots, put_into_lab
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, missing

pytestmark = [
    *guest_test,
    pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made"),
]

SPECS = """
apiVersion: clusterctl/v1
kind: Group
metadata: {name: mail}
spec: {servers: [n1, n2, n3]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: mail}
spec:
  group: mail
  type: virtual-machine
  memory: 96MiB
  program: /srv/vm/qemu
  disks: [{image: /srv/vm/disk}]
  migration: {port: 49152}
  arguments:
    [-kernel, /srv/vm/kernel, -initrd, /srv/vm/initramfs, -append, "console=ttyS0 quiet panic=-1"]
"""


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[LabUnderTest]:
    if reason := why_not():
        pytest.skip(reason)
    shown = (("events",), ("status",))
    with LabUnderTest.running(tmp_path / "lab", shown=shown) as found:
        yield found


def test_it_moves_while_it_runs_and_boots_after_a_crash(lab: LabUnderTest, tmp_path: Path) -> None:
    put_into_lab(lab.directory)
    specs = tmp_path / "vm.yaml"
    specs.write_text(SPECS)
    clusterctl("apply", "-f", str(specs))
    eventually(lambda: boots(lab.directory) == 1, "the guest has booted", 120)
    clusterctl("move", "mail", "--to", "n2")
    events = json.loads(clusterctl("events", "-o", "json").stdout)
    assert "resource_migrated" in {event["name"] for event in events}
    assert boots(lab.directory) == 1
    clusterctl("lab", "crash", "n2", "--dir", str(lab.directory))
    eventually(lambda: boots(lab.directory) == 2, "the guest has booted on another server", 180)
