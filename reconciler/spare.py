"""Waits until this server has a pair's spare vote, and then becomes the spare etcd member.

    python -S -P -m reconciler.spare etcd

A supervisor keeps it running once the agent has created the folder `spare` in its state directory.
Waiting here saves a failover the time to start a unit and an
interpreter. Every start checks the holder file under a lock that etcd inherits, so whoever holds
that lock knows that no spare runs or is about to. Standard library only.

The spare trusts only its own server's certificate as a peer. So it never forms a quorum with the
other server, every committed write is on the holder's member, and its directory can be discarded.
"""

import argparse
import fcntl
import json
import os
import re
import select
import shutil
import subprocess
import sys
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from reconciler.files import replace_file

MODULE = "reconciler.spare"
NAME = "_spare"
"""The spare's name in etcd. No server can have this name."""
TESTED_LINES = ("3.4", "3.5")
"""The etcd release lines that the test suite runs the spare on. etcd does not document this use."""
UNKNOWN = "unknown"
MAX_FAILED_STARTS = 3
POLL_S = 2.0
VERSION_TIMEOUT_S = 10.0
_END_OF_CERTIFICATE = "-----END CERTIFICATE-----\n"
_SHARED_SETTINGS = (
    "heartbeat-interval",
    "election-timeout",
    "snapshot-count",
    "pre-vote",
    "auto-compaction-mode",
    "auto-compaction-retention",
    "quota-backend-bytes",
    "initial-cluster-token",
    "client-transport-security",
    "cipher-suites",
    "logger",
    "max-request-bytes",
    "max-txn-ops",
)


@dataclass(frozen=True, slots=True)
class SparePaths:
    """The files that the agent and this launcher share."""

    configuration: Path
    state: Path
    run: Path

    @property
    def holder(self) -> Path:
        return self.state / "pair" / "holder.json"

    @property
    def asleep(self) -> Path:
        return self.run / "pair" / "asleep"

    @property
    def member_config(self) -> Path:
        return self.configuration / "etcd.yaml"

    def own(self, name: str) -> Path:
        """Return a file in the spare's folder.

        The agent writes `plan.json` (the member's id and the peer URLs of all members), `filled`
        (what last filled the data directory) and the FIFO `wake`. The launcher writes `version`,
        `starts` (those that have not caught up), `lock` (with its pid), and etcd's files.
        """
        return self.state / "spare" / name

    def data(self, member: str) -> Path:
        return self.own(f"data-{member}")


def ports_after(peer_port: int) -> tuple[int, int]:
    """Return the spare's client and peer port, which are open only on the loopback address."""
    return peer_port + 1, peer_port + 2


def urls_of(member: dict[str, Any]) -> tuple[str, str]:
    """Return the spare's client and peer URL, given the configuration of this server's member."""
    client, peer = ports_after(urlsplit(member["listen-peer-urls"].split(",")[0]).port or 0)
    return f"https://127.0.0.1:{client}", f"https://127.0.0.1:{peer}"


def is_spare(name: str, peer_urls: Iterable[str], *, learner: bool) -> bool:
    """Return whether a member is the spare, which has no name until its first start.

    A server is a learner until it has a name.
    """
    is_local = all(urlsplit(url).hostname == "127.0.0.1" for url in peer_urls)
    return name == NAME or (not name and not learner and is_local)


def read_text(path: Path) -> str:
    """Return a file's text, or "" if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8")
    except (OSError, ValueError):
        return ""


def is_tested(version: str) -> bool:
    return version.rpartition(".")[0] in TESTED_LINES


def failed_starts(paths: SparePaths) -> int:
    text = read_text(paths.own("starts"))
    return int(text) if text.isdecimal() else 0


def planned_peer(paths: SparePaths, server: str, endpoints: Iterable[str]) -> str | None:
    """Return the pair's other server according to the plan, which survives a reboot."""
    try:
        listed = json.loads(read_text(paths.own("plan.json")))["initial-cluster"].split(",")
        members = [(name, urlsplit(url).hostname) for name, url in (m.split("=") for m in listed)]
    except (ValueError, LookupError, TypeError, AttributeError):
        return None
    if not {urlsplit(url).hostname for url in endpoints} <= {host for _, host in members}:
        return None  # the folder is left over: the cluster has grown since
    return next((name for name, _ in members if name not in (NAME, server)), None)


def _plan(paths: SparePaths) -> dict[str, str] | None:
    """Return the agent's plan if the spare must run now."""
    try:
        holder, found = paths.holder.read_bytes(), json.loads(paths.own("plan.json").read_bytes())
        plan = {name: str(found[name]) for name in ("member", "initial-cluster")}
    except (OSError, ValueError, KeyError, TypeError):
        return None
    with suppress(ValueError, KeyError, TypeError):  # a damaged holder file is still a holder file
        if json.loads(holder)["member"] not in ("", plan["member"]):
            return None
    return None if paths.asleep.exists() else plan


