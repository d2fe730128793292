"""Each call behaves alike, whether or not the build of Python has it."""

import os
import select
import signal
import subprocess
import sys

import pytest

from reconciler import syscalls

DEADLINE_S = 60.0


@pytest.fixture(autouse=True, params=["this build", "a portable build"])
def build(request, monkeypatch):
    def without_setsid(*arguments, setsid, **options):
        raise NotImplementedError

    if request.param == "a portable build":
        monkeypatch.delattr(os, "pidfd_open", raising=False)
        monkeypatch.delattr(os, "memfd_create", raising=False)
        monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
        monkeypatch.setattr(os, "posix_spawnp", without_setsid)


def test_a_process_is_signalled_and_awaited_through_its_descriptor():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        descriptor = syscalls.pidfd_open(child.pid)
        assert not os.get_inheritable(descriptor)
        assert not select.select([descriptor], [], [], 0)[0]
        syscalls.pidfd_send_signal(descriptor, signal.SIGTERM)
        assert select.select([descriptor], [], [], DEADLINE_S)[0]
    assert child.returncode == -signal.SIGTERM
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_send_signal(descriptor, signal.SIGTERM)
    os.close(descriptor)


def test_a_process_that_does_not_exist_has_no_descriptor():
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_open(2**22 + 1)  # above the largest pid_max


def test_a_file_in_memory_is_not_inherited():
    with os.fdopen(syscalls.memfd_create("test"), "w+b", buffering=0) as file:
        file.write(b"text")
        assert os.pread(file.fileno(), 9, 0) == b"text"
        assert not os.get_inheritable(file.fileno())


def test_the_returned_pid_leads_a_new_session(tmp_path):
    code = "import os; print(os.getpid(), os.getsid(0), os.environ['WORD'])"
    output = (os.POSIX_SPAWN_OPEN, 1, tmp_path / "out", os.O_WRONLY | os.O_CREAT, 0o600)
    argv = [sys.executable, "-c", code]
    pid = syscalls.spawn_in_session(argv, {"WORD": "a"}, file_actions=[output])
    assert os.waitpid(pid, 0) == (pid, 0)
    assert (tmp_path / "out").read_text() == f"{pid} {pid} a\n"
