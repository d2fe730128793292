"""Labs come side by side and go without a trace, also after their command was killed."""

import json
import os
import signal
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from clusterctl.lab import firmware, loops, power
from tests.support.lab.lab_under_test import (
    SOURCE,
    LabUnderTest,
    clusterctl,
    eventually,
    needs_lab,
    traces,
)

pytestmark = needs_lab


def _run(*argv: str) -> str:
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True)
    return done.stdout.strip()


def _attached(device: str) -> Path:
    """There as long as a file is attached to it."""
    return Path("/sys/block") / Path(device).name / "loop"


def _loop_device(lab: LabUnderTest, file: str) -> Path:
    """A server makes one and leaves it."""
    script = f"truncate -s 1M {file} && losetup --find --show {file}"
    status, device, errors = lab.run("n1", "sh", "-c", script)
    assert status == 0, errors
    return _attached(device.strip())


def test_two_labs_side_by_side_and_down_leaves_nothing(tmp_path: Path) -> None:
    first = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    try:
        second = LabUnderTest.start(tmp_path / "b", "--servers", "1", "--bare")
        try:
            assert first.plan.cidr("private") != second.plan.cidr("private")
            assert "no route" not in second.bmc("n1", "status")
            assert first.bmc("n1", "status") == second.bmc("n1", "status") == "Chassis Power is on"
            left = [_loop_device(first, path) for path in ("/srv/d", "/var/d", "/run/d")]
            kept = _loop_device(second, "/srv/d")
            first.down()
            assert traces(first.directory) == []
            assert [path for path in left if path.exists()] == []
            assert kept.exists()
            assert second.server("n1")["state"] == "running"
        finally:
            second.down()
    finally:
        first.down()
    assert traces(second.directory) == []
    assert not kept.exists()
    assert not (tmp_path / "a").exists()


def test_power_off_detaches_what_the_server_left_and_nothing_else(tmp_path: Path) -> None:
    lab = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    strangers = tmp_path / "d"
    strangers.write_bytes(bytes(1 << 20))
    device = _run("losetup", "--find", "--show", str(strangers))
    try:
        strangers.unlink()
        own = [_loop_device(lab, path) for path in ("/var/d", "/run/d")]
        lab.lab("power", "n1", "off")
        assert [path for path in own if path.exists()] == []
        assert _attached(device).exists()
    finally:
        _run("losetup", "--detach", device)
        lab.down()


def test_a_reset_spares_devices_on_file_systems_that_were_mounted_meanwhile(tmp_path: Path) -> None:
    """The kernel gives the device numbers of a server's file systems to the next mounts."""
    lab = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    with ExitStack() as stack:
        stack.callback(lab.down)
        directory, strangers = lab.plan.node_directory("n1"), []
        before = power.read(directory)
        own = [_loop_device(lab, path).parent / "diskseq" for path in ("/var/d", "/run/d")]
        attachments = {path: path.read_text() for path in own}
        with power.locked(directory):  # delays the cleanup
            lab.run("n1", "sh", "-c", f"echo b >{firmware.KEYS}")
            events = lab.plan.cgroup / "n1/cgroup.events"
            eventually(lambda: "populated 0" in events.read_text(), "the server has ended", 60)
            for number in range(4):
                (mount := tmp_path / str(number)).mkdir()
                _run("mount", "-t", "tmpfs", "other", str(mount))
                stack.callback(_run, "umount", "--lazy", str(mount))
                (mount / "d").write_bytes(bytes(1 << 20))
                strangers.append(_run("losetup", "--find", "--show", str(mount / "d")))
                stack.callback(loops.detach, mount)
        eventually(lambda: power.read(directory) != before, "the server has booted", 60)
        assert [device for device in strangers if not _attached(device).exists()] == []
        assert [path for path, at in attachments.items() if path.read_text() == at] == []


def test_down_detaches_a_disk_without_a_file_system(tmp_path: Path) -> None:
    """Only the server's record proves whose it is: the engine behind its file dies first."""
    lab = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    backing = tmp_path / "d"
    backing.write_bytes(bytes(1 << 20))
    device = _run("losetup", "--find", "--show", str(backing))
    try:
        record = json.dumps({"node": device, "attachment": _attached(device).stat().st_ino})
        script = 'mkdir -p /run/clusterctl/raw && echo "$0" >/run/clusterctl/raw/data:.json'
        assert lab.run("n1", "sh", "-c", script, record)[0] == 0
        lab.down()
        eventually(lambda: not _run("losetup", "--associated", str(backing)), "it is detached", 60)
    finally:
        lab.down()
        if _run("losetup", "--associated", str(backing)):
            _run("losetup", "--detach", device)


