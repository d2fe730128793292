"""When the launcher starts the spare, and how the agent ends it. A script stands in for etcd."""

import asyncio
import fcntl
import json
import os
import re
import shutil
import subprocess
import sys
import termios
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler import spare
from reconciler.adapters.etcd.spare import EtcdSpare
from reconciler.adapters.linux import spare_process
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.config import AgentConfig
from tests.support.lab.etcd_cluster import RELEASES, LoopClock
from tests.support.spare.rig import until

MEMBER = "abc1"
_ETCD = """#!/bin/sh
cd "$(dirname "$0")"
if [ "$1" = --version ]; then echo "etcd Version: $(cat reports)"; exit; fi
[ -e stubborn ] && trap '' TERM
echo >> started
read -r line
"""


class Machine:
    """The files of a holder. The script runs until its input is closed."""

    def __init__(self, root: Path) -> None:
        self.root, self.paths = root, spare.SparePaths(root, root / "state", root / "run")
        self.process, self.launchers = SpareProcess(self.paths), list[subprocess.Popen[bytes]]()
        for folder in (self.paths.own(""), self.paths.holder.parent, self.paths.asleep.parent):
            folder.mkdir(parents=True)
        (root / "etcd").write_text(_ETCD)
        (root / "etcd").chmod(0o700)
        (root / "reports").write_text("3.5.16")
        (root / "server.crt").write_text("leaf\n-----END CERTIFICATE-----\n")
        tls = {"cert-file": str(root / "server.crt"), "key-file": "server.key"}
        member = {"listen-peer-urls": "https://10.0.0.1:2380", "peer-transport-security": tls}
        self.paths.member_config.write_text(json.dumps(member))
        plan = {"member": MEMBER, "initial-cluster": "n1=https://10.0.0.1:2380"}
        self.paths.own("plan.json").write_text(json.dumps(plan))
        self.hold()

    def hold(self, member: str = MEMBER) -> None:
        self.paths.holder.write_text(json.dumps({"id": "1", "member": member}))

    def launch(self) -> subprocess.Popen[bytes]:
        places = (f"--{n}={getattr(self.paths, n)}" for n in ("configuration", "state", "run"))
        argv = [sys.executable, "-S", "-m", spare.MODULE, str(self.root / "etcd"), *places]
        self.launchers.append(
            subprocess.Popen(argv, stdin=subprocess.PIPE, cwd=Path(__file__).parents[3])
        )
        return self.launchers[-1]

    @property
    def starts(self) -> int:
        return len(spare.read_text(self.root / "started"))

    def run(self) -> subprocess.Popen[bytes]:
        before, launcher = self.starts, self.launch()
        assert self.does_start(launcher, before)
        return launcher

    def does_start(self, launcher: subprocess.Popen[bytes], before: int = 0) -> bool:
        """Return once the script runs, or the launcher has completed a whole check in vain."""
        for _ in range(3):
            until(lambda: self.starts > before or self._nudge(launcher), "the launcher waits")
            until(lambda: self.starts > before or self._has_read_nudge(launcher), "it has looked")
        return self.starts > before

    def _nudge(self, launcher: subprocess.Popen[bytes]) -> bool:
        assert launcher.poll() is None, "the launcher has ended"
        return self.process.is_waiting(nudge=True)

    def _has_read_nudge(self, launcher: subprocess.Popen[bytes]) -> bool:
        assert launcher.poll() is None, "the launcher has ended"
        try:
            fifo = os.open(self.paths.own("wake"), os.O_WRONLY | os.O_NONBLOCK)
        except OSError:  # it has become the script
            return False
        try:
            return fcntl.ioctl(fifo, termios.FIONREAD, bytes(4)) == bytes(4)
        finally:
            os.close(fifo)


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    made = Machine(tmp_path)
    yield made
    for launcher in made.launchers:
        launcher.kill()
        launcher.communicate()


def test_the_tested_lines_are_those_that_the_suite_runs() -> None:
    lines = set()
    for release in RELEASES:
        release.require()
        said = subprocess.check_output([release.etcd, "--version"], text=True, timeout=60)
        lines.update(re.findall(r"etcd Version: (\d+\.\d+)\.", said))
    assert lines == set(spare.TESTED_LINES)


