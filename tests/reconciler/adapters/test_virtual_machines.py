"""Calls to a QEMU that is there, but too slow to answer."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.linux import virtual_machines
from reconciler.adapters.linux.virtual_machines import LinuxVirtualMachines
from reconciler.ports.host import HostError
from reconciler.ports.virtual_machines import CONTROL


@pytest.fixture
def slow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LinuxVirtualMachines]:
    """A machine whose QEMU listens as the real one does, and accepts nobody."""
    monkeypatch.setattr(virtual_machines, "CALL_TIMEOUT_S", 0.05)
    directory = tmp_path / "machines/mail"
    directory.mkdir(parents=True)
    monkeypatch.chdir(directory)  # the path of a socket must be short
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(CONTROL)
        listener.listen(1)
        yield LinuxVirtualMachines(tmp_path)


async def test_a_slow_machine_is_never_taken_for_none(slow: LinuxVirtualMachines) -> None:
    for _ in range(5):
        with pytest.raises(HostError, match="does not answer"):
            await slow.status("mail")
    assert await slow.status("other") is None
