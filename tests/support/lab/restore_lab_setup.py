"""Setup that `test_restore_lab.py` shares with other tests."""

import json
import subprocess

from clusterctl.lab import inside
from tests.support.lab.lab_under_test import LabUnderTest, eventually

BACKUP = "/var/lib/clusterctl/before.backup"


def events(lab: LabUnderTest, server: str) -> list[str]:
    path = lab.directory / "servers" / server / "state/events.jsonl"
    return [json.loads(line)["name"] for line in path.read_text().splitlines()]


def stop_etcd(lab: LabUnderTest, server: str) -> None:
    disable = "mkdir -p /etc/clusterctl/disabled; touch /etc/clusterctl/disabled/etcd"
    lab.output(server, "sh", "-c", f"{disable}; kill $(pidof etcd)")
    eventually(lambda: lab.run(server, "pidof", "etcd")[0] != 0, f"etcd of {server} has ended")


def with_etcd_when(
    lab: LabUnderTest, server: str, argv: list[str], ready: str, text: str = ""
) -> str:
    """Run a command that waits for etcd; a supervisor starts it once `ready` holds in a shell."""
    process: subprocess.Popen[str] = inside.start_on(lab.plan, lab.plan.node(server), argv)
    with process:
        assert process.stdin is not None
        process.stdin.write(text)
        process.stdin.close()
        process.stdin = None
        eventually(
            lambda: process.poll() is not None or lab.run(server, "sh", "-c", ready)[0] == 0,
            f"{argv}: {ready}",
            timeout_s=90,  # the command first waits out an election of the old store
        )
        lab.output(server, "rm", "/etc/clusterctl/disabled/etcd")
        out, error = process.communicate(timeout=120)
    assert process.returncode == 0, error
    return out


def address(lab: LabUnderTest, server: str) -> list[str]:
    found = lab.plan.node(server).addresses
    return ["--address", found["private"], "--address", found["public"]]
