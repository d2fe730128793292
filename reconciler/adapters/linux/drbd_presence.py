"""Finds out whether this server could run DRBD, without loading it. Called by `gauges`."""

import shutil
from pathlib import Path

from reconciler.adapters.linux.command import run
from reconciler.drbd import PROGRAMS
from reconciler.ports.host import HostError

_ASK_S = 5.0
_OUTPUT_LIMIT = 4096
_ONLY_IN_FIRST_NAMESPACE = "proc/sys/net/core/netdev_max_backlog"


async def drbd_version(root: Path = Path("/")) -> str:
    """Return the version of the module, such as "8.4.11", or "" if DRBD cannot be used here.

    `root` is another directory only in tests.
    """
    if not all(shutil.which(name) for name in PROGRAMS):
        return ""
    if not _read(root / _ONLY_IN_FIRST_NAMESPACE):
        return ""  # a container or a lab sees the module, but DRBD would use the host's network
    if loaded := _read(root / "sys/module/drbd/version"):
        return loaded
    if _read(root / "proc/sys/kernel/modules_disabled") == "1":
        return ""
    # A module that is forbidden in modprobe.d has the step "install /bin/false".
    steps = (await _output("modprobe", "--show-depends", "drbd")).splitlines()
    if not steps or not steps[-1].startswith("insmod "):
        return ""
    return await _output("modinfo", "--field", "version", "drbd")


async def _output(*command: str) -> str:
    try:
        code, output = await run(command, _ASK_S, limit=_OUTPUT_LIMIT)
    except HostError:
        return ""
    return "" if code else output.strip()


def _read(path: Path) -> str:
    try:
        return path.read_text().strip()
    except OSError:
        return ""
