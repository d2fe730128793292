"""Finds the processes of a lab by their command lines."""

import contextlib
import os
import re
from pathlib import Path

from clusterctl.lab import plan


def pids_of(lab: plan.Plan, pattern: str) -> set[tuple[str, str, str]]:
    """Return the named group, server and pid of each process whose command line matches."""
    workload, found = re.compile(pattern.encode()), set()
    for pid in filter(str.isdigit, os.listdir("/proc")):  # noqa: PTH208 - pathlib doubles the cost
        with contextlib.suppress(OSError), open(f"/proc/{pid}/cmdline", "rb", 0) as file:  # noqa: PTH123
            if match := workload.match(file.read(512).replace(b"\0", b" ").strip()):
                cgroup = Path(f"/proc/{pid}/cgroup").read_text()
                if server := re.search(rf"/{lab.cgroup.name}/(n\d+)", cgroup):
                    found.add((str(match.lastgroup), server[1], pid))
    return found
