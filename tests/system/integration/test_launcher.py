"""The launcher with each real etcd: the peer port is restricted, and the member always starts."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from clusterctl.bootstrap import certificates, etcd_member, first_server, launcher, member_process
from clusterctl.host.facts import Facts
from clusterctl.host.layout import Layout
from reconciler.adapters.etcd import handshake
from reconciler.adapters.etcd.member_files import member_facts
from tests.support.lab.etcd_cluster import RELEASES
from tests.support.ports import free_ports

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]
ADDRESS = "127.0.1.1"
LAUNCHER = (sys.executable, "-m", launcher.MODULE)


class Member:
    """A store of one member, as `init` writes it."""

    def __init__(self, root: Path) -> None:
        self.layout, self.log = Layout(root), root / "etcd.log"
        client, peer = free_ports(2)
        self.facts = Facts(
            cluster="demo",
            networks={"private": "127.0.1.0/24"},
            etcd_heartbeat_ms=20,
            etcd_election_ms=200,
            client_port=client,
            peer_port=peer,
        )
        self.layout.prepare()
        authority = certificates.make_authority("demo")
        self.layout.certificate("ca").write_bytes(authority.pem)
        identity = first_server.Identity("n1", (ADDRESS,))
        first_server.write_certificates(self.layout, authority, identity)
        text = etcd_member.member_config(self.layout, self.facts, "n1", (ADDRESS,), None)
        self.config: dict[str, Any] = json.loads(text)
        self.write()

    def write(self, **added: object) -> None:
        self.layout.etcd_config.write_text(json.dumps({**self.config, **added}))

    @asynccontextmanager
    async def running(self, prefix: Sequence[str] = LAUNCHER) -> AsyncIterator[str]:
        """Yield etcd's command line once it answers."""
        argv = [*prefix, "etcd", "--config-file", str(self.layout.etcd_config)]
        with self.log.open("wb") as log:
            process = subprocess.Popen(argv, stdout=log, stderr=log)  # noqa: ASYNC220
        url = etcd_member.client_url(ADDRESS, self.facts)
        admin = first_server.open_admin(self.layout, (url,))
        try:
            await admin.wait_until_answers(60)
            assert member_process.running(self.layout) == {process.pid}
            yield await asyncio.to_thread(Path(f"/proc/{process.pid}/cmdline").read_text)
        finally:
            await admin.close()
            process.kill()
            process.wait()

    async def is_open(self) -> bool | None:
        """Return what `doctor` is told of the peer port."""
        found = await handshake.tested(member_facts(self.layout.configuration), self.layout.pki)
        assert found is not None
        return found.ignores_members_only


def use(release: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    release.require()
    monkeypatch.setenv("PATH", str(Path(release.etcd).parent), prepend=os.pathsep)


@pytest.fixture(params=RELEASES, ids=str)
def member(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Member:
    use(request.param, monkeypatch)
    return Member(tmp_path)


def is_old() -> bool:
    return etcd_member.installed_version() < launcher.KEY_SINCE


async def test_the_port_is_restricted_and_added_keys_count(
    member: Member, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("ETCD_NAME", "other")  # beside --name, etcd would refuse to start
    member.write(**{"wal-dir": str(tmp_path / "wal"), "log-outputs": ["stderr"]})
    async with member.running() as command:
        assert await member.is_open() is False
    assert ("--peer-cert-allowed-hostname=localhost" in command) == is_old()
    assert list((tmp_path / "wal").glob("*.wal"))


@pytest.mark.long
@pytest.mark.parametrize(
    "added", [{"grpc-keepalive-timeout": 20 * 10**9}, {"cert-file": "/ignored"}, {"max-wals": None}]
)
async def test_a_key_without_a_flag_starts_etcd_with_the_file(
    member: Member, added: dict[str, object]
) -> None:
    member.write(**added)
    async with member.running():
        assert await member.is_open() is is_old()
    assert (next(iter(added)) in member.log.read_text().splitlines()[0]) == is_old()


@pytest.mark.long
async def test_yaml_and_a_start_without_the_launcher_work(member: Member) -> None:
    async with member.running(prefix=()):
        assert await member.is_open() is is_old()
    lines = (f"{key}: {json.dumps(value)}\n" for key, value in member.config.items())
    member.layout.etcd_config.write_text("".join(lines))
    async with member.running() as command:
        assert "--config-file" in command


@pytest.mark.long
async def test_the_file_of_one_release_serves_the_others(
    member: Member, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for number, release in enumerate(RELEASES):
        use(release, monkeypatch)
        member.write(**{"data-dir": str(tmp_path / f"data-{number}")})
        async with member.running():
            assert await member.is_open() is False


def test_flags_that_etcd_refuses_are_not_used(tmp_path: Path) -> None:
    etcd, config = tmp_path / "etcd", tmp_path / "etcd.yaml"
    etcd.write_text(
        '#!/bin/sh\ncase $1 in --version) echo "etcd Version: 3.4.0";;\n'
        '--config-file) echo started;; *) echo "flag not defined" >&2; exit 2;; esac\n'
    )
    etcd.chmod(0o755)
    config.write_text(json.dumps({"peer-transport-security": {"allowed-hostname": ["localhost"]}}))
    argv = [*LAUNCHER, str(etcd), "--config-file", str(config)]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True)
    assert done.stdout == "started\n"
    assert "flag not defined" in done.stderr


def test_no_restriction_is_written_that_keeps_etcd_from_starting(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = Member(tmp_path)
    own = {**member.config, "peer-transport-security": {"allowed-cn": ["n1"]}}
    assert etcd_member.updated(own, member.facts) == own
    monkeypatch.setattr(etcd_member, "installed_version", lambda: (3, 5, 14))
    assert "allowed-hostname" not in json.dumps(etcd_member.updated(member.config, member.facts))
