"""The cluster that ages: its specs, and how a day passes for it."""

import base64
import json
import os
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clusterctl.lab import inside, power
from reconciler.files import replace_file
from tests.support.lab.lab_under_test import SOURCE, TOOLS, LabUnderTest, eventually, in_process

SERVERS = ("n1", "n2", "n3")
MIRRORS = {"moving": 7788, "steady": 7789}
"""The groups with a mirrored disk, and their ports."""
PATIENCE_S = 150.0
DAY_S = 24 * 3600
SHORTEST_RETENTION_S = 600
"""Shorter leases show that their holder is alive."""
WAL_FILES = 2
SNAPSHOT_COUNT = 500
USER, PASSWORD = "operator", "a password for the lab"

WRITER = """
import os, time
lines, disk = 0, os.open("/srv/steady/data", os.O_WRONLY | os.O_CREAT)
while True:
    if lines < int(open("/srv/lines-wanted").read()):
        for lines in range(lines + 1, lines + 101):
            print(lines, "." * 80, flush=True)
        os.pwrite(disk, os.urandom(4096), lines % 1_000_000)
        os.fsync(disk)
        with open("/srv/lines-written", "w") as file:
            file.write(str(lines))
    else:
        time.sleep(0.1)
"""


def document(kind: str, name: str, **spec: object) -> dict[str, Any]:
    return {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def program(name: str, group: str, first: str = "echo started", **more: object) -> dict[str, Any]:
    command = ["sh", "-c", f"{first}; exec sleep infinity"]
    return document("Resource", name, group=group, type="application", command=command, **more)


def monitor(name: str, resource: str, check: str, **more: object) -> dict[str, Any]:
    fields = {"target": f"resource/{resource}", "interval": "200ms", "timeout": "60s", **more}
    return document("Monitor", name, type="custom", command=["sh", "-c", check], **fields)


def _mirror(group: str, port: int) -> list[dict[str, Any]]:
    disk = {"file": f"/var/lib/{group}.img", "size": "64MiB", "mountPoint": f"/srv/{group}"}
    disk |= {"formatConsent": "first-build", "startTimeout": "120s", "stopTimeout": "120s"}
    return [
        document("Group", group, servers=["n1", "n2"]),
        document("Resource", f"{group}-disk", group=group, type="mirror-disk", port=port, **disk),
    ]


def _lasting() -> list[dict[str, Any]]:
    """`web` moves and fails, `moving` moves with its mirror, and `steady` is never interrupted."""
    writer = {"command": ["python3", "-S", "-c", WRITER], "logLimit": "8KiB"}
    # Its log fills within days. With the default limit it would seem to grow during the whole run.
    start = "printf '%01000d\\n' 0; rm -f /srv/ill; echo >> /srv/starts"
    recovery = {"retry": 0, "resetAfter": 1, "recovery": {"restarts": 100}}
    return [
        document("Group", "web", servers=SERVERS, restarts={"max": 100, "window": "1s"}),
        document(
            "Resource", "web-address", group="web", type="floating-ip", address="10.77.2.100/24"
        ),
        program("web-server", "web", start, logLimit="4KiB"),
        monitor("web-health", "web-server", "test ! -e /srv/ill", **recovery),
        *(one for group, port in MIRRORS.items() for one in _mirror(group, port)),
        document("Resource", "writer", group="steady", type="application", **writer),
        document("Listener", "console", network="private", serve=["console", "metrics"]),
        document("Notifier", "logbook", script={"text": "#!/bin/sh\necho >> /srv/notices\n"}),
    ]


def ctl(*words: str) -> str:
    code, out, error = in_process(*words)
    assert code == 0, f"clusterctl {' '.join(words)}: {out}{error}"
    return out


@dataclass(frozen=True, slots=True)
class Item:
    key: str
    size: int
    lease: int


class Cluster:
    """A running lab, for which the environment of this process names context and clock."""

    def __init__(self, lab: LabUnderTest, offset_file: Path) -> None:
        self.lab, self.plan, self._offset_file = lab, lab.plan, offset_file
        self.shared = lab.directory / "shared"
        self.urls: dict[str, str] = {}

    def install(self, *, profiling: bool) -> None:
        for server in SERVERS:
            self._shorten_raft_log(server, profiling=profiling)
        replace_file(self.shared / "lines-wanted", "0")
        (self.shared / "lines-written").touch()
        self.apply(*_lasting())
        for group in ("web", "moving", "steady"):
            self.wait(f"group/{group}", "online")
            if self.owner(group) != "n1":
                self.move(group, "n1")
        subprocess.run(
            [sys.executable, "-m", "clusterctl.app", "user", "add", USER, "--role", "editor"],
            input=PASSWORD.encode(),
            stdout=subprocess.DEVNULL,
            timeout=PATIENCE_S,
            check=True,
        )
        eventually(self._all_listen, "all servers serve the console", PATIENCE_S)
        # A lab has no systemd to start it.
        service = 'setsid -f "$0" -m clusterctl.quick_status.service >/dev/null 2>&1 </dev/null'
        self.lab.output("n1", "sh", "-c", service, self.plan.python)

    def _all_listen(self) -> bool:
        self.urls = self.status("listener/console")["urls"]
        return len(self.urls) == len(SERVERS)

    def _shorten_raft_log(self, server: str, *, profiling: bool) -> None:
        """By default etcd keeps up to 100,000 entries in memory, which a run may never reach."""
        directory = self.plan.node_directory(server)
        path = directory / "clusterctl/etcd.yaml"
        shorter = {"snapshot-count": SNAPSHOT_COUNT, "max-wals": WAL_FILES, "max-snapshots": 1}
        settings = json.loads(path.read_text()) | shorter | {"enable-pprof": profiling}
        replace_file(path, json.dumps(settings))
        (old,) = inside.processes(power.read(directory))["etcd"]
        os.kill(old, signal.SIGTERM)
        eventually(lambda: not Path(f"/proc/{old}").exists(), f"etcd ends on {server}", PATIENCE_S)
        eventually(self._store_is_whole, f"etcd is back on {server}", PATIENCE_S)

    def _store_is_whole(self) -> bool:
        try:
            self.etcdctl("endpoint", "health")
        except subprocess.CalledProcessError:
            return False
        return True

    def root(self, server: str) -> Path:
        """The server's file system, as its own processes see it."""
        return Path(f"/proc/{power.read(self.plan.node_directory(server)).init}/root")

    # -- what an operator does -----------------------------------------------------------------

    def apply(self, *documents: dict[str, Any]) -> None:
        path = self.lab.directory / "applied.yaml"
        path.write_text("\n---\n".join(map(json.dumps, documents)))
        ctl("apply", "--yes", str(path))

    def wait(self, ref: str, state: str) -> None:
        ctl("wait", ref, "--for", state, "--timeout", f"{PATIENCE_S:.0f}s")

    def wait_in_sync(self, group: str) -> None:
        def is_in_sync() -> bool:
            found = json.loads(ctl("mirror", "status", f"{group}-disk", "-o", "json"))
            return bool(found["state"] == "in-sync")

        eventually(is_in_sync, f"the mirror of {group} is in sync", PATIENCE_S)

    def status(self, ref: str) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(ctl("get", ref, "-o", "json"))[0]["status"]
        return found

    def owner(self, group: str) -> str:
        return str(self.status(f"group/{group}")["owner"])

    def move(self, group: str, to: str) -> None:
        if group != "web":
            self.wait_in_sync(group)
        ctl("move", f"group/{group}", "--to", to, "--timeout", f"{PATIENCE_S:.0f}s")

    # -- the store, and time -------------------------------------------------------------------

    def etcdctl(self, *words: str) -> Any:
        pki = self.lab.directory / "secrets/pki"
        hosts = (node.addresses["private"] for node in self.plan.servers)
        environment = {
            "PATH": os.pathsep.join((*TOOLS, os.environ["PATH"])),
            "ETCDCTL_API": "3",
            "ETCDCTL_ENDPOINTS": ",".join(f"https://{host}:2379" for host in hosts),
            "ETCDCTL_CACERT": str(pki / "ca.crt"),
            "ETCDCTL_CERT": str(pki / "admin.crt"),
            "ETCDCTL_KEY": str(pki / "admin.key"),
        }
        done = subprocess.run(
            ["etcdctl", "-w", "json", "--dial-timeout", "30s", "--command-timeout", "60s", *words],
            cwd=SOURCE,
            env=environment,
            capture_output=True,
            text=True,
            timeout=PATIENCE_S,
            check=True,
        )
        return json.loads(done.stdout) if done.stdout.startswith("{") else None

    def items(self, prefix: str = "") -> list[Item]:
        """The keys that begin with `prefix`, with the size of key and value."""
        found = []
        for one in self.etcdctl("get", "--prefix", prefix).get("kvs", ()):
            key, value = base64.b64decode(one["key"]), base64.b64decode(one.get("value", ""))
            found.append(Item(key.decode(), len(key) + len(value), one.get("lease", 0)))
        return found

    def leases(self) -> list[int]:
        """Also those without keys: a logout leaves its session's lease to expire."""
        return [one["id"] for one in self.etcdctl("lease", "list")["leases"]]

    def end_day(self, day: int) -> None:
        """Do at once what a day would do to everything that is kept for a limited time.

        The wall clocks advance, so the product removes old operations itself. The clock of etcd
        cannot be set, so its leases of up to a day are ended, and its history is compacted.
        """
        offsets = [self.root(server) / "run/clusterctl/wall-offset" for server in SERVERS]
        for path in (*offsets, self._offset_file):
            replace_file(path, str(day * DAY_S))
        for lease in self.leases():
            granted = self.etcdctl("lease", "timetolive", f"{lease:x}").get("granted-ttl", 0)
            if SHORTEST_RETENTION_S <= granted <= DAY_S:
                self.etcdctl("lease", "revoke", f"{lease:x}")
        operations = f"/clusterctl/{self.plan.name}/run/operations/"
        eventually(lambda: not self.items(operations), "old operations are removed", PATIENCE_S)
        revision = self.etcdctl("get", "none")["header"]["revision"]
        self.etcdctl("compact", "--physical", str(revision))
