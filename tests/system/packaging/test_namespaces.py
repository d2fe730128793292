"""No command for a server of the tests can run on the machine itself."""

import os
import select
import subprocess
from pathlib import Path

import pytest

from reconciler import syscalls
from tests.support.packaging.namespaces import Namespaces


def test_a_process_of_this_machine_is_no_server() -> None:
    before = len(list(Path("/proc/self/fd").iterdir()))
    with pytest.raises(RuntimeError, match="belongs to this machine"):
        Namespaces(os.getpid(), "mnt", "net")
    assert len(list(Path("/proc/self/fd").iterdir())) == before


@pytest.mark.integration
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_they_stay_those_of_the_server_when_its_pid_is_gone() -> None:
    argv = ("unshare", "--pid", "--fork", "--kill-child", "sh", "-c", "echo; exec sleep 60")
    with subprocess.Popen(argv, stdout=subprocess.PIPE) as outer:
        assert outer.stdout is not None
        outer.stdout.readline()
        (init,) = Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text().split()
        with Namespaces(int(init)) as server:
            echo = (*server.enter(), "sh", "-c", "echo $$")
            assert int(subprocess.run(echo, capture_output=True, check=True).stdout) < 10
            end = syscalls.pidfd_open(int(init))
            outer.kill()
            outer.wait()
            select.select([end], [], [], 10)  # it is killed a moment later
            os.close(end)
            late = subprocess.run(echo, capture_output=True, check=False)
            assert late.returncode != 0  # nowhere, rather than here
