"""The playbook on three bare servers: it makes a cluster, tells no secret, and can be repeated."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from clusterctl.bootstrap import tokens
from tests.system.packaging.installed_servers import (
    BMC_PASSWORD,
    NAMES,
    InstalledServers,
    download,
    eventually,
    missing,
)
from tests.system.packaging.installed_setup import servers as servers
from tests.system.packaging.page_walk import INSTALL

pytestmark = [
    pytest.mark.integration,
    pytest.mark.long,
    pytest.mark.skipif(bool(missing()), reason=missing() or "systemd servers can be made"),
    pytest.mark.timeout(1200),
]

SOURCE = Path(__file__).parents[3]
PLAYBOOK = SOURCE / "packaging/ansible/install.yaml"


@pytest.fixture(scope="module")
def ansible() -> str:
    """Return the program, installed once beside the other tools if this machine lacks it."""
    folder = SOURCE / ".tools/ansible"
    program = shutil.which("ansible-playbook") or str(folder / "bin/ansible-playbook")
    if not Path(program).exists():
        subprocess.run([sys.executable, "-m", "venv", folder], timeout=120, check=True)
        install = [str(folder / "bin/pip"), "install", "-q", "ansible-core>=2.14,<2.20"]
        done = subprocess.run(install, capture_output=True, text=True, timeout=300, check=False)
        if done.returncode:
            pytest.skip(f"ansible-core cannot be installed: {done.stderr.strip()[-200:]}")
    return program


def inventory(servers: InstalledServers, package: Path, folder: Path) -> Path:
    (folder / "specs").mkdir()
    specs = re.search(r"```yaml\n(apiVersion.*?)```", INSTALL, flags=re.DOTALL)
    assert specs is not None
    (folder / "specs/cluster.yaml").write_text(servers.translated(specs[1]))
    hosts = {
        name: {
            "ansible_host": str(servers.init(name)),
            "clusterctl_addresses": [servers.translated(f"10.77.{n}.1{name[1]}") for n in (1, 2)],
        }
        for name in NAMES
    }
    variables = {
        "ansible_connection": "lab",
        "ansible_become": False,
        "ansible_python_interpreter": "/usr/bin/python3",
        "clusterctl_name": "demo",
        "clusterctl_private": servers.translated("10.77.1.0/24"),
        "clusterctl_public": "10.77.2.0/24",
        "clusterctl_packages": [str(package), str(download("etcd-server"))],
        "clusterctl_offline": True,
        "clusterctl_secrets": {"bmc": BMC_PASSWORD},
        "clusterctl_specs": str(folder / "specs"),
    }
    path = folder / "inventory.json"
    path.write_text(json.dumps({"clusterctl": {"hosts": hosts, "vars": variables}}))
    return path


def play(ansible: str, hosts: Path, *options: str) -> tuple[int, str]:
    settings = {
        "ANSIBLE_CONNECTION_PLUGINS": str(Path(__file__).with_name("ansible_connection")),
        "ANSIBLE_HOME": str(hosts.with_name("home")),
        "ANSIBLE_PIPELINING": "1",
        "LC_ALL": "C.UTF-8",
    }
    done = subprocess.run(
        [ansible, "-vv", "--diff", "-i", str(hosts), *options, str(PLAYBOOK)],
        env=os.environ | settings,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    print(done.stdout)  # pytest shows it if the test fails
    return done.returncode, done.stdout


def test_a_cluster_is_installed_once(
    ansible: str, package: Path, servers: InstalledServers, tmp_path: Path
) -> None:
    hosts = inventory(servers, package, tmp_path)
    status, output = play(ansible, hosts, "--limit", "n2")
    assert (status != 0, "on all servers at once" in output) == (True, True)

    status, output = play(ansible, hosts)
    assert status == 0
    journals = [servers.run(name, "journalctl", "--no-pager").stdout for name in NAMES]
    for text in (output, *journals):
        assert tokens.PREFIX not in text
        assert BMC_PASSWORD not in text

    def passed() -> set[tuple[str, str]]:
        checks = servers.run("n3", "clusterctl", "doctor", "-o", "json", check=False).stdout
        return {(c["id"], c["subject"]) for c in json.loads(checks) if c["result"] == "PASS"}

    wanted = {("quorum", "cluster"), ("witness", "cluster"), *(("agent", name) for name in NAMES)}
    eventually(lambda: wanted <= passed(), "three members and three agents run", 120)

    status, output = play(ansible, hosts)
    assert status == 0
    assert re.findall(r"^n\d +: ok=\d+ +changed=(\d+)", output, flags=re.MULTILINE) == ["0"] * 3
