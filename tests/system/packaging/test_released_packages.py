"""The packages of 0.1 and 0.2 meet servers that must not go back to them."""

import subprocess
from pathlib import Path

import pytest

from tests.support.faults.rolling_upgrade_setup import FIRST_RELEASE, SECOND_RELEASE, unpacked
from tests.support.lab.lab_under_test import SOURCE
from tests.system.packaging.installed_servers import InstalledServers, eventually, missing
from tests.system.packaging.installed_setup import servers as servers
from tests.system.packaging.page_walk import (
    Walk,
    answer,
    first_group,
    healthy,
    install,
    main_pid,
    make_cluster,
    make_pair,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing()), reason=missing() or "systemd servers can be made"),
    pytest.mark.timeout(1800),
]

RELEASES = (FIRST_RELEASE, SECOND_RELEASE)
REFUSED = "clusterctl-refuses-this-downgrade"
AS_IF_UPGRADED = """
import asyncio
from clusterctl.client.connection import CliContext, connected
from reconciler.ports.store import Delete, Transaction
async def main():
    async with connected(CliContext()) as one:
        await one.store.commit(Transaction((), (Delete(one.keys.protection),)))
asyncio.run(main())
"""


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """The packages, as those releases build them."""
    made = {}
    for release in RELEASES:
        source = unpacked(release, tmp_path_factory.mktemp(release))
        (source / ".venv").symlink_to(SOURCE / ".venv")
        argv = ["sh", "packaging/deb/build.sh"]
        done = subprocess.run(
            argv, cwd=source, capture_output=True, text=True, timeout=900, check=False
        )
        assert done.returncode == 0, done.stderr
        made[f"/root/{release}.deb"] = Path(done.stdout.splitlines()[-1]).read_bytes()
    return made


def refuses(walk: Walk, released: dict[str, bytes], advice: str) -> None:
    servers = walk.servers
    agent = main_pid(servers, "n2", "clusterctl-agent")
    for path, content in released.items():
        servers.put("n2", path, content, 0o644)
        done = servers.run("n2", "dpkg", "--install", path, check=False)
        assert (done.returncode, REFUSED in done.stderr, advice in done.stderr) == (1, True, True)
    done = servers.run("n2", "apt-get", "install", "-y", "--allow-downgrades", path, check=False)
    assert (done.returncode, REFUSED in done.stdout + done.stderr) == (100, True)
    assert walk.on("n2", "dpkg --audit clusterctl; dpkg --verify clusterctl | grep /opt; :") == ""
    assert main_pid(servers, "n2", "clusterctl-agent") == agent


def unprotect(walk: Walk) -> None:
    walk.servers.run("n1", "/opt/clusterctl/bin/python", "-c", AS_IF_UPGRADED)


def allows(walk: Walk) -> None:
    def is_installed() -> bool:  # the agent learns of the change a moment after the command
        argv = ("dpkg", "--install", f"/root/{SECOND_RELEASE}.deb")
        return not walk.servers.run("n2", *argv, check=False).returncode

    eventually(is_installed, "n2 is downgraded", timeout_s=300)
    assert walk.on("n2", "dpkg-query --show clusterctl").split() == ["clusterctl", "0.1.0"]


def test_a_released_group_rules_out_a_downgrade(
    servers: InstalledServers, package: Path, released: dict[str, bytes]
) -> None:
    walk = Walk(servers)
    install(walk, package)
    make_cluster(walk)
    refuses(walk, released, "protected store")
    unprotect(walk)
    first_group(walk)
    walk.on("n1", "clusterctl stop resource/web-server")  # its type cannot be released
    walk.on("n1", "clusterctl delete resource/web-server --yes")
    eventually(lambda: (answer(servers), healthy(walk)) == ("", "ok"), "only the address is left")
    walk.on("n1", "clusterctl drain n2 && clusterctl undrain n2")
    walk.on("n2", "cp /var/lib/clusterctl/store.json /root/")
    walk.on("n1", "clusterctl release web")
    knows = ("grep", "-q", "web/", "/var/lib/clusterctl/store.json")
    eventually(lambda: not servers.run("n2", *knows, check=False).returncode, "n2 knows of it")
    refuses(walk, released, "clusterctl adopt")
    # as if it had crashed just before the release
    walk.on("n2", "systemctl stop clusterctl-agent && cp /root/store.json /var/lib/clusterctl/")
    refuses(walk, released, "clusterctl adopt web")
    walk.on("n2", "systemctl start clusterctl-agent && clusterctl wait server/n2 --for online")
    walk.on("n2", "clusterctl adopt web")
    eventually(lambda: healthy(walk) == "ok", "web is adopted")
    allows(walk)


def test_a_pair_rules_out_a_downgrade(
    servers: InstalledServers, package: Path, released: dict[str, bytes]
) -> None:
    walk = Walk(servers)
    install(walk, package)
    make_pair(walk)
    unprotect(walk)
    refuses(walk, released, "cluster pair --off")
    walk.on("n1", "clusterctl cluster pair --off")
    allows(walk)