@pytest.mark.parametrize("obstacle", ["no holder", "asleep", "other member", "damaged plan"])
def test_the_spare_starts_only_once_nothing_forbids_it(machine: Machine, obstacle: str) -> None:
    plan = machine.paths.own("plan.json").read_text()
    if obstacle == "no holder":
        machine.paths.holder.unlink()
    elif obstacle == "asleep":
        assert asyncio.run(machine.process.sleep())
    elif obstacle == "other member":
        machine.hold("ffff")
    else:
        machine.paths.own("plan.json").write_text("{}")
    launcher = machine.launch()
    assert not machine.does_start(launcher)
    assert not machine.process.is_running()

    machine.hold()
    machine.paths.own("plan.json").write_text(plan)
    machine.process.wake()
    assert machine.does_start(launcher)
    assert machine.process.is_running()


@pytest.mark.parametrize("version", ["3.3.27", "3.6.4", "3.50.1"])
def test_the_spare_does_not_start_on_an_untested_line(machine: Machine, version: str) -> None:
    (machine.root / "reports").write_text(version)
    assert not machine.does_start(machine.launch())
    config = AgentConfig(  # without certificates, so nothing is asked
        cluster="pair", server="n1", endpoints=("https://127.0.0.1:1",), pki_directory=machine.root
    )
    state = asyncio.run(
        EtcdSpare(config, machine.paths, machine.process, LoopClock()).state(MEMBER)
    )
    assert (
        state.problem == f"the spare member is tested with etcd 3.4 and 3.5, but etcd is {version}"
    )


def test_a_version_that_was_not_learned_is_asked_for_again(machine: Machine) -> None:
    """On a busy machine, `etcd --version` can time out."""
    (machine.root / "reports").write_text("")
    launcher = machine.launch()
    assert not machine.does_start(launcher)
    (machine.root / "reports").write_text("3.4.23")
    assert machine.does_start(launcher)


@pytest.mark.parametrize("content", [b"", b"\xff\xfe\0", b"[]", b'{"id": "", "member": ""}'])
def test_a_damaged_holder_file_is_still_a_holder_file(machine: Machine, content: bytes) -> None:
    """The agent can repair it only with the store, and the store may need the spare."""
    machine.paths.holder.write_bytes(content)
    assert machine.does_start(machine.launch())


def test_a_launcher_that_waited_for_the_lock_checks_again(machine: Machine) -> None:
    with machine.paths.own("lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        launcher = machine.launch()
        blocked = re.compile(rf"-> FLOCK +ADVISORY +WRITE +{launcher.pid} ")
        until(lambda: blocked.search(Path("/proc/locks").read_text()), "it has seen the file")
        assert asyncio.run(machine.process.sleep())
    assert not machine.does_start(launcher)


def test_a_spare_that_ignores_sigterm_is_killed(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spare_process, "STOP_TIMEOUT_S", 0.1)
    (machine.root / "stubborn").touch()
    launcher = machine.run()
    until(lambda: asyncio.run(machine.process.sleep()), "the spare has ended")
    assert launcher.wait(60) == -9


def test_a_spare_whose_folder_was_removed_is_found_and_ended(machine: Machine) -> None:
    """Otherwise it would go on voting after the holder has given the vote back."""
    launcher = machine.run()
    shutil.rmtree(machine.paths.own(""))
    assert machine.process.is_running()
    until(lambda: asyncio.run(machine.process.sleep()), "the spare has ended")
    assert launcher.wait(60) < 0


def test_the_directory_is_discarded_after_three_starts_that_did_not_catch_up(
    machine: Machine,
) -> None:
    data = machine.paths.data(MEMBER)
    data.mkdir()
    for _ in range(spare.MAX_FAILED_STARTS):
        machine.run().communicate()
        assert data.exists()
    machine.run()
    assert not data.exists()
    assert spare.failed_starts(machine.paths) == 1
