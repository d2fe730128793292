"""Records the power state of a lab server, and powers the server off. `switch.py` powers it on.

A server is reported as *off* only after its init is killed, its PID namespace is empty, its links
are down and its loop devices are detached. A crashed server is still reported as *on*. This module
uses only the standard library.
"""

import contextlib
import errno
import fcntl
import json
import os
import time
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from enum import IntEnum
from pathlib import Path

from clusterctl.lab import fuse, kernel, loops, plan

KILL_TIMEOUT_S = 10.0
MOUNTS_LOCK = "mounts.lock"
_BOOT_MOUNTS = ("/", "/etc", "/var", "/run", "/tmp", "/dev", "/dev/shm", "/var/lib/clusterctl")  # noqa: S108


class Ending(IntEnum):
    """The way in which a lab server stopped, encoded as the exit status of its parent process."""

    RESET = 64
    POWERED_OFF = 65
    CRASHED = 66


@dataclass(frozen=True, slots=True)
class Power:
    """The power state of a server, as stored in DIRECTORY/servers/NAME/power.json.

    `init` is the host's pid of the server's PID 1, `start` its start time. Both are 0 if the server
    never ran.
    """

    on: bool = False
    init: int = 0
    start: int = 0
    boot_id: str = ""

    @property
    def running(self) -> bool:
        return self.on and self.init > 0 and kernel.process_start(self.init) == self.start


def read(directory: Path) -> Power:
    """Return the power state of the server whose files are in `directory`."""
    try:
        return Power(**json.loads((directory / "power.json").read_text()))
    except FileNotFoundError:
        return Power()


def note(directory: Path, what: str) -> None:
    """Append a JSON line {t, wall, power} to the server's power history.

    `t` is the monotonic time just after the change. The state `stopped` means that all processes of
    the server have exited, whatever the BMC reports.
    """
    line = {"t": time.monotonic(), "wall": time.time(), "power": what}
    path = directory / "power-history.jsonl"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    try:
        os.write(descriptor, json.dumps(line).encode() + b"\n")
    finally:
        os.close(descriptor)


def write(directory: Path, power: Power) -> None:
    for name, text in (
        ("power.json", json.dumps(asdict(power))),
        ("power.bit", f"{int(power.on)}\n"),  # the same for power.sh
    ):
        temporary = directory / f"{name}.new"
        temporary.write_text(text)
        temporary.replace(directory / name)


@contextlib.contextmanager
def locked(directory: Path, name: str = "power.lock") -> Iterator[None]:
    """Hold a lock of a server; by default the one that serialises changes of its power state."""
    descriptor = os.open(directory / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def off(lab: plan.Plan, node: plan.Node) -> None:
    """Power a lab server off. Raise `LabError` if it cannot be stopped."""
    directory = lab.node_directory(node.name)
    with locked(directory):
        stop(lab, node)
        write(directory, Power(on=False))
        note(directory, "off")


def crash(lab: plan.Plan, node: plan.Node) -> None:
    """Kill all processes of a server at once, like a kernel panic. The BMC still reports *on*."""
    with locked(lab.node_directory(node.name)):
        stop(lab, node)


def _outermost(lab: plan.Plan) -> int:
    """Return the pid of the lab's root process, or 0 if it does not run any more.

    The mount namespace of that process contains the host's mounts from when the lab started, and
    the lab's own mounts below the lab's directory.
    """
    try:
        state = json.loads((lab.directory / "root.json").read_text())
    except FileNotFoundError:
        return 0
    pid = int(state["pid"])
    return pid if kernel.process_start(pid) == state["start"] else 0


def own_connections(lab: plan.Plan, node: plan.Node) -> set[int]:
    """Return the FUSE connections that only this server has."""
    power = read(lab.node_directory(node.name))
    return fuse.connections(power.init, _outermost(lab) or os.getpid()) if power.running else set()


def own_raw_devices(lab: plan.Plan, node: plan.Node) -> dict[str, str]:
    """Return the loop devices of this server's disks without a file system, if it is running."""
    power = read(lab.node_directory(node.name))
    return loops.offered(power.init) if power.running else {}


def own_file_systems(lab: plan.Plan, node: plan.Node) -> set[int]:
    """Return the device numbers of file systems that only this server has: its memory and overlays.

    The result is empty if the server is not running, or if its mounts can no longer be read.
    """
    directory = lab.node_directory(node.name)
    power, root = read(directory), _outermost(lab)
    if not root or not power.running:
        return set()
    try:
        outside = loops.file_systems(root)
        inside = loops.file_systems(power.init)
    except OSError as error:
        if error.errno not in (errno.ENOENT, errno.ESRCH, errno.EINVAL):
            raise
        return set()  # one of them has just ended
    # a server sees what belongs to another one's directory as well
    return {
        number
        for number in inside
        if all(Path(target).is_relative_to(directory) for target in outside.get(number, ()))
    }


@contextlib.contextmanager
def held_file_systems(lab: plan.Plan, node: plan.Node, more: Iterable[str]) -> Iterator[set[int]]:
    """Keep the file systems with which the server booted open, and yield their device numbers.

    Once the server has stopped, the kernel would give those numbers to the next mounts on the host.
    `more` names further mount points. `MOUNTS_LOCK` is held meanwhile.
    """
    directory = lab.node_directory(node.name)
    init, numbers = read(directory).init, set()
    with locked(directory, MOUNTS_LOCK), contextlib.ExitStack() as stack:
        for path in (*_BOOT_MOUNTS, *more):
            with contextlib.suppress(OSError):  # the server has already stopped
                descriptor = os.open(f"/proc/{init}/root/{path}", os.O_PATH | os.O_CLOEXEC)
                stack.callback(os.close, descriptor)
                numbers.add(os.fstat(descriptor).st_dev)
        yield numbers & own_file_systems(lab, node)


def stop(lab: plan.Plan, node: plan.Node) -> None:
    """Kill all processes of the server. The caller must hold the server's power lock."""
    directory = lab.node_directory(node.name)
    power = read(directory)
    mounted = loops.mounted(power.init) if power.running else {}
    root = _outermost(lab)
    for device in loops.mounted(root) if root else ():
        mounted.pop(device, None)  # this machine's: servers see them, and they stay
    own = loops.attached_on(own_file_systems(lab, node))
    served = own_connections(lab, node)
    raw = own_raw_devices(lab, node)
    fuse.abort(served, first=lambda: kernel.kill_and_wait(power.init, power.start, 0.0))
    if power.init and not kernel.kill_and_wait(power.init, power.start, KILL_TIMEOUT_S):
        raise plan.LabError(f"{node.name}: its init (pid {power.init}) did not exit after SIGKILL")
    _empty_cgroup(lab.cgroup / node.name)
    for network in node.addresses:
        kernel.link_down(plan.port_name(node, network))
    loops.drop(raw)
    loops.detach(directory, own)
    if not loops.gone(mounted, KILL_TIMEOUT_S):
        raise plan.LabError(f"{node.name}: the kernel is still writing to its file systems")
    note(directory, "stopped")


def _empty_cgroup(cgroup: Path) -> None:
    """Kill what is left in the server's cgroup (nothing, as a rule) and wait until it is empty."""
    deadline = time.monotonic() + KILL_TIMEOUT_S
    try:
        while "populated 1" in (cgroup / "cgroup.events").read_text():
            (cgroup / "cgroup.kill").write_text("1")
            if time.monotonic() > deadline:
                raise plan.LabError(f"{cgroup}: the processes did not exit after being killed")
            time.sleep(0.001)
    except FileNotFoundError:
        return  # never powered on
