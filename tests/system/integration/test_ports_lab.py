"""`doctor` finds the ports that a real firewall blocks."""

import json
import shutil
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(shutil.which("nft") is None, reason="nft is not installed"),
]

FIREWALL = """
add table inet test
add chain inet test input { type filter hook input priority 0; }
add rule inet test input ip saddr %s tcp dport 7401 drop
add rule inet test input ip saddr %s tcp dport 7401 reject
"""


def results() -> list[tuple[str, str]]:
    checks = json.loads(clusterctl("doctor", "-o", "json", check=False).stdout)
    return [(check["result"], check["reason"]) for check in checks if check["id"] == "tcp-ports"]


def test_dropped_and_rejected_connections_are_named(tmp_path: Path) -> None:
    with LabUnderTest.running(tmp_path / "lab", "--servers", "3") as lab:
        eventually(lambda: [result for result, _ in results()] == ["PASS"] * 3, "all is open", 90)
        dropped, rejected = lab.plan.node("n1").addresses, lab.plan.node("n3").addresses
        lab.output("n2", "nft", FIREWALL % (dropped["private"], rejected["public"]))
        wanted = [
            ("WARN", "the server cannot reach TCP 7401 of n2 on private (enrolment)"),
            ("PASS", "all required ports are reachable"),
            ("WARN", "the server cannot reach TCP 7401 of n2 on public (enrolment)"),
        ]
        eventually(lambda: results() == wanted, "both are named", 60)
