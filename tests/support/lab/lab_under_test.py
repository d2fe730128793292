"""A real lab as a test sees it: `clusterctl lab …` in, JSON out. Used by lab and bootstrap tests,
and free for any other test that needs installed servers."""

import asyncio
import contextlib
import io
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from clusterctl import app
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.settings import Choice
from clusterctl.lab import inside, plan, up
from clusterctl.views.cluster_state import read_run
from clusterctl.views.stored import StoredRecords
from reconciler.config_sync.encryption import files_keys
from tests.support.lab.signals import deferred_signals

SOURCE = Path(__file__).parents[3]
TOOLS = (str(SOURCE / ".tools/usr/bin"),)
COMMAND_TIMEOUT_S = float(os.environ.get("LAB_TIMEOUT_S", "170"))
WAIT_S = 30.0


def missing(*, systemd: bool = False) -> str:
    """Return why no lab can be made here, or nothing."""
    if os.geteuid() != 0:
        return "needs root"
    try:
        up.require_programs(TOOLS, systemd=systemd)
        plan.find_cgroup_root()
    except plan.LabError as error:
        return str(error)
    return ""


needs_lab = [
    pytest.mark.integration,
    pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made"),
    pytest.mark.timeout(600),
]
needs_systemd_lab = [
    pytest.mark.integration,
    pytest.mark.skipif(
        bool(missing(systemd=True)), reason=missing(systemd=True) or "such a lab can be made"
    ),
    pytest.mark.timeout(600),
]


def clusterctl(
    *arguments: str,
    check: bool = True,
    timeout_s: float = COMMAND_TIMEOUT_S,
    own_session: bool = False,
) -> subprocess.CompletedProcess[str]:
    """Run one command line, as a user types it. With `own_session`, Ctrl-C misses it."""
    done = subprocess.run(
        [sys.executable, "-m", "clusterctl.app", *arguments],
        cwd=SOURCE,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=timeout_s,
        check=False,
        start_new_session=own_session,
    )
    if check:
        assert done.returncode == 0, f"{arguments}: {done.stderr}{done.stdout}"
    return done


def in_process(*arguments: str) -> tuple[int, str, str]:
    """The same without a new process, which costs half a second: exit status, stdout, stderr."""
    output, errors = io.StringIO(), io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
        status = app.run(arguments)
    return status, output.getvalue(), errors.getvalue()


