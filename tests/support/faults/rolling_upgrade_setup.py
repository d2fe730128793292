"""Setup that `test_rolling_upgrade.py` shares with other tests."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.faults.cluster_under_test import ClusterUnderTest
from tests.support.faults.fixtures import KEEP
from tests.support.lab.lab_under_test import COMMAND_TIMEOUT_S, SOURCE, LabUnderTest

FIRST_RELEASE, SECOND_RELEASE = "dc5d2a4", "a825891"
PATIENCE_S = 90.0
ENGINE_SETTINGS, OLD_PEER_TIMEOUT_S = "/run/clusterctl/mirrors/data/settings.json", 2.0
# Rows on a mirrored disk: each one is on disk before it is counted in the file beside it.
ROWS = """
import os, struct, time
rows = os.open("/srv/data/rows", os.O_CREAT | os.O_RDWR)
counted = os.open("/srv/counted", os.O_CREAT | os.O_WRONLY)
number = os.fstat(rows).st_size // 8
while True:
    number += 1
    os.pwrite(rows, struct.pack("<Q", number), 8 * (number - 1))
    os.fsync(rows)
    os.pwrite(counted, b"%020d" % number, 0)
    time.sleep(0.01)
"""
MIRRORED = f"""
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: db}}
spec: {{servers: [n2, n3]}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: data}}
spec:
  group: db
  type: mirror-disk
  file: /var/lib/clusterctl/data.img
  size: 64MiB
  mountPoint: /srv/data
  formatConsent: first-build
  startTimeout: 60s
  stopTimeout: 60s
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: rows}}
spec:
  group: db
  type: application
  dependsOn: [data]
  command: {json.dumps([sys.executable, "-S", "-c", ROWS])}
"""


def unpacked(release: str, directory: Path) -> Path:
    """Unpack a release; it uses the programs of this checkout."""
    done = subprocess.run(
        ["git", "-C", str(SOURCE), "archive", release],
        capture_output=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    if done.returncode:
        pytest.skip(f"the history has no {release}: git fetch --unshallow")
    directory.mkdir(parents=True, exist_ok=True)
    # `tarfile` has no extraction filters in Debian 12's Python, and warns without one from 3.12 on.
    subprocess.run(
        ["tar", "-x", "--no-same-owner", "--no-same-permissions", "-C", str(directory)],
        input=done.stdout,
        timeout=COMMAND_TIMEOUT_S,
        check=True,
    )
    (directory / ".tools").symlink_to(SOURCE / ".tools")
    return directory


class UpgradedCluster(ClusterUnderTest):
    """Every server has its files in `first`, whatever its release; `upgraded` have today's."""

    first: Path
    upgraded: set[str]

    def upgrade(self, server: str) -> None:
        self.must(server, "mount", "--bind", str(SOURCE), str(self.first))
        self.upgraded.add(server)
        self.restart_agent(server)

    def downgrade(self, server: str) -> None:
        self.must(server, "umount", str(self.first))
        self.upgraded.remove(server)
        self.restart_agent(server)

    def must(self, server: str, *argv: str) -> None:
        self.lab.output(server, *argv)

    def restart_agent(self, server: str) -> None:
        """What runs must run on, and the server be as before."""
        self.beats_on(self.owner())
        life, owner, began = self.last_run(), self.owner(), time.time()
        boot = self.status(f"server/{server}")["bootId"]
        self.break_("kill", f"{server}/agent")
        # The server stays online on the old agent's session.
        self.wait_event("session_created", began, PATIENCE_S, boot_id=boot)
        self.wait_servers()
        self.ctl("wait", f"server/{server}", "--for", "online", "--timeout", "60s")
        self.beats_on(owner)
        assert self.last_run().pid == life.pid, self.story()

    def move(self, group: str, server: str) -> None:
        answer = self.ctl("move", f"group/{group}", "--to", server, "--timeout", "60s", check=False)
        why = self.ctl("why", f"group/{group}", check=False).out if answer.status else ""
        assert answer.status == 0, f"{answer.err}\n{why}\n{self.story()}"

    def is_in_sync(self) -> bool:
        answer = self.ctl("mirror", "status", "data", "-o", "json", check=False)
        found = json.loads(answer.out) if answer.status == 0 else {}
        mirror = found[0] if isinstance(found, list) else found
        return len(mirror.get("holders", ())) == 2

    def settled_secondary(self) -> str:
        """Wait until the secondary can take over. An upgraded agent first restarts its engine."""
        server = "n3" if self.owner("db") == "n2" else "n2"

        def has_new_engine() -> bool:
            code, text, _ = self.lab.run(server, "cat", ENGINE_SETTINGS)
            return code == 0 and json.loads(text)["timeout_s"] > OLD_PEER_TIMEOUT_S

        if server in self.upgraded:
            self.eventually(has_new_engine, f"{server} has restarted its engine", PATIENCE_S)
            for _ in range(2):  # the second row was written after the old engine had ended
                self.rows_go_on()
        self.eventually(self.is_in_sync, "both sides have all rows", PATIENCE_S)
        return server

    def rows(self) -> int:
        """How many rows are on the disk, which must be every one that was counted."""
        counted = int((self.shared / "counted").read_bytes())
        program = 'import os; print(os.stat("/srv/data/rows").st_size // 8)'
        owner = self.owner("db")
        stored = int(self.lab.output(owner, sys.executable, "-S", "-c", program))
        assert stored >= counted, self.story()
        return stored

    def rows_go_on(self) -> None:
        before = self.rows()
        self.eventually(lambda: self.rows() > before, "more rows", PATIENCE_S)


@pytest.fixture
def cluster(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[UpgradedCluster]:
    """Installed with the first release, or with the one that is the fixture's parameter."""
    first = unpacked(getattr(request, "param", FIRST_RELEASE), tmp_path / "first")
    directory = tmp_path / "lab"
    command = [sys.executable, "-m", "clusterctl.app", "lab", "up", "--dir", str(directory)]
    environment = {key: value for key, value in os.environ.items() if key != "PYTHONPATH"}
    try:
        subprocess.run(
            [*command, "--detach"],
            cwd=first,
            env=environment,
            timeout=COMMAND_TIMEOUT_S,
            check=True,
        )
        made = UpgradedCluster(LabUnderTest(directory))
        made.first, made.upgraded = first, set()
        try:
            yield made
        finally:
            made.down(keep=Path(KEEP) / "upgrade" if KEEP else None)
    finally:
        LabUnderTest(directory).down()
