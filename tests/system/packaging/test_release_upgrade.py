"""Three servers go from Debian 12 to 13, one at a time, while a client uses the group.

Once by hand and once by `update run`, both along docs/operating/upgrade.md.
"""

import json
import re
import shlex
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.system.packaging.debian_release import debian_12
from tests.system.packaging.installed_servers import (
    NAMES,
    InstalledServers,
    eventually,
    missing,
)
from tests.system.packaging.page_walk import (
    Walk,
    answer,
    boot_id,
    first_group,
    healthy,
    make_cluster,
    section,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing("debootstrap")), reason=missing("debootstrap") or "can be run"),
    pytest.mark.timeout(3600),
]

SECTION = section("operating/upgrade.md", "From Debian 12 to 13")
UPDATE = section("operating/upgrade.md", "From Debian 12 to 13 with one command")
APT_TIMEOUT_S = 600.0
LONGEST_OUTAGE_S = 20.0
"""Planned moves take a second; the limit is for a machine with other work."""


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[InstalledServers]:
    made = InstalledServers(tmp_path / "lab", debian_12())
    made.command_timeout_s = APT_TIMEOUT_S
    try:
        made.start()
        yield made
    finally:
        made.stop()


def test_servers_are_upgraded_one_at_a_time(servers: InstalledServers, package: Path) -> None:
    upgrade_under_a_client(servers, package, upgrade_all)


def test_one_command_upgrades_all_servers(servers: InstalledServers, package: Path) -> None:
    upgrade_under_a_client(servers, package, run_update)


def upgrade_under_a_client(
    servers: InstalledServers, package: Path, upgrade: Callable[[InstalledServers], None]
) -> None:
    install = Walk(servers)
    try:
        for name in NAMES:
            servers.put(name, f"/root/{package.name}", package.read_bytes())
        install("each", f"apt-get install -y ./{package.name}")
        make_cluster(install)
        first_group(install)
        assert releases(servers) == ["12"] * 3
        with Client(servers) as client:
            upgrade(servers)
        assert client.longest_s < LONGEST_OUTAGE_S
        assert releases(servers) == ["13"] * 3
        assert told(servers, "fence_requested") == 0
        assert_members_agree(servers)
        owner = answer(servers)
        servers.crash(owner)  # and a failover still works
        eventually(lambda: answer(servers) in set(NAMES) - {owner}, "another server answers")
    except BaseException:  # raised again: whoever reads it needs the journals, too
        servers.tell_journals()
        raise


def run_update(servers: InstalledServers) -> None:
    """Put the page's script on every server, and type the page's command on one of them."""
    script, command = re.findall(r"```sh machine\n(.*?)```", UPDATE, flags=re.DOTALL)
    for name in NAMES:
        servers.put(name, "/root/to-trixie", script)
    grants = told(servers, "group_granted")
    servers.command_timeout_s = len(NAMES) * APT_TIMEOUT_S
    # n1 has the group, so it comes last. Its reboot ends the command, but not the update.
    watched = servers.run("n1", *shlex.split(command), check=False)
    assert "n1: rebooting" in watched.stdout, watched
    assert "is done (3 of 3" in servers.run("n2", "clusterctl", "update", "resume").stdout
    assert told(servers, "procedure_halted") == 0
    assert told(servers, "group_granted") == grants + 1


def upgrade_all(servers: InstalledServers) -> None:
    """Type the section for n3, then the part that names n3 for the two others as well."""
    for name in reversed(NAMES):
        text = SECTION if name == "n3" else re.sub(r"^n1# .*\n", "", SECTION, flags=re.MULTILINE)
        walk = Walk(servers, re.sub(r"\bn3\b", name, text))
        for where, command in walk.lines:
            type_line(walk, where, command)
        assert walk.open == []


def type_line(walk: Walk, where: str, command: str) -> None:
    """Type a line of the page and wait as a person would."""
    servers = walk.servers
    print(f"{time.strftime('%X')} {where}# {command}", flush=True)
    if command == "clusterctl status --check":
        eventually(lambda: healthy(walk, where) == "ok", "all is well", 120)
    before = boot_id(servers, where)
    output = walk(where, command)
    if "--simulate" in command:
        assert output == "it stays\n"
    if command == "systemctl reboot":
        eventually(lambda: boot_id(servers, where) not in ("", before), f"{where} is back", 120)


class Client:
    """Asks for the service all the time; knows the longest time without an answer."""

    def __init__(self, servers: InstalledServers) -> None:
        self.longest_s = 0.0
        self._servers = servers
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._ask, daemon=True)

    def __enter__(self) -> "Client":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()

    def _ask(self) -> None:
        last = time.monotonic()
        while not self._over.wait(0.2):
            if answer(self._servers):
                last = time.monotonic()
            self.longest_s = max(self.longest_s, time.monotonic() - last)


def releases(servers: InstalledServers) -> list[str]:
    """Return Debian's version on each server, where its Python and its store member are of it."""
    known = {"12": ("3.11", "3.4"), "13": ("3.13", "3.5")}
    found = []
    for name in NAMES:
        release = servers.run(name, "cut", "-d.", "-f1", "/etc/debian_version").stdout.strip()
        python, etcd = known[release]
        agent = servers.run(name, "systemctl", "show", "-P", "MainPID", "clusterctl-agent").stdout
        program = servers.run(name, "readlink", f"/proc/{agent.strip()}/exe").stdout
        assert program == f"/usr/bin/python{python}\n"
        assert f'"etcd-version":"{etcd}.' in journal_of_store(servers, name)
        found.append(release)
    return found


def journal_of_store(servers: InstalledServers, name: str) -> str:
    return servers.run(name, "journalctl", "-b", "-u", "clusterctl-etcd", "--no-pager").stdout


def told(servers: InstalledServers, event: str) -> int:
    found = json.loads(servers.run("n1", "clusterctl", "events", "-o", "json").stdout)
    return sum(each["name"] == event for each in found)


def assert_members_agree(servers: InstalledServers) -> None:
    """Each member has the same data, as etcd itself sums it up for one revision."""
    pki = "/etc/clusterctl/pki"
    etcdctl = (
        *(
            "env",
            "ETCDCTL_API=3",
            "etcdctl",
            "--write-out=json",
            "--endpoints=https://127.0.0.1:2379",
        ),
        *(f"--cacert={pki}/ca.crt", f"--cert={pki}/admin.crt", f"--key={pki}/admin.key"),
    )
    status = json.loads(servers.run("n1", *etcdctl, "endpoint", "status").stdout)
    revision = status[0]["Status"]["header"]["revision"]
    words = ("endpoint", "hashkv", "--cluster", f"--rev={revision}")
    sums = json.loads(servers.run("n1", *etcdctl, *words).stdout)
    # A member answers once for each of its networks.
    assert len({each["HashKV"]["header"]["member_id"] for each in sums}) == len(NAMES), sums
    assert len({each["HashKV"]["hash"] for each in sums}) == 1, sums
