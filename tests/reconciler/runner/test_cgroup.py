"""Real cgroups, where this machine lets us create some."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from reconciler.runner import cgroup


def test_processes_in_a_threaded_cgroup_are_found(tmp_path: Path) -> None:
    """Such a cgroup does not list its processes (EOPNOTSUPP).

    A workload whose processes are unknown would never count as stopped.
    """
    made = cgroup.create(f"threaded-{tmp_path.name}-{os.getpid()}")
    if made is None:
        pytest.skip("this server lets nobody make cgroups")
    inner = Path(made, "inner")
    program = subprocess.Popen(["sleep", "1000"])
    try:
        Path(made, "cgroup.procs").write_text(str(program.pid))
        inner.mkdir()
        (inner / "cgroup.type").write_text("threaded")
        (inner / "cgroup.threads").write_text(str(program.pid))
        with pytest.raises(OSError, match="not supported"):
            (inner / "cgroup.procs").read_text()
        assert cgroup.members(made) == {program.pid}
    finally:
        program.send_signal(signal.SIGKILL)
        program.wait()
        cgroup.remove(made)