def test_down_cleans_up_after_a_killed_up(tmp_path: Path) -> None:
    directory = tmp_path / "k"
    process = subprocess.Popen(
        [sys.executable, "-m", "clusterctl.app", "lab", "up", "--dir", str(directory)],
        cwd=SOURCE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        power = directory / "servers" / "n1" / "power.json"
        eventually(lambda: power.exists() and json.loads(power.read_text())["on"], "n1 is on", 60)
    finally:
        process.kill()
        process.wait(10)
    assert traces(directory)
    clusterctl("lab", "down", "--dir", str(directory))
    assert traces(directory) == []
    clusterctl("lab", "down", "--dir", str(directory), check=False)


def test_an_interrupted_up_takes_itself_down(tmp_path: Path) -> None:
    directory = tmp_path / "i"
    process = subprocess.Popen(
        [
            *(sys.executable, "-m", "clusterctl.app", "lab", "up", "--bare", "--servers", "1"),
            *("--dir", str(directory)),
        ],
        cwd=SOURCE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        start_new_session=True,
    )
    assert process.stdout is not None
    with process.stdout as lines:
        assert "run" in lines.readline()
        os.kill(process.pid, signal.SIGTERM)
        assert process.wait(60) == 130
    assert traces(directory) == []
    assert not (directory / "lab.json").exists()


_INTERRUPTED_DOWN = """
import os, pathlib, signal, subprocess, sys
from tests.support.lab.lab_under_test import LabUnderTest

class Interrupted(subprocess.Popen):
    def communicate(self, *args, **options):
        os.killpg(0, signal.SIGINT)  # as a terminal does
        return super().communicate(*args, **options)

subprocess.Popen = Interrupted
signal.signal(signal.SIGINT, signal.default_int_handler)
LabUnderTest(pathlib.Path(sys.argv[1])).down()
"""


def test_ctrl_c_ends_a_test_run_only_after_its_lab_is_removed(tmp_path: Path) -> None:
    lab = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    try:
        done = subprocess.run(
            [sys.executable, "-c", _INTERRUPTED_DOWN, str(lab.directory)],
            cwd=SOURCE,
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
            start_new_session=True,
        )
        assert traces(lab.directory) == [], done.stderr
        assert not lab.directory.exists(), done.stderr
        assert done.returncode == -signal.SIGINT, done.stderr
    finally:
        lab.down()


def test_a_start_that_is_interrupted_leaves_no_lab(tmp_path: Path, monkeypatch) -> None:
    lab, communicate = LabUnderTest(tmp_path / "a"), subprocess.Popen.communicate

    def interrupted(process, *args, **options):
        if "up" not in process.args:
            return communicate(process, *args, **options)
        eventually((lab.directory / "root.json").exists, "the lab's root process runs", 120)
        process.kill()  # `subprocess.run` would too, but waits only 0.25 s for the exit
        process.wait(60)
        raise KeyboardInterrupt

    monkeypatch.setattr(subprocess.Popen, "communicate", interrupted)
    try:
        with pytest.raises(KeyboardInterrupt):
            LabUnderTest.start(lab.directory, "--servers", "1", "--bare")
        assert traces(lab.directory) == []
    finally:
        lab.down()


def test_up_refuses_a_directory_that_holds_something_else(tmp_path: Path) -> None:
    (tmp_path / "servers").mkdir()
    done = clusterctl("lab", "up", "--dir", str(tmp_path), "--detach", check=False)
    assert done.returncode == 6
    assert "choose another --dir" in done.stderr
    assert (tmp_path / "servers").is_dir()


def test_up_twice_in_one_directory_is_refused(tmp_path: Path) -> None:
    lab = LabUnderTest.start(tmp_path / "a", "--servers", "1", "--bare")
    try:
        done = clusterctl("lab", "up", "--dir", str(lab.directory), "--detach", check=False)
        assert done.returncode == 6
        assert "lab down" in done.stderr
        assert lab.server("n1")["state"] == "running"
    finally:
        lab.down()