def eventually(condition: Callable[[], bool], what: str, timeout_s: float = WAIT_S) -> None:
    """Wait until it holds; fails with `what` after `timeout_s`."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"not within {timeout_s:.0f} s: {what}"
        time.sleep(0.05)


def keys_in(cluster_key: str) -> tuple[list[str], list[str]]:
    """Return the keys for heartbeats and for files. Servers with equal keys can have different
    texts: a key that follows from a present heartbeat key may or may not be listed."""
    return json.loads(cluster_key)["keys"], files_keys(cluster_key)


def traces(directory: Path) -> list[str]:
    """Return everything of a lab that is still on this machine."""
    found = [
        entry.name
        for entry in Path("/sys/class/net").iterdir()
        if plan.lab_id(directory) in entry.name
    ]
    cgroup = plan.find_cgroup_root() / plan.cgroup_name(directory)
    found += [str(cgroup)] if cgroup.exists() else []
    found += [
        line
        for line in Path("/proc/self/mounts").read_text().splitlines()
        if str(directory) in line
    ]
    for process in Path("/proc").glob("[0-9]*"):
        try:
            command = (
                (process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
            )
            mounts = (process / "mounts").read_text()
        except OSError:
            continue
        if str(directory) in mounts or ("clusterctl.lab" in command and str(directory) in command):
            found.append(f"{process.name} {command}")
    for backing in Path("/sys/block").glob("loop*/loop/backing_file"):
        found += [line for line in backing.read_text().splitlines() if str(directory) in line]
    return found


@dataclass(frozen=True)
class LabUnderTest:
    directory: Path

    @classmethod
    def start(cls, directory: Path, *options: str) -> "LabUnderTest":
        up = ("lab", "up", "--dir", str(directory), "--detach", "-o", "json", *options)
        try:
            # A pair reboots both servers in drills.
            done = clusterctl(*up, check=False, timeout_s=2 * COMMAND_TIMEOUT_S)
        except BaseException:  # an interrupt or a timeout kills `lab up` before it can clean up
            cls(directory).down("--keep-files")  # its logs show why it took so long
            raise
        assert done.returncode == 0, f"{up}: {done.stderr}{done.stdout}"
        return cls(directory)

    @classmethod
    @contextlib.contextmanager
    def running(
        cls, directory: Path, *options: str, shown: Sequence[Sequence[str]] = ()
    ) -> Iterator["LabUnderTest"]:
        """A lab, and the context of `clusterctl`, as long as the block; then the output of the
        commands `shown` is printed, which pytest shows of tests that failed.

        The block begins when every agent is online, which `lab up` does not wait for.
        """
        lab = cls(directory)
        try:
            cls.start(directory, *options)
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv("CLUSTERCTL_CONTEXT", str(directory / "context.yaml"))
                patch.setenv("CLUSTERCTL_LAB", str(directory))
                try:
                    if "--bare" not in options:
                        servers = (f"server/{node.name}" for node in lab.plan.servers)
                        clusterctl("wait", *servers, "--for", "online", "--timeout", "2m")
                    yield lab
                finally:
                    for command in shown:
                        print(clusterctl(*command, check=False).stdout)
        finally:
            lab.down()

    def down(self, *options: str) -> None:
        """Remove the lab, even if Ctrl-C arrives meanwhile.

        A caller may delete the directory next, and a lab without `lab.json` cannot be removed.
        """
        with deferred_signals():
            if (self.directory / "lab.json").exists():
                clusterctl("lab", "down", "--dir", str(self.directory), *options, own_session=True)

    @property
    def plan(self) -> plan.Plan:
        return plan.load(self.directory)

    def records(self) -> StoredRecords:
        """Read the store's runtime records, for a precondition that no command shows."""
        cli = CliContext(Choice(context=str(self.directory / "context.yaml")))

        async def read() -> StoredRecords:
            async with connected(cli) as connection:
                return await read_run(connection)

        return asyncio.run(read())

    def lab(self, command: str, *arguments: str) -> dict[str, Any]:
        """`clusterctl lab COMMAND …`, its JSON."""
        options = ("--dir", str(self.directory), "-o", "json")
        status, output, errors = in_process("lab", command, *options, *arguments)
        assert status == 0, f"{command} {arguments}: {errors}"
        answer: dict[str, Any] = json.loads(output)
        return answer

    def run(self, node: str, *argv: str) -> tuple[int, str, str]:
        """Exit status, stdout, stderr of a program on a server."""
        lab = self.plan
        done = inside.run_on(lab, lab.node(node), argv, timeout_s=COMMAND_TIMEOUT_S)
        return done.returncode, done.stdout, done.stderr

    def output(self, node: str, *argv: str) -> str:
        """Of a program on a server that must succeed."""
        code, out, error = self.run(node, *argv)
        assert code == 0, f"{node} {argv}: {error}{out}"
        return out

    def exec(self, node: str, *argv: str) -> tuple[int, str, str]:
        """The same through `clusterctl lab exec -o json`."""
        options = ("--dir", str(self.directory), "-o", "json")
        done = clusterctl("lab", "exec", *options, node, "--", *argv, check=False)
        assert done.stdout, done.stderr
        answer = json.loads(done.stdout)
        return answer["returncode"], answer["stdout"], answer["stderr"]

    def server(self, name: str) -> dict[str, Any]:
        found = [each for each in self.lab("status")["servers"] if each["name"] == name]
        server: dict[str, Any] = found[0]
        return server

    @contextlib.contextmanager
    def without_power(self, server: str) -> Iterator[None]:
        """Keep a server off for the block, then wait until its fence has powered it on.

        A server that a test powers on by itself is fenced while it boots, if that takes longer
        than `stallTolerance`.
        """
        self.lab("bmc", server, "dead")
        self.lab("power", server, "off")
        yield
        self.lab("bmc", server, "ok")
        eventually(
            lambda: self.lab("power", server, "status")["running"],
            f"the fence has powered {server} on",
            COMMAND_TIMEOUT_S,
        )

    def bmc(self, server: str, action: str) -> str:
        """`ipmitool … chassis power ACTION` from this machine; its output, errors included."""
        node = self.plan.server(server)
        done = subprocess.run(
            [
                *("ipmitool", "-I", "lanplus", "-C", "3", "-N", "1", "-R", "1"),
                *("-H", node.bmc_address, "-U", plan.BMC_USER),
                *("-f", str(self.plan.password_file(server)), "chassis", "power", action),
            ],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        return (done.stdout + done.stderr).strip()

    def reaches(self, node: str, address: str, port: int = 2379) -> bool:
        """Whether a TCP connection can be made from a node within a second."""
        program = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 1)"
        code, _, _ = self.run(node, "python3", "-c", program, address, str(port))
        return code == 0
