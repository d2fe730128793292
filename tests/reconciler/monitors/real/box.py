"""Runs real servers in namespaces that end with their test.

The test itself enters the new network, which has only loopback: so each server has its usual port,
and reaches nothing. `/srv` and `/run` are in memory.
"""

import ctypes
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from reconciler.runner import tree
from tests.reconciler.monitors.probes_setup import self_signed

PASSWORD = "s3cret-of-the-test"
MARKS = [
    pytest.mark.long,
    pytest.mark.integration,
    pytest.mark.timeout(180),
    pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root"),
]
PATH = ":".join(
    [*map(str, Path("/usr/lib/postgresql").glob("*/bin")), "/usr/sbin:/usr/bin:/sbin:/bin"]
)
_CLONE_NEWNET = 0x40000000
_INIT = (
    "ip link set lo up; mount -t tmpfs none /srv; mount -t tmpfs -o mode=755 none /run; "
    "mount -t tmpfs none /dev/shm; chmod 755 /srv; echo ready; cat; exit"
)


class Box:
    """Commands run in `/srv`, where `crt` and `key` are a certificate for 127.0.0.1."""

    def __init__(self, init: int) -> None:
        self._init, self.srv = init, Path(f"/proc/{init}/root/srv")
        self_signed(self.srv)
        self.ca_file = str(self.srv / "crt")

    def needs(self, program: str) -> None:
        if not shutil.which(program, path=PATH):
            pytest.skip(f"{program} is not installed; make test-long installs it")

    def run(self, script: str) -> None:
        """Run a shell script. What it and its daemons write is in `log`."""
        enter = ["nsenter", "-t", str(self._init), "-m", "-p", "-i", "sh", "-ec"]
        script = f"cd /srv; exec >>log 2>&1 </dev/null\n{script}"
        ran = subprocess.run([*enter, script], env={"PATH": PATH}, timeout=90, check=False)
        assert ran.returncode == 0, self.log

    @property
    def log(self) -> str:
        return (self.srv / "log").read_text(errors="replace")

    def write(self, name: str, text: str) -> None:
        (self.srv / name).write_text(text)

    def signal(self, number: signal.Signals) -> None:
        """Signal the servers that were started here."""
        pids = [pid for pid in tree.below(self._init) if _name(pid) != "cat"]
        tree.signal_all(pids, number)

    @contextmanager
    def full(self) -> Iterator[None]:
        """Leave no room in `/srv`."""
        self.run(
            "mount -o remount,size=$(($(df -k --output=used /srv | tail -1) + 512))k /srv; "
            "head -c 64M /dev/zero >filler || true"
        )
        yield
        self.run("mount -o remount,size=1g /srv")


def _name(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip()
    except OSError:
        return ""


@contextmanager
def new_box() -> Iterator[Box]:
    libc = ctypes.CDLL(None)
    command = ["unshare", "--pid", "--ipc", "--fork", "--kill-child", "--mount-proc"]
    with Path("/proc/thread-self/ns/net").open() as home:
        assert libc.unshare(_CLONE_NEWNET) == 0
        try:
            with subprocess.Popen(
                [*command, "sh", "-ec", _INIT],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                env={"PATH": PATH},
            ) as holder:
                assert holder.stdout is not None
                assert holder.stdout.readline() == b"ready\n"
                children = Path(f"/proc/{holder.pid}/task/{holder.pid}/children")
                yield Box(int(children.read_text()))
        finally:
            assert libc.setns(home.fileno(), _CLONE_NEWNET) == 0
