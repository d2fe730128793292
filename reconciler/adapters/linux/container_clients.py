"""Finds the docker and podman commands among a resource's own processes."""

import os
import shutil
from contextlib import suppress

from reconciler.ports.processes import ENGINES, REMOTE_ENGINE
from reconciler.ports.units import UnitClaim
from reconciler.procfs import PROC, ProcPath
from reconciler.pulse.family import descendants
from reconciler.runner import cgroup
from reconciler.runner.record import Record, is_alive


def has_engine() -> bool:
    return any(map(shutil.which, ENGINES))


def clients_of(held: Record | UnitClaim) -> tuple[tuple[str, ...], ...]:
    """Return the command lines of the docker and podman processes that a resource runs.

    Only processes that use the same container engine as the agent are included.
    """
    found = []
    for pid in sorted(_processes(held)):
        entry = PROC / str(pid)
        with suppress(OSError):  # it has ended meanwhile
            program = (entry / "comm").read_bytes().decode(errors="replace").strip()
            if program in ENGINES and _is_ours(entry, program):
                words = _words(entry / "cmdline")
                is_script = "".join(words[1:2]).endswith(f"/{program}")
                found.append((program, *words[1 + is_script :]))
    return tuple(found)


def _processes(held: Record | UnitClaim) -> set[int]:
    with suppress(OSError):
        if isinstance(held, UnitClaim):
            return {pid for place in held.cgroups for pid in cgroup.members(place)}
        if held.cgroup:
            return cgroup.members(held.cgroup)
        if is_alive(held.holder):
            return set(descendants(held.holder.pid))
    return set()


def _is_ours(entry: ProcPath, program: str) -> bool:
    variables = dict(word.partition("=")[::2] for word in _words(entry / "environ"))
    is_rootless = program == "podman" and entry.stat().st_uid != os.geteuid()
    return not is_rootless and not any(map(variables.get, REMOTE_ENGINE))


def _words(path: ProcPath) -> list[str]:
    return [word.decode(errors="replace") for word in path.read_bytes().split(b"\0")[:-1]]
