"""Recurring work interns no PID or unique name, because Python 3.12 would never free it."""

import os
import sys
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

from clusterctl.sync import writers
from reconciler.adapters.linux import (
    container_clients,
    escapes,
    mount_table,
    other_managers,
    processes,
    unmanaged,
)
from reconciler.diagnostics import decisions, usage
from reconciler.fences import agent
from reconciler.procfs import PROC, ProcPath, process_directories


def _container_clients() -> object:
    with patch.object(container_clients, "_processes", return_value={os.getpid()}):
        return container_clients.clients_of(Mock())


SCANS = {
    "container clients": _container_clients,
    "escapes": lambda: escapes.escaped([Mock(cgroup="")]),
    "fence agent": lambda: agent._marked(b"no such mark"),
    "mounting": lambda: mount_table.under_way("/nowhere"),
    "mount users": lambda: list(mount_table.users("/nowhere")),
    "other managers": lambda: other_managers._is_local_daemon("keepalived", str(os.getpid()), ""),
    "process family": lambda: processes._family([]),
    "process table": processes._table,
    "unmanaged": lambda: unmanaged.find("nothing", "", ()),
    "usage": lambda: list(usage._processes()),
    "writers": lambda: list(writers._written_by_processes({})),
}


@pytest.fixture
def interned(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record what `pathlib` interns, and each name that it would intern on Python 3.12."""
    found, intern, to_text = [], sys.intern, Path.__str__
    monkeypatch.setattr(sys, "intern", lambda text: found.append(text) or intern(text))
    monkeypatch.setattr(Path, "__fspath__", lambda path: found.extend(path.parts) or to_text(path))
    name = Path.name.fget
    monkeypatch.setattr(Path, "name", property(lambda path: found.append(name(path)) or name(path)))
    return found


@pytest.mark.parametrize("scan", SCANS)
def test_a_scan_interns_no_pid(scan: str, interned: list[str]) -> None:
    SCANS[scan]()
    assert [name for name in interned if name.isdecimal()] == []


def test_the_name_of_a_decision_is_not_interned(tmp_path: Path, interned: list[str]) -> None:
    for name in ("01A", "01B"):
        decisions.write(tmp_path, name, 0.0, "summary", "whole")
    assert {"01A", "01B"}.isdisjoint(interned)


def test_it_reads_what_pathlib_reads() -> None:
    own, same = PROC / str(os.getpid()), Path("/proc/self")
    assert own in process_directories()
    assert PROC / "self" not in process_directories()
    assert (own / "cmdline").read_bytes() == (same / "cmdline").read_bytes()
    assert (own / "cwd").readlink() == str(Path.cwd())
    assert (own / "cwd").stat().st_ino == Path.cwd().stat().st_ino
    with pytest.raises(FileNotFoundError):
        (PROC / "0" / "fd").iterdir()


def test_a_process_name_need_not_be_utf_8(tmp_path: Path) -> None:
    (tmp_path / "comm").write_bytes(b"a\xff\n")
    assert (ProcPath(str(tmp_path)) / "comm").read_text() == "a\ufffd\n"
