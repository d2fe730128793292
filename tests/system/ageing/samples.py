"""Measures a cluster at the end of a day. Each quantity is named `KIND: SUBJECT`."""

import os
import resource
import time
from collections import Counter
from contextlib import suppress
from fnmatch import fnmatch
from pathlib import Path
from typing import Any
from unittest.mock import patch

from reconciler.adapters.etcd.store import EtcdStore
from reconciler.mirror.log import LOG as ENGINE_LOG
from reconciler.ports.store import KeyValue
from tests.support.lab.lab_under_test import clusterctl
from tests.system.ageing.cluster import SERVERS, Cluster, ctl
from tests.system.ageing.day import PASSING

EVERYWHERE = ("etcd", "agent", "pulse", "enrolment", "runner", "probe", "web", "notices")
LASTING = {
    "n1": (*EVERYWHERE, "mirror", "quick_status"),
    "n2": (*EVERYWHERE, "mirror"),
    "n3": EVERYWHERE,
}
"""Each of these must be found, and its oldest process must last the whole run."""
_NAMES = {"bootstrap.enrolment": "enrolment", "quick_status.service": "quick_status"}
_HISTORIES = {
    "state/etcd/member/wal/*": "write-ahead log",
    "state/etcd/*": "database",
    "state/events.*": "event files",
    "state/decisions*": "decision bytes",  # with their folder, which grows until it is full
    "state/dropped-epochs.json": "epochs file",
    f"run/mirrors/*/*{ENGINE_LOG}*": "mirror logs",  # with the rotated one, and the time stamps
    "log/agent.log": "journal",
    "log/etcd.log": "journal",
    "log/enrolment.log": "journal",
}
_DIRECTORIES = {"state": "var/lib", "run": "run", "log": "var/log", "configuration": "etc"}

Sample = dict[str, float]


def sample(cluster: Cluster) -> Sample:
    found = _store(cluster) | _status()
    for server in SERVERS:
        root = cluster.root(server)
        found |= _processes(server, root / "proc") | _disks(server, root)
        found[f"cgroups: {server}"] = sum(1 for _ in os.walk(root / "sys/fs/cgroup"))
    return found


def _program(words: list[str]) -> str:
    """Return the name of one of the product's programs; "" for any other."""
    if words[0].rpartition("/")[2] == "etcd":
        return "etcd"
    module = words[words.index("-m") + 1] if "-m" in words else ""
    package, _, rest = module.partition(".")
    return _NAMES.get(rest, rest) if package in ("reconciler", "clusterctl") else ""


def _processes(server: str, proc: Path) -> Sample:
    """Processes of one program, such as the supervisors, are added up."""
    found, started = Counter[str](), dict[str, int]()
    for entry in proc.glob("[0-9]*"):
        try:
            program = _program((entry / "cmdline").read_text().split("\0"))
            status = dict(
                line.split(":", 1) for line in (entry / "status").read_text().splitlines()
            )
            ticks = int((entry / "stat").read_text().rpartition(")")[2].split()[19])
            descriptors = len(list((entry / "fd").iterdir()))
        except (FileNotFoundError, ProcessLookupError):
            continue  # it has just ended
        found[f"processes: {server}"] += 1  # with those of workloads, and zombies
        found[f"zombies: {server}"] += status["State"].split()[0] == "Z"
        if program not in LASTING[server] or "RssAnon" not in status:
            continue
        subject = f"{server} {program}"
        kind = f"{program} memory" if program in ("etcd", "web") else "memory"
        kib = sum(int(status[field].split()[0]) for field in ("RssAnon", "RssShmem", "VmSwap"))
        found[f"{kind}: {subject}"] += kib * 1024
        found[f"descriptors: {subject}"] += descriptors
        found[f"threads: {subject}"] += int(status["Threads"])
        started[program] = min(ticks, started.get(program, ticks))
    absent = set(LASTING[server]) - started.keys()
    assert not absent, f"not running on {server}: {', '.join(sorted(absent))}"
    return {**found, **{f"started: {server} {name}": at for name, at in started.items()}}


def _disks(server: str, root: Path) -> Sample:
    found = Counter[str]()
    for name, parent in _DIRECTORIES.items():
        top = root / parent / "clusterctl"
        found.update({f"disk: {server} {name}": 0, f"files: {server} {name}": 0})
        for directory, folders, files in os.walk(top):
            for path in (Path(directory, one) for one in (*folders, *files)):
                place = f"{name}/{path.relative_to(top)}"
                history = next((v for k, v in _HISTORIES.items() if fnmatch(place, k)), "")
                with suppress(FileNotFoundError):  # it was just replaced or rotated
                    size = _size(path, exact=history == "epochs file")
                    found[f"{history}: {server}" if history else f"disk: {server} {name}"] += size
                    found[f"files: {server} {name}"] += not history
                    found[f"decisions: {server}"] += place.startswith("state/decisions/")
    return dict(found)


def _size(path: Path, *, exact: bool) -> int:
    found = path.lstat()
    return found.st_size if exact else found.st_blocks * 512


def _is_tombstone(key: str) -> bool:
    area, _, name = key.partition("/run/")[2].partition("/")
    return area in ("groups", "releases", "verdicts") and name.startswith(PASSING)


def _area(key: str) -> str:
    if _is_tombstone(key):
        return "deleted groups"
    if "/access/audit/" in key:
        return "audit"
    parts = key.split("/")
    return parts[3] if len(parts) > 4 else "other"


def _store(cluster: Cluster) -> Sample:
    found, items = Counter[str](), cluster.items()
    for item in items:
        if (area := _area(item.key)) != "events":  # those since the day ended: none, or a few
            found[f"keys: {area}"] += 1
            found[f"stored bytes: {area}"] += item.size
        elif not item.lease:
            found["keys: events that never expire"] += 1
    return {**found, "leases": len(cluster.leases())}


def _status() -> Sample:
    """What `status` reads, and its processor time as a multiple of that of `status --help`.

    A slow or busy machine slows both commands alike.
    """
    read: list[KeyValue] = []
    page = EtcdStore._page

    async def counted(*arguments: Any, **options: Any) -> Any:
        answer = await page(*arguments, **options)
        read.extend(answer.items)
        return answer

    with patch.object(EtcdStore, "_page", counted):
        ctl("status")
    assert read, "status has read nothing"
    live = [item for item in read if not _is_tombstone(item.key)]
    (cpu_s, wall_s), (reference_s, _) = _cost("status"), _cost("status", "--help")
    return {
        "status keys: without deleted groups": len(live),
        "status bytes: without deleted groups": sum(len(item.value) for item in live),
        "status work: beside --help": cpu_s / reference_s,
        "status ms: processor": cpu_s * 1000,
        "status ms: elapsed": wall_s * 1000,
    }


def _cost(*words: str) -> tuple[float, float]:
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    clusterctl(*words)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    cpu_s = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return cpu_s, time.monotonic() - began
