"""Simulates the main board of one lab server. switch.py forks this process; it exits at power-off.

The board makes the server's namespaces, boots its init, and boots again when the server asks for a
reset with reboot(2). Standard library only. The board runs in the lab's network namespace, where
the other ends of the server's network cables are.
"""

import contextlib
import os
import signal
import traceback
from pathlib import Path
from typing import NoReturn, TextIO

from clusterctl.lab import init, kernel, links, loops, nspawn, plan, power
from clusterctl.lab.power import Ending

NAMESPACES = (
    kernel.CLONE_NEWNS
    | kernel.CLONE_NEWNET
    | kernel.CLONE_NEWUTS
    | kernel.CLONE_NEWIPC
    | kernel.CLONE_NEWPID
    | kernel.CLONE_NEWCGROUP
)


def boot(lab: plan.Plan, node: plan.Node) -> int:
    """Boot the server in a child process, and return the child's pid.

    The child's exit status is an `Ending`. Each boot needs a new child between the board process
    and init, because a process can create only one PID namespace.
    """
    directory = lab.node_directory(node.name)
    cgroup = lab.cgroup / node.name
    with power.locked(directory, power.MOUNTS_LOCK):
        pass  # an overlay cannot be mounted while the previous board keeps it open
    _remove_cgroups(cgroup)
    cgroup.mkdir(exist_ok=True)
    links.remove_cables(node)
    links.unmute(node)
    from_init, to_board = os.pipe()
    from_board, to_init = os.pipe()
    stage = os.fork()
    if stage == 0:
        os.close(from_init)
        os.close(to_init)
        _stage(lab, node, from_board, to_board)
    os.close(to_board)
    os.close(from_board)
    with os.fdopen(from_init) as answers, os.fdopen(to_init, "w") as go:
        pid = int(_answer(answers, "the server's namespaces cannot be created"))
        links.plug_cables(lab, node, pid)
        go.write("go\n")
        go.flush()
        boot_id, _, leader = _answer(answers, "the server's init exited during boot").partition(" ")
    pid = int(leader or pid)
    start = kernel.process_start(pid) or 0
    power.write(directory, power.Power(on=True, init=pid, start=start, boot_id=boot_id))
    power.note(directory, "on")
    return stage


def _answer(answers: TextIO, otherwise: str) -> str:
    """Return the next progress line from a booting server. Raise `LabError` if the boot failed."""
    line = answers.readline().strip()
    if not line or line.startswith("!"):
        raise plan.LabError(line[1:] or f"{otherwise}, see board.log")
    return line


def _stage(lab: plan.Plan, node: plan.Node, from_board: int, to_board: int) -> None:
    """Boot the server, wait until it stops, and exit with an `Ending` as the exit status.

    This runs in a child of the board process, and never returns.
    """
    try:
        # The server must not keep any handle from the host.
        low, high = sorted((from_board, to_board))
        os.closerange(3, low)
        os.closerange(low + 1, high)
        os.closerange(high + 1, 1024)
        (lab.cgroup / node.name / "cgroup.procs").write_text("0")
        if lab.boots_systemd(node):
            os._exit(nspawn.run(lab, node, from_board, to_board))
        kernel.unshare(NAMESPACES)
        child = os.fork()
        if child == 0:
            init.main(lab, node, from_board, to_board)
        os.write(to_board, f"{child}\n".encode())
        os.close(to_board)
        os.close(from_board)
        _, status = os.waitpid(child, 0)
        os._exit(_ending(status))
    except BaseException as error:  # noqa: BLE001 - a forked child must not return into its parent's code
        traceback.print_exc()
        with contextlib.suppress(OSError):
            os.write(to_board, f"!{error}\n".encode())
        os._exit(Ending.CRASHED)


def _ending(status: int) -> Ending:
    """Return the `Ending` for init's exit status.

    The kernel reports SIGHUP if the server asked to reboot, and SIGINT if it asked to power off.
    """
    if os.WIFSIGNALED(status):
        endings = {signal.SIGHUP: Ending.RESET, signal.SIGINT: Ending.POWERED_OFF}
        return endings.get(signal.Signals(os.WTERMSIG(status)), Ending.CRASHED)
    return Ending.CRASHED


def _remove_cgroups(cgroup: Path) -> None:
    """Remove the cgroups that the last boot made, which are all empty."""
    if cgroup.is_dir():
        for directory, _, _ in os.walk(cgroup, topdown=False):
            Path(directory).rmdir()


def live(lab: plan.Plan, node: plan.Node, ready: int) -> NoReturn:
    """Boot the server, and run until it powers off. Runs in the forked board; never returns.

    Write `ready`, or the reason for a failure, to the pipe `ready`.
    """
    status = 1
    try:
        log_directory = lab.node_directory(node.name) / "log"
        log_directory.mkdir(parents=True, exist_ok=True)
        log = os.open(log_directory / "board.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        os.setsid()
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(log, 1)
        os.dup2(log, 2)
        os.dup2(ready, 3)
        os.closerange(4, 1024)
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        (lab.cgroup / "lab" / "cgroup.procs").write_text("0")
        stage = boot(lab, node)
        os.write(3, b"ready\n")
        os.close(3)
        _run(lab, node, stage)
        status = 0
    except BaseException as error:  # noqa: BLE001 - a forked child must not return to its parent's code
        traceback.print_exc()
        with contextlib.suppress(OSError):
            os.write(3, f"{error}\n".encode())
    os._exit(status)


def _run(lab: plan.Plan, node: plan.Node, stage: int) -> None:
    """Wait until the server powers off, and boot it again whenever it reboots."""
    directory = lab.node_directory(node.name)
    while True:
        mine = power.read(directory)
        with power.held_file_systems(lab, node, nspawn.SEPARATE) as file_systems:
            _, status = os.waitpid(stage, 0)
            loops.drop(loops.attached_on(file_systems))
        ending = os.waitstatus_to_exitcode(status)
        with power.locked(directory):
            if power.read(directory) != mine or not mine.on:
                return  # somebody pressed a button meanwhile and has dealt with it
            power.stop(lab, node)
            if ending == Ending.POWERED_OFF:
                power.write(directory, power.Power(on=False))
            if ending != Ending.RESET:
                return
            stage = boot(lab, node)
