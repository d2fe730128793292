"""Lists what a spec may name on this server: interfaces, disks, units, agents and users."""

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

MAX_PER_KIND = 1000
_PROGRAM_S = 3.0
_UNITS = ("etc", "run", "usr/local/lib", "usr/lib", "lib")
_FENCE_AGENTS = ("usr/sbin", "etc/clusterctl/fence-agents")


def read(root: Path = Path("/")) -> dict[str, dict[str, str]]:
    """Return the values that a spec may name on this server, by kind (such as disks).

    Each value maps to a short description, which may be empty.
    """
    units = (path for top in _UNITS for path in root.glob(f"{top}/systemd/system/*.service"))
    agents = _programs(root, "usr/lib/ocf/resource.d/*/[!.]*")
    fences = (path for top in _FENCE_AGENTS for path in _programs(root, f"{top}/fence_*"))
    found = {
        "interface": dict(_interfaces()),
        "disk": dict(_disks(root)),
        "unit": {path.name: "" for path in units},
        "agent": {f"{path.parent.name}:{path.name}": "" for path in agents},
        "fence-agent": {path.name: "" for path in fences},
        "user": dict.fromkeys(_users(root), ""),
    }
    return {
        kind: {one: values[one] for one in sorted(values)[:MAX_PER_KIND] if one.isprintable()}
        for kind, values in found.items()
    }


def _programs(root: Path, pattern: str) -> Iterator[Path]:
    return (path for path in root.glob(pattern) if path.is_file() and os.access(path, os.X_OK))


def _interfaces() -> Iterator[tuple[str, str]]:
    """Yield each interface with its addresses, separated by blanks."""
    for link in _json_of("ip", "-json", "address") or ():
        own = (one for one in link.get("addr_info", ()) if one.get("scope") == "global")
        if link.get("link_type") != "loopback":
            yield link["ifname"], " ".join(f"{one['local']}/{one['prefixlen']}" for one in own)


def _disks(root: Path) -> Iterator[tuple[str, str]]:
    """Yield the name of each disk, with a description of its size and use.

    A name that survives a reboot is preferred.
    """
    links = sorted(root.glob("dev/disk/by-id/*"))  # wwn-... is last, and the same on all servers
    stable = {link.resolve().name: f"/dev/disk/by-id/{link.name}" for link in links}
    found = _json_of(
        "lsblk", "--json", "--list", "--output=KNAME,PATH,SIZE,FSTYPE,PTTYPE,MOUNTPOINT"
    )
    for disk in found["blockdevices"] if found else ():
        remarks = (disk["size"], disk["fstype"] or disk["pttype"], disk["mountpoint"])
        if disk["size"] != "0B":
            yield stable.get(disk["kname"], disk["path"]), ", ".join(filter(None, remarks))


def _json_of(*command: str) -> Any:
    """Run a program and return its parsed JSON output, or None if it fails."""
    try:
        return json.loads(subprocess.check_output(command, timeout=_PROGRAM_S))
    except (OSError, ValueError, subprocess.SubprocessError):
        return None


def _users(root: Path) -> Iterator[str]:
    """Yield the local users only: listing a directory service may take minutes."""
    with suppress(OSError):
        for line in (root / "etc/passwd").read_text(errors="replace").splitlines():
            yield line.partition(":")[0]
