"""Takes a cluster that the previous release installed to this checkout, one server at a time."""

import shutil
import subprocess
import sys
from pathlib import Path

from reconciler import __version__
from tests.support.lab.lab_under_test import SOURCE
from tests.system.acceptance import columns
from tests.system.acceptance.cluster import Cluster, Failed, other
from tests.system.acceptance.installation import TREE

RELEASE = "a825891"
_PARTS = ("specs", "reconciler", "clusterctl", "packaging")


def has_release() -> bool:
    """Return whether the release is there; a shallow clone or a source archive lacks it."""
    command = ["git", "-C", str(SOURCE), "cat-file", "-e", RELEASE]
    return subprocess.run(command, capture_output=True, timeout=120, check=False).returncode == 0


def unpack_release(directory: Path) -> Path:
    command = ["git", "-C", str(SOURCE), "archive", RELEASE, *_PARTS]
    archive = subprocess.run(command, capture_output=True, timeout=120, check=False)
    if archive.returncode:
        raise Failed(f"the git history lacks {RELEASE}; next: git fetch --unshallow")
    directory.mkdir()
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=directory, timeout=120, check=True)
    subprocess.run([sys.executable, "-m", "compileall", "-q", directory], timeout=240, check=True)
    return directory


def rolling_upgrade(cluster: Cluster, server: str) -> None:
    """Each release is primary once, and takes over from the other, before the last is upgraded."""
    for part in _PARTS:
        shutil.copytree(SOURCE / part, cluster.shared / "tree" / part)
    standby = other(server)
    _upgrade(cluster, "n3")
    _upgrade(cluster, server)
    cluster.source = SOURCE
    # The reboot after the crash also replaces that server's mirror engines and heartbeat daemon.
    for event, victim in ((columns.crash, server), (columns.move, standby)):
        event(cluster, victim)
        cluster.settle()
    _upgrade(cluster, standby)


def _upgrade(cluster: Cluster, server: str) -> None:
    """Do what the package does. No workload may be restarted by it."""
    # The mount replaces the files under running processes; the launchers survive a reboot.
    script = f"""
        mount --bind {TREE} {cluster.plan.source}
        sed -i 's|PYTHONPATH=.*|PYTHONPATH={TREE}|' /opt/clusterctl/bin/*
        cp -r {TREE}/packaging/systemd/. /usr/lib/systemd/system
        agent() {{ systemctl show --value --property InvocationID clusterctl-agent; }}
        previous=$(agent)
        sh {TREE}/packaging/deb/postinst configure 0.2.0
        until test "$(agent)" != "$previous" && systemctl is-active clusterctl-agent; do
            sleep 0.5
        done
    """
    previous = _version(cluster, server)
    with cluster.undisturbed():
        cluster.shell(server, script)
    if previous == __version__ or _version(cluster, server) != __version__:
        raise Failed(f"the agent of {server} went from {previous} to {_version(cluster, server)}")


def _version(cluster: Cluster, server: str) -> str:
    versions: dict[str, str] = {}

    def obstacles() -> list[str]:
        versions.update({one["name"]: one["version"] for one in cluster.status()["servers"]})
        return [] if versions.get(server) else [f"{server} reports no version"]

    cluster.wait(obstacles)
    return versions[server]
