"""What is known of libvirt's domains without its daemon: processes, claims, definitions."""

import signal
import subprocess
from pathlib import Path

import pytest

from reconciler.adapters.linux.domains import LinuxDomains, read_definition
from reconciler.ports.domains import DomainClaim
from reconciler.ports.host import HostError


async def test_only_the_process_of_that_domain_is_ended(tmp_path: Path) -> None:
    domains = LinuxDomains(tmp_path, pid_files=tmp_path)
    stubborn = ["sh", "-c", "trap '' TERM; echo; read line", "guest=mail,debug-threads=on"]
    with subprocess.Popen(stubborn, stdin=-1, stdout=-1) as qemu:  # noqa: ASYNC220
        qemu.stdout.readline()
        for name in ("mail", "mai"):
            (tmp_path / f"{name}.pid").write_text(str(qemu.pid))
        await domains.end("mai", 0.0)
        assert domains.pid("mail") == qemu.pid
        await domains.end("mail", 0.01)
        assert domains.pid("mail") is None
        assert qemu.poll() == -signal.SIGKILL


def test_a_claim_that_cannot_be_read_does_not_count_as_none(tmp_path: Path) -> None:
    claim = DomainClaim("mail", 3, started=True)
    LinuxDomains(tmp_path).claim("machine", claim)
    assert LinuxDomains(tmp_path).claims() == {"machine": claim}
    (tmp_path / "domains/machine.json").write_text("{")
    with pytest.raises(HostError, match=r"machine\.json"):
        LinuxDomains(tmp_path).claims()


def test_a_definition_names_what_a_server_must_have() -> None:
    xml = b"""<domain type="kvm"><name>mail</name><devices><emulator>/usr/bin/kvm</emulator>
      <disk><source file="/srv/a"/></disk><disk><source dev="/dev/b"/></disk>
      <disk><source protocol="rbd" name="c"/></disk>
      <disk><source file="/srv/d.iso" startupPolicy="optional"/></disk>
      <interface><source bridge="br0"/></interface></devices></domain>"""
    found = read_definition(xml, "9.0.0", autostart=False)
    assert (found.program, found.needs_kvm) == ("/usr/bin/kvm", True)
    assert (found.images, found.bridges) == (("/srv/a", "/dev/b"), ("br0",))
