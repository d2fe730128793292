"""The example extension is installed as the manual says, used, broken, and failed over."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.extensions import DIRECTORY
from specs.document import API_VERSION
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, eventually, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]

EXAMPLE = SOURCE / "examples/extension"
MARKER = "/run/clusterctl/primary.marker"
MODULE = f"{DIRECTORY}/clusterctl_marker/__init__.py"
WAIT_S = 120.0
OTHER = """
apiVersion: API
kind: Group
metadata: {name: other}
spec: {servers: [n1]}
---
apiVersion: API
kind: Resource
metadata: {name: sleeper}
spec: {group: other, type: application, command: [/bin/sleep, "86399"]}
""".replace("API", API_VERSION)


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    options = ("--servers", "3", "--profile", "no-realtime")
    shown = [("events", "--since", "5m")]
    directory = tmp_path_factory.mktemp("extension") / "d"
    with LabUnderTest.running(directory, *options, shown=shown) as made:
        yield made


def pip_install(target: Path) -> None:
    offline = ("--no-index", "--no-build-isolation", "--disable-pip-version-check")
    command = [sys.executable, "-m", "pip", "install", "-q", *offline, "--target", target, EXAMPLE]
    subprocess.run(command, check=True, timeout=WAIT_S)


def install(lab: LabUnderTest, server: str) -> None:
    """The servers share this machine's /usr, so each gets its own layer on top of the folder."""
    above = DIRECTORY.parent
    layers = f"lowerdir=/srv/installed:{above}"
    lab.output(server, "mount", "-t", "overlay", "overlay", "-o", layers, str(above))
    restart_agent(lab, server, "extension_loaded")


def events(lab: LabUnderTest, server: str, name: str) -> list[str]:
    lines = (lab.directory / "servers" / server / "state/events.jsonl").read_text().splitlines()
    return [line for line in lines if line.endswith("}") and json.loads(line)["name"] == name]


def restart_agent(lab: LabUnderTest, server: str, awaited: str) -> None:
    before = len(events(lab, server, awaited))
    lab.lab("kill", f"{server}/agent")
    eventually(lambda: len(events(lab, server, awaited)) > before, f"{server}: {awaited}", WAIT_S)


def has_marker(lab: LabUnderTest, server: str) -> bool:
    return lab.run(server, "cat", MARKER)[1] == "the shop runs here"


def other_pid(lab: LabUnderTest) -> str:
    return lab.run("n1", "pgrep", "-fx", "/bin/sleep 86399")[1].strip()


def test_the_example_is_installed_and_fails_over(lab: LabUnderTest) -> None:
    pip_install(lab.directory / "shared/installed" / DIRECTORY.name)
    install(lab, "n1")
    install(lab, "n2")

    def apply() -> tuple[int, str, str]:
        return lab.run("n2", "clusterctl", "apply", "-f", str(EXAMPLE / "shop.yaml"))

    def is_refused() -> bool:
        code, _, error = apply()
        assert code == 5, error
        return "the agent of n3 cannot read" in error and "clusterctl-marker 1.0" in error

    eventually(is_refused, "apply names the server without the package", WAIT_S)
    install(lab, "n3")
    eventually(lambda: apply()[0] == 0, "apply accepts the types", WAIT_S)
    eventually(lambda: has_marker(lab, "n1"), "the resource runs on n1", WAIT_S)

    def is_healthy() -> bool:
        return " healthy" in lab.output("n2", "clusterctl", "get", "monitors")

    eventually(is_healthy, "the monitor has probed", WAIT_S)

    (lab.directory / "shared/other.yaml").write_text(OTHER)
    lab.output("n2", "clusterctl", "apply", "-f", "/srv/other.yaml")
    eventually(lambda: bool(other_pid(lab)), "an unrelated group runs on n1", WAIT_S)
    pid = other_pid(lab)

    # The package breaks under the running resource. The agent reports it and stops nothing.
    lab.output("n1", "sh", "-c", f"echo import absent >/tmp/bad; mount --bind /tmp/bad {MODULE}")
    restart_agent(lab, "n1", "session_created")
    assert "No module named 'absent'" in events(lab, "n1", "extension_failed")[-1]

    def is_reported(text: str = "") -> bool:
        shown = " ".join(lab.run("n2", "clusterctl", "status")[1].split())
        return "of clusterctl-marker 1.0 cannot be used" in shown and text in shown

    eventually(lambda: is_reported("primary is not managed"), "status names the package", WAIT_S)
    assert other_pid(lab) == pid

    # The unrelated group is still supervised.
    lab.output("n1", "kill", pid)
    eventually(lambda: other_pid(lab) not in ("", pid), "the other group is restarted", WAIT_S)
    pid = other_pid(lab)

    # A move waits for the repair, and resets no server.
    lab.run("n2", "clusterctl", "move", "shop", "--to", "n2", "--timeout", "1s")
    eventually(lambda: is_reported("cannot stop the group"), "the move is blocked", WAIT_S)
    assert [has_marker(lab, name) for name in ("n1", "n2", "n3")] == [True, False, False]
    lab.output("n1", "umount", MODULE)
    restart_agent(lab, "n1", "session_created")
    eventually(lambda: has_marker(lab, "n2"), "the move ends", WAIT_S)
    eventually(lambda: not is_reported(), "the alarm ends", WAIT_S)
    eventually(is_healthy, "the monitor probes again", WAIT_S)
    assert (other_pid(lab), has_marker(lab, "n1")) == (pid, False)

    # Without a move, the repaired agent adopts the resource as it is.
    break_package = f"echo import absent >/tmp/bad; mount --bind /tmp/bad {MODULE}"
    lab.output("n2", "sh", "-c", break_package)
    restart_agent(lab, "n2", "session_created")
    lab.output("n2", "umount", MODULE)
    restart_agent(lab, "n2", "session_created")
    eventually(is_healthy, "the monitor probes again", WAIT_S)
    assert not events(lab, "n2", "resource_stopped")

    # The failover avoids a server that lacks the type.
    lab.output("n1", "sh", "-c", break_package)
    restart_agent(lab, "n1", "session_created")
    eventually(is_reported, "n1 reports that it cannot run the group", WAIT_S)
    lab.lab("power", "n2", "off")
    eventually(lambda: has_marker(lab, "n3"), "failover", WAIT_S)
    assert (other_pid(lab), has_marker(lab, "n1")) == (pid, False)
