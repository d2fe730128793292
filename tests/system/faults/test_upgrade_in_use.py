"""What users stored with an earlier release is there during its rolling upgrade, and afterwards.

Both releases offered mirrors; only the second offered accounts and synchronised files. A cluster of
the first gets those after its upgrade. The steps are those of docs/operating/upgrade.md.
"""

import json
import os
import shutil
import ssl
import subprocess
import sys
from pathlib import Path

import httpx2
import pytest

from tests.support.faults.rolling_upgrade_setup import (
    FIRST_RELEASE,
    MIRRORED,
    PATIENCE_S,
    SECOND_RELEASE,
    UpgradedCluster,
)
from tests.support.faults.rolling_upgrade_setup import cluster as cluster
from tests.support.lab.lab_under_test import COMMAND_TIMEOUT_S, SOURCE, needs_lab
from tests.support.mirror.pair import usable

pytestmark = [
    pytest.mark.timeout(1500),
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(
        SOURCE.is_relative_to("/tmp"), reason="servers of a lab have their own /tmp"
    ),
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

FOLDER, FILE = "/etc/shop", "/etc/shop/settings"
PASSWORD = "a password of the old release"
PORT = 7443
PROGRAM = (sys.executable, "-m", "clusterctl.app")
SPECS = f"""
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: settings}}
spec: {{group: db, type: config-sync, paths: [{{path: {FOLDER}}}]}}
---
apiVersion: clusterctl/v1
kind: Listener
metadata: {{name: api}}
spec: {{network: private, port: {PORT}, serve: [api]}}
"""
WRITE = """
import os, sys
descriptor = os.open(sys.argv[1] + ".tmp", os.O_CREAT | os.O_WRONLY, 0o640)
os.write(descriptor, sys.argv[2].encode())
os.close(descriptor)
os.rename(sys.argv[1] + ".tmp", sys.argv[1])
"""


def typed(cluster: UpgradedCluster, release: Path, *words: str, text: str = "") -> str:
    """Run a command with the command line of the release in that folder."""
    context = str(cluster.lab.directory / "context.yaml")
    done = subprocess.run(
        [sys.executable, "-m", "clusterctl.app", *words],
        cwd=release,
        env={**os.environ, "PYTHONPATH": str(release), "CLUSTERCTL_CONTEXT": context},
        input=text,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, f"{words}: {done.stderr}{done.stdout}"
    return done.stdout


def apply(cluster: UpgradedCluster, release: Path, specs: str) -> None:
    file = cluster.lab.directory / "specs.yaml"
    file.write_text(specs)
    typed(cluster, release, "apply", str(file), "--yes")
    cluster.wait_group(name="db", timeout_s=PATIENCE_S)


class Belongings:
    """Accounts, and a synchronised file of the group `db`, made by the release in a folder."""

    def __init__(self, cluster: UpgradedCluster, release: Path) -> None:
        self.cluster, self.text = cluster, "first"
        add = ("user", "add", "ann", "--role", "operator", "--group", "db")
        typed(cluster, release, *add, text=PASSWORD)
        self.token = typed(cluster, release, "token", "create", "graphs").strip()
        self.revoked = typed(cluster, release, "token", "create", "leaked").strip()
        typed(cluster, release, "token", "revoke", "leaked")
        cluster.must(cluster.owner("db"), "mkdir", FOLDER)
        self._write()
        apply(cluster, release, SPECS)
        self._wait_until_published()

    def edit(self) -> None:
        self.text = f"after {self.text}"
        self._write()
        self._wait_until_published()

    def restore_the_first_version(self) -> None:
        restore = ("config", "restore", "settings", "--to", "v1", "--timeout", "90s")
        self.cluster.must("n1", *PROGRAM, *restore)
        self.text = "first"

    def assert_intact(self) -> None:
        owner = self.cluster.owner("db")
        assert self.cluster.lab.output(owner, "cat", FILE) == self.text
        assert self.cluster.lab.output(owner, "stat", "-c", "%a", FILE) == "640\n"
        for server in self.cluster.servers:
            self._assert_accounts_work_on(server)

    def _write(self) -> None:
        program = (sys.executable, "-S", "-c", WRITE)
        self.cluster.must(self.cluster.owner("db"), *program, FILE, self.text)

    def _wait_until_published(self) -> None:
        diff = ("config", "diff", "settings", "--show-secrets")

        def is_published() -> bool:
            # After `store protect`, only a server has the key for the contents.
            _, change, errors = self.cluster.lab.run(self.cluster.owner("db"), *PROGRAM, *diff)
            print(errors, end="")
            return f"+{self.text}" in map(str.strip, change.splitlines())

        self.cluster.eventually(is_published, f"{self.text!r} is in the store", PATIENCE_S)

    def _assert_accounts_work_on(self, server: str) -> None:
        lab = self.cluster.lab
        trust = ssl.create_default_context(cafile=lab.directory / "secrets/pki/ca.crt")
        url = f"https://{lab.plan.server(server).addresses['private']}:{PORT}/api/v1"
        with httpx2.Client(base_url=url, verify=trust, trust_env=False, timeout=PATIENCE_S) as api:

            def is_up() -> bool:
                try:
                    return api.get("/status").status_code == 401
                except httpx2.TransportError:
                    return False

            self.cluster.eventually(is_up, f"the API of {server} answers", PATIENCE_S)
            for token, code in ((self.token, 200), (self.revoked, 401)):
                answer = api.get("/status", headers={"Authorization": f"Bearer {token}"})
                assert answer.status_code == code, f"{server}: {answer.text}"
            answer = api.post("/login", json={"name": "ann", "password": PASSWORD})
            assert answer.status_code == 200, f"{server}: {answer.text}"
            me = api.get("/me").json()
            assert (me["name"], me["role"], me["groups"]) == ("ann", "operator", ["db"]), server


def hand_over(cluster: UpgradedCluster, belongings: Belongings | None) -> None:
    """Move `db` to its other server, with a change that was made just before."""
    if belongings:
        belongings.edit()
    cluster.move("db", cluster.settled_secondary())
    cluster.rows_go_on()
    if belongings:
        belongings.assert_intact()


def finish_the_upgrade(cluster: UpgradedCluster) -> None:
    """Take the steps after the last server. From here on, a server also boots this release.

    The simulated hardware stays the old release's: the running lab loads part of it at each
    power-on, and that must fit the part that it has in memory.
    """
    hardware = cluster.first / "clusterctl/lab"
    kept = hardware.rename(cluster.first / "hardware")
    for part in ("specs", "reconciler", "clusterctl"):
        shutil.rmtree(cluster.first / part)
        shutil.copytree(SOURCE / part, cluster.first / part)
    shutil.copy(hardware / "examples.py", kept)  # the commands that read specs import it
    shutil.rmtree(hardware)
    kept.rename(hardware)
    for server in cluster.servers:
        cluster.must(server, *PROGRAM, "cluster", "refresh")
    cluster.must("n1", *PROGRAM, "store", "protect")


def crash_the_owner(cluster: UpgradedCluster) -> None:
    cluster.settled_secondary()
    owner = cluster.owner("db")
    boot = cluster.status(f"server/{owner}")["bootId"]
    cluster.break_("kill", owner)
    cluster.wait_group(name="db", not_on=owner, timeout_s=PATIENCE_S)
    cluster.rows_go_on()
    cluster.wait_new_boot(owner, boot)


@pytest.mark.parametrize("cluster", [FIRST_RELEASE, SECOND_RELEASE], indirect=True)
def test_rows_accounts_and_files_outlive_the_upgrade(cluster: UpgradedCluster) -> None:
    apply(cluster, cluster.first, MIRRORED)
    cluster.apply_group()
    cluster.wait_group(timeout_s=PATIENCE_S)
    cluster.beats_on(cluster.owner())
    is_offered = (cluster.first / "reconciler/config_sync").is_dir()
    belongings = Belongings(cluster, cluster.first) if is_offered else None
    hand_over(cluster, belongings)

    for server in ("n3", "n2", "n1"):
        cluster.upgrade(server)
        for _ in range(2):  # there and back: each release reads what the other has written
            hand_over(cluster, belongings)

    finish_the_upgrade(cluster)
    if not belongings:
        cluster.ctl("config", "allow")
        belongings = Belongings(cluster, SOURCE)
    belongings.assert_intact()
    belongings.edit()
    crash_the_owner(cluster)
    belongings.assert_intact()
    belongings.restore_the_first_version()
    belongings.assert_intact()
    hand_over(cluster, belongings)
    audit = json.loads(cluster.ctl("audit", "-o", "json").out)
    assert "leaked" in json.dumps(audit), "the audit has lost its oldest entries"
    cluster.assert_safe()
