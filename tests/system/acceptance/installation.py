"""Builds a lab, installs rows and their data, starts client and observer, and removes it all."""

import contextlib
import os
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from tests.support.lab.lab_under_test import SOURCE, LabUnderTest
from tests.system.acceptance.cluster import Cluster
from tests.system.acceptance.evidence import Write
from tests.system.acceptance.programs import ledger
from tests.system.acceptance.rows.row import EXISTING, Row

# All servers share the cores of one busy machine, and a stall there is not a server's failure.
_TIMING = ("timing.challengeTimeout=3s", "timing.deadMan=15s", "timing.sessionTTL=20s")
_STATE_MIB = 384
"""Room for etcd and the agent, in addition to the mirror files."""
TREE = "/srv/tree"
"""A copy of this checkout's code, which all nodes see whatever release they run."""


@contextlib.contextmanager
def running(cluster: Cluster, diagnostics: Path, *, on_defaults: bool) -> Iterator[None]:
    os.environ["CLUSTERCTL_CONTEXT"] = str(cluster.directory / "context.yaml")
    os.environ["CLUSTERCTL_LAB"] = str(cluster.directory)
    size = str(_STATE_MIB + sum(row.mirror_mib for row in cluster.rows))
    with contextlib.ExitStack() as stack:
        stack.callback(LabUnderTest(cluster.directory).down)
        profile = "default" if on_defaults else "wan"
        options = ("--servers", str(len(cluster.servers)), "--state-size", size)
        cluster.ctl("lab", "up", "--detach", "--systemd", "--profile", profile, *options)
        cluster.handed_over = time.monotonic()
        cluster.log.path.touch()
        try:
            if not on_defaults:
                cluster.ctl("set", "cluster/demo", *_TIMING)
            _install(cluster)
            names = [row.name for row in cluster.rows]
            command = [sys.executable, "-m", "tests.system.acceptance.observer"]
            command += [str(cluster.directory), str(cluster.log.path), *names]
            stack.callback(stack.enter_context(subprocess.Popen(command, cwd=SOURCE)).kill)
            _start_rows(cluster)
            _start_client(cluster, names)
            yield
        except BaseException:
            for violation in cluster.violations():
                cluster.say(f"VIOLATION {violation}")
            _collect(cluster, diagnostics)
            raise


def _install(cluster: Cluster) -> None:
    cluster.shared.chmod(0o755)  # as /srv is on a real server
    shutil.copy(ledger.__file__, cluster.shared)
    for part in ("tests/system/acceptance", "tests/support/guests"):
        shutil.copytree(SOURCE / part, cluster.shared / "tree" / part)
    for package in ("tests", "tests/system", "tests/support"):
        (cluster.shared / "tree" / package / "__init__.py").touch()
    for server in cluster.servers:
        rows = [row for row in cluster.rows if server in cluster.servers_of(row)]
        steps = [_with_servers(cluster, row, row.install) for row in rows]
        cluster.shell(server, "\n".join([*steps, "systemctl daemon-reload"]))
    for row in cluster.rows:
        if row.build:
            row.build(cluster.shared)
        if row.before:
            cluster.shell(row.before[0], _with_servers(cluster, row, row.before[1]))
        more = _with_servers(cluster, row, row.more_specs)
        cluster.specs[row.name] = _create(cluster, row) + more


def _with_servers(cluster: Cluster, row: Row, text: str) -> str:
    servers = cluster.servers_of(row)
    return text.replace("@SERVERS@", " ".join(servers)).replace("@SERVERS,@", ",".join(servers))


def _create(cluster: Cluster, row: Row) -> str:
    if not row.recipe:
        return ""
    options = ["--address", f"{row.address}/24"]
    options += [f"--server={name}" for name in cluster.servers_of(row)]
    if row.mirror_mib:
        options += ["--size", f"{row.mirror_mib}MiB", "--mirror-port", str(7700 + row.host)]
    return cluster.ctl("create", *row.recipe, row.name, *options).stdout


def _start_rows(cluster: Cluster) -> None:
    owners: dict[str, str] = {}

    def obstacles() -> list[str]:
        groups = cluster.status()["groups"]
        owners.update({one["name"]: one["owner"] for one in groups if one["phase"] == "online"})
        return [f"{row.name} is not online" for row in cluster.rows if row.name not in owners]

    cluster.apply(cluster.all_specs())
    cluster.wait(obstacles)
    for row in cluster.rows:
        cluster.shell(owners[row.name], row.after)
        now = time.monotonic()
        for number in EXISTING:
            cluster.log.append(Write(row.name, now, now, number))


def _start_client(cluster: Cluster, names: list[str]) -> None:
    cluster.log.read_request.touch()
    command = [sys.executable, "-m", "tests.system.acceptance.programs.client"]
    command += [f"/srv/{cluster.log.path.name}", *names]
    cluster.shell("client", f"cd {TREE}; setsid -f {shlex.join(command)} >/srv/client.log 2>&1")


def _collect(cluster: Cluster, folder: Path) -> None:
    """Keep what explains a failure. The journals are read from disk: a server may be down."""
    folder.mkdir(parents=True, exist_ok=True)
    for name in (cluster.log.path.name, "specs.yaml", "client.log"):
        with contextlib.suppress(FileNotFoundError):
            shutil.copy(cluster.shared / name, folder)
    for server in cluster.servers:
        own = cluster.plan.node_directory(server)
        shutil.copy(own / "power-history.jsonl", folder / f"{server}.power.jsonl")
        shutil.copytree(own / "log", folder / f"{server}.logs", dirs_exist_ok=True)
        files = [f"--file={path}" for path in (own / "disk").rglob("*.journal*")]
        if files:
            with (folder / f"{server}.journal.txt").open("wb") as output:
                command = ["journalctl", "--output=short-precise", *files]
                subprocess.run(command, stdout=output, stderr=output, timeout=60, check=False)
    for words, shown in ((("events",), 0), (("events", "--severe"), 25), (("status",), 60)):
        done = cluster.ctl(*words, check=False)
        text = done.stdout + done.stderr
        (folder / f"{''.join(words)}.txt").write_text(text)
        if shown:
            print("\n".join(line[:300] for line in text.splitlines()[-shown:]))
    cluster.say(f"journals, events and evidence are in {folder}")
