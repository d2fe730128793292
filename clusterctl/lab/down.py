"""Removes all of a lab, whatever state it is in, for `clusterctl lab down`.

All processes of a lab are in one cgroup, and are killed together. Their namespaces, mounts, bridges
and virtual cables disappear with them. This module then removes the kernel objects that remain.
"""

import os
import shutil
import subprocess
import time
from pathlib import Path

from clusterctl.lab import fuse, loops, plan, power
from clusterctl.lab.root import ROOT_CGROUP

KILL_TIMEOUT_S = 15.0
INTERFACES = Path("/sys/class/net")
MADE = ("servers", "bmc", "secrets", "shared", "specs", "log")
FILES = ("control.sock", "context.yaml", "root.json", "lab.json")
MARKER = ".clusterctl-lab"  # says that the directories of MADE are a lab's, so may be deleted


def take_down(lab: plan.Plan, index_directory: Path, *, keep_files: bool = False) -> None:
    """Remove processes, cgroups, links, loop devices and (unless kept) files of the lab.

    A repeated call does no harm. Raise `LabError` if something cannot be removed.
    """
    own = loops.attached_on(set().union(*(power.own_file_systems(lab, node) for node in lab.nodes)))
    raw = [power.own_raw_devices(lab, node) for node in lab.nodes]
    fuse.abort(set().union(*(power.own_connections(lab, node) for node in lab.nodes)))
    try:
        for part in sorted(lab.cgroup.iterdir()) if lab.cgroup.is_dir() else ():
            if part.is_dir() and part.name != ROOT_CGROUP:
                _kill(part)
        _kill(lab.cgroup)
    finally:  # a repeated call could not find them: their records end with the servers
        for devices in raw:
            loops.drop(devices)
    for network in plan.NETWORKS:
        _delete_link(plan.host_interface(lab.lab_id, network))
    loops.detach(lab.directory, own)
    _remove_cgroup(lab.cgroup)
    entry = index_directory / str(lab.index)
    if entry.exists() and entry.read_text() == str(lab.directory):
        entry.unlink()
    if not keep_files:
        remove_files(lab.directory)
    for name in FILES:
        (lab.directory / name).unlink(missing_ok=True)
        (lab.directory / f"{name}.new").unlink(missing_ok=True)
    if not keep_files and lab.directory.exists() and not any(lab.directory.iterdir()):
        lab.directory.rmdir()


def remove_files(directory: Path) -> None:
    """Delete what an earlier lab left in `directory`. Refuse a directory that no lab made."""
    present = [name for name in MADE if (directory / name).exists()]
    if present and not (directory / MARKER).exists():
        raise plan.LabError(
            f"{directory} has a directory {present[0]!r} that was not created by a lab: choose "
            "another --dir"
        )
    for name in present:
        shutil.rmtree(directory / name, onerror=_gone_is_fine)
    (directory / MARKER).unlink(missing_ok=True)


def _gone_is_fine(function: object, path: str, info: tuple[object, BaseException, object]) -> None:  # noqa: ARG001
    if not isinstance(info[1], FileNotFoundError):
        raise info[1]


def _kill(cgroup: Path) -> None:
    deadline = time.monotonic() + KILL_TIMEOUT_S
    try:
        while "populated 1" in (cgroup / "cgroup.events").read_text():
            (cgroup / "cgroup.kill").write_text("1")
            if time.monotonic() > deadline:
                raise plan.LabError(f"the processes in {cgroup} did not exit after being killed")
            time.sleep(0.005)
    except FileNotFoundError:
        return


def _remove_cgroup(cgroup: Path) -> None:
    """Remove a cgroup. Processes that have just died keep it busy for a moment, so try again."""
    deadline = time.monotonic() + KILL_TIMEOUT_S
    while cgroup.exists():
        _kill(cgroup)  # a child of a killed `lab up` may have joined since the first kill
        try:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                Path(directory).rmdir()
        except OSError as error:
            if time.monotonic() > deadline:
                raise plan.LabError(f"{cgroup} cannot be removed: {error.strerror}") from error
            time.sleep(0.01)


def _delete_link(name: str) -> None:
    """Delete a veth end. The kernel may be removing it already, with its peer's namespace."""
    deadline, reason = time.monotonic() + KILL_TIMEOUT_S, ""
    while (INTERFACES / name).exists():
        if time.monotonic() > deadline:
            raise plan.LabError(f"the network interface {name} cannot be deleted: {reason}")
        command = ["ip", "link", "delete", name]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=15, check=False)
            reason = done.stderr.strip() or "it still exists"
        except subprocess.TimeoutExpired as error:
            reason = str(error)
        time.sleep(0.05)
