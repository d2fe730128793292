"""Finds the daemons of a resource that another manager, or a person, has started.

A process belongs to the resource if a PID file names it, if its environment has the resource's name
as cluster managers pass it, or if this cluster started it before a release. A process of an
unrelated systemd service never does: a stop of the resource would end it. Nor does the environment
count on a terminal, where an administrator may have exported the name to test a script.
"""

import os
import re
from collections.abc import Collection
from contextlib import suppress

from reconciler.decide.servers.other_managers import script_item
from reconciler.procfs import PROC, ProcPath, process_directories
from reconciler.pulse.family import descendants, stat_fields

_OF_RUNNER = re.compile(r"/clusterctl\.([^/\n]+)-[0-9a-f]{16}$", re.M)
_OF_SERVICE = re.compile(r"^0::.*/([^/\n]+)\.service(?:/.*)?$", re.M)
_LAUNCHERS = re.compile(r"pacemaker|pacemaker_remote|keepalived|clusterpro.*|rc-local|user@\d+")
"""Services whose cgroups hold the daemons that they have started for others."""


def find(resource: str, instance: str, named: Collection[int]) -> list[int]:
    """Return the topmost processes of the resource. `named` are those that its PID files name.

    Without an `instance`, the environment does not count.
    """
    own, spaces = PROC / "self", _namespaces(PROC / "self")
    # The agent's own checks of the resource carry its name, too.
    ours, unit = {*descendants(os.getpid()), *_ancestors(os.getpid())}, _service(_cgroup(own))
    found = set()
    for entry in process_directories():
        with suppress(OSError):  # it has ended meanwhile
            pid, cgroup = int(entry.name), _cgroup(entry)
            runner, service = _OF_RUNNER.search(cgroup), _service(cgroup)
            if _namespaces(entry) != spaces or (runner and runner[1] != resource):
                continue
            if pid in ours or (service not in ("", unit) and not _LAUNCHERS.fullmatch(service)):
                continue
            if runner or pid in named or (instance and _is_marked(entry, instance)):
                found.add(pid)
    return sorted(pid for pid in found if found.isdisjoint(_ancestors(pid)[1:]))


def _is_marked(entry: ProcPath, instance: str) -> bool:
    if stat_fields(int(entry.name))[4:5] != ["0"]:
        return False  # it has a controlling terminal
    words = os.fsdecode((entry / "environ").read_bytes()).split("\0")
    found = dict(word.partition("=")[::2] for word in words)
    if instance in (found.get("OCF_RESOURCE_INSTANCE"), found.get("CLUSTER_RESOURCE")):
        return True
    # `import` simplifies ExpressCluster's names, which leaves nothing of some other names.
    name = found.get("CLP_RESOURCENAME", "")
    is_telling = (name + instance).isascii() and any(map(str.isalnum, name))
    return is_telling and script_item(name) == script_item(instance)


def _cgroup(entry: ProcPath) -> str:
    return (entry / "cgroup").read_text()


def _service(cgroup: str) -> str:
    found = _OF_SERVICE.search(cgroup)
    return found[1] if found else ""


def _namespaces(entry: ProcPath) -> tuple[str, ...]:
    return tuple((entry / "ns" / kind).readlink() for kind in ("pid", "net"))


def _ancestors(pid: int) -> list[int]:
    """Return the process, its parent, and so on."""
    chain = [pid]
    while (parent := int((stat_fields(chain[-1]) or ["", "0"])[1])) and parent not in chain:
        chain.append(parent)
    return chain