def configuration(paths: SparePaths, plan: dict[str, str]) -> dict[str, Any]:
    """Return the spare's etcd configuration, and write the certificate that it trusts."""
    member = json.loads(paths.member_config.read_text(encoding="utf-8"))
    client_url, peer_url = urls_of(member)
    tls = {name: member["peer-transport-security"][name] for name in ("cert-file", "key-file")}
    chain = Path(tls["cert-file"]).read_text(encoding="utf-8")
    pinned = chain.partition(_END_OF_CERTIFICATE)[0] + _END_OF_CERTIFICATE
    _update(paths.own("pinned.crt"), pinned)
    trust = {"trusted-ca-file": str(paths.own("pinned.crt")), "client-cert-auth": True}
    return {name: member[name] for name in _SHARED_SETTINGS if name in member} | {
        "name": NAME,
        "data-dir": str(paths.data(plan["member"])),
        "listen-client-urls": client_url,
        "advertise-client-urls": client_url,
        "listen-peer-urls": peer_url,
        "initial-advertise-peer-urls": peer_url,
        "initial-cluster": plan["initial-cluster"],
        "initial-cluster-state": "existing",
        "peer-transport-security": tls | trust,
        "enable-grpc-gateway": False,
        "log-level": "error",  # it refuses the other server, and would report every attempt
    }


def _update(path: Path, text: str) -> None:
    if read_text(path) != text:
        replace_file(path, text)


def _version(program: str) -> str:
    try:
        done = subprocess.run(
            [program, "--version"],
            capture_output=True,
            text=True,
            timeout=VERSION_TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired):
        return UNKNOWN
    found = re.search(r"etcd Version: (\d+\.\d+\.\d+)", done.stdout)
    return found[1] if found else UNKNOWN


def _stamp(program: str) -> tuple[int, int] | None:
    with suppress(OSError):
        found = Path(shutil.which(program) or program).stat()
        return found.st_ino, found.st_mtime_ns
    return None


def _become_etcd(paths: SparePaths, program: str) -> None:
    """Replace this process with the spare. Return if it must not run after all."""
    lock = os.open(paths.own("lock"), os.O_RDWR | os.O_CREAT, 0o600)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.pwrite(lock, b"%-10d" % os.getpid(), 0)
        if (plan := _plan(paths)) is None:
            return
        starts = failed_starts(paths)
        if starts >= MAX_FAILED_STARTS:
            _say(f"the spare member did not catch up in {starts} starts, so its data is discarded")
            paths.own("filled").unlink(missing_ok=True)
            shutil.rmtree(paths.data(plan["member"]), ignore_errors=True)
            starts = 0
        with suppress(OSError):  # a full disk must not be what keeps the spare from starting
            replace_file(paths.own("starts"), str(starts + 1))
        _update(paths.own("etcd.yaml"), json.dumps(configuration(paths, plan), indent=2))
        os.set_inheritable(lock, True)
        os.execvp(program, [program, "--config-file", str(paths.own("etcd.yaml"))])  # noqa: S606
    finally:
        os.close(lock)


def wait(paths: SparePaths, program: str) -> None:
    """Wait, and become the spare when the holder file allows it. Raises `OSError`."""
    fifo = paths.own("wake")
    with suppress(FileExistsError):
        os.mkfifo(fifo, 0o600)
    stamp, version = _stamp(program), UNKNOWN
    wake = os.open(fifo, os.O_RDWR | os.O_NONBLOCK)
    # After an upgrade of etcd, or the removal of the folder, the supervisor starts afresh.
    while stamp == _stamp(program) and fifo.exists():
        if version == UNKNOWN:  # a machine that is busy booting may answer too late
            version = _version(program)
        with suppress(OSError):
            _update(paths.own("version"), version)
        if is_tested(version) and _plan(paths) is not None:
            _become_etcd(paths, program)
        if select.select([wake], [], [], POLL_S)[0]:
            os.read(wake, 4096)


def _say(text: str) -> None:
    with suppress(OSError):
        os.write(2, f"clusterctl: {text}\n".encode(errors="replace"))


def main() -> int:
    parser = argparse.ArgumentParser(prog=f"python -m {MODULE}")
    parser.add_argument("program", help="the program etcd")
    parser.add_argument("--configuration", type=Path, default=Path("/etc/clusterctl"))
    parser.add_argument("--state", type=Path, default=Path("/var/lib/clusterctl"))
    parser.add_argument("--run", type=Path, default=Path("/run/clusterctl"))
    options = parser.parse_args()
    try:
        wait(SparePaths(options.configuration, options.state, options.run), options.program)
    except (OSError, ValueError, KeyError) as error:
        _say(f"the spare member cannot be started: {error}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
