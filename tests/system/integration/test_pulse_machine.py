"""The machine's identity and its reset, which must never reach the machine that runs tests."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from reconciler.adapters.linux.machine import LinuxMachine
from reconciler.ports.machine import ResetRefused


def test_the_boot_id_is_made_once_and_then_read(tmp_path: Path) -> None:
    file = tmp_path / "run" / "boot-id"
    first = LinuxMachine(file).boot_id()
    assert LinuxMachine(file).boot_id() == first
    assert file.stat().st_mode & 0o777 == 0o600
    assert list(file.parent.iterdir()) == [file]
    file.unlink()  # lost with the power, as everything in /run
    assert LinuxMachine(file).boot_id() != first


def test_an_empty_boot_id_is_refused(tmp_path: Path) -> None:
    (tmp_path / "boot-id").touch()
    with pytest.raises(ValueError, match="is empty"):
        LinuxMachine(tmp_path / "boot-id")


async def test_a_reset_is_refused_to_whom_it_was_not_given(tmp_path: Path) -> None:
    with pytest.raises(ResetRefused, match="cannot stop web"):
        await LinuxMachine(tmp_path / "boot-id").reset("cannot stop web")


class Kernel:
    """Stands in for the kernel's ways to end a machine: `said` is what it was told, in order."""

    def __init__(self, directory: Path, *, initial: bool) -> None:
        self.said: list[str] = []
        self.trigger, self.namespace = directory / "sysrq-trigger", directory / "pid"
        self.trigger.touch()
        self._machine = LinuxMachine(
            directory / "boot-id",
            allow_reset=True,
            system_request=self.trigger,
            pid_namespace=Path("/proc/self/ns/net") if initial else self.namespace,
            reboot=self._reboot,
        )

    def _reboot(self, command: int) -> None:
        pressed = self.trigger.read_text() if self.trigger.is_file() else ""
        self.said += [*pressed, f"reboot {command:#x}"]
        raise ResetRefused("a stand-in")

    async def told(self, way: str) -> list[str]:
        with pytest.raises(ResetRefused):
            await getattr(self._machine, way)("cannot stop web")
        return self.said


@pytest.fixture
def _first_namespace(monkeypatch: pytest.MonkeyPatch) -> None:
    """This process's network namespace plays the initial PID namespace."""
    number = Path("/proc/self/ns/net").stat().st_ino
    monkeypatch.setattr("reconciler.adapters.linux.machine._INITIAL_PID_NAMESPACE", number)


@pytest.mark.usefixtures("_first_namespace")
async def test_a_reset_of_the_whole_machine_is_a_system_request_and_then_a_reboot(
    tmp_path: Path,
) -> None:
    """A reboot alone disarms the watchdog and waits for disks that hang."""
    assert await Kernel(tmp_path, initial=True).told("reset") == ["b", "reboot 0x1234567"]


async def test_inside_a_pid_namespace_no_system_request_is_made(tmp_path: Path) -> None:
    """It would restart the host. Neither does an unknown namespace count as the initial one."""
    kernel = Kernel(tmp_path, initial=False)
    assert await kernel.told("reset") == ["reboot 0x1234567"]
    kernel.namespace.touch()
    kernel.said.clear()
    assert await kernel.told("reset") == ["reboot 0x1234567"]
    await kernel.told("crash")
    assert kernel.trigger.read_text() == ""


@pytest.mark.usefixtures("_first_namespace")
async def test_without_the_system_request_key_the_reboot_is_left(tmp_path: Path) -> None:
    kernel = Kernel(tmp_path, initial=True)
    kernel.trigger.unlink()
    kernel.trigger.mkdir()  # nobody can open that for writing
    assert await kernel.told("reset") == ["reboot 0x1234567"]


# The real reboot(2), in a namespace of its own. The key is a file of the test: never the real one.
RESET = """
import asyncio, os, sys
from pathlib import Path
from reconciler.adapters.linux.machine import LinuxMachine
if os.getpid() != 1 or os.readlink("/proc/self/ns/pid") == sys.argv[1]:
    sys.exit("not in a PID namespace of its own: nothing was tried")
machine = LinuxMachine(Path(sys.argv[2]), allow_reset=True, system_request=Path(sys.argv[3]))
asyncio.run(machine.reset("test"))
"""


@pytest.mark.integration
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root: a PID namespace")
def test_a_reset_ends_exactly_its_own_pid_namespace(tmp_path: Path) -> None:
    own = str(Path("/proc/self/ns/pid").readlink())
    key = tmp_path / "sysrq-trigger"
    key.touch()
    files = [str(tmp_path / "boot-id"), str(key)]
    done = subprocess.run(
        ["unshare", "--pid", "--fork", sys.executable, "-c", RESET, own, *files],
        capture_output=True,
        text=True,
        timeout=30,
        check=False,
    )
    assert "nothing was tried" not in done.stderr
    assert "ResetRefused" not in done.stderr
    assert done.returncode in (-signal.SIGHUP, 128 + signal.SIGHUP), done
    assert key.read_text() == "", "the system request key reaches the host"
