"""Generates udev rules and an LVM filter that stop the OS from using the cluster's disks at boot.

With these files, the system does not automatically scan, assemble, activate or mount a cluster
disk. The links in /dev/disk and an explicit `mount` still work, because the agent needs both. This
module only generates the text; the `volume` command writes the files.
"""

import re
from collections.abc import Iterable, Iterator

from specs.resource import Use

UDEV_RULES = "etc/udev/rules.d/63-clusterctl-gate.rules"
"""The file of the udev rules.

Its number sorts after 60, where udev detects a disk's content, and before 64, where the system acts
on that content.
"""

LVM_CONFIG = "etc/lvm/lvmlocal.conf"
BEGIN, END = "# begin: clusterctl volume gate", "# end: clusterctl volume gate"
_BLOCK = re.compile(rf"^{re.escape(BEGIN)}\n.*?^{re.escape(END)}\n", re.MULTILINE | re.DOTALL)
_FILTER = re.compile(r"^\s*(?:devices/)?global_filter\s*=", re.MULTILINE)
_SAFE = re.compile(r"^/dev/[A-Za-z0-9@%+:=._/-]+$")


class NotGated(ValueError):
    """Raised if the udev rule or the LVM filter cannot be generated. The message says why."""


def devices_of(resources: Iterable[object]) -> list[str]:
    """Return the block devices that the resources name in `uses()`, sorted."""
    found = set()
    for spec in resources:
        uses: Iterable[Use] = getattr(spec, "uses", tuple)()
        found |= {use.name for use in uses if use.name.startswith("/dev/")}
    return sorted(found)


def udev_rules(devices: Iterable[str]) -> str:
    """Return the udev rules, or "" without a device.

    Raises `NotGated` for a device name that a udev rule cannot contain.
    """
    lines = [line for device in devices for line in _matches(device)]
    if not lines:
        return ""
    return "\n".join(
        [
            "# Written by `clusterctl volume gate`: only the cluster's agent uses these disks.",
            'SUBSYSTEM!="block", GOTO="clusterctl_gate_end"',
            *lines,
            'GOTO="clusterctl_gate_end"',
            'LABEL="clusterctl_gate"',
            'ENV{ID_FS_TYPE}="", ENV{ID_FS_USAGE}=""',
            'ENV{UDISKS_IGNORE}="1", ENV{SYSTEMD_READY}="0"',
            'LABEL="clusterctl_gate_end"',
            "",
        ]
    )


def _matches(device: str) -> Iterator[str]:
    """Yield the rules for a device.

    A name directly in /dev may be a kernel name or a symlink, so one rule is generated for each
    case.
    """
    if not _SAFE.match(device):
        raise NotGated(f"{device!r} cannot be used in a udev rule")
    name = device.removeprefix("/dev/")
    for key in ("SYMLINK",) if "/" in name else ("KERNEL", "SYMLINK"):
        yield f'{key}=="{name}", GOTO="clusterctl_gate"'


def lvm_config(devices: Iterable[str], found: str) -> str:
    """Return the LVM configuration `found`, updated with a filter that excludes the devices.

    If there are no devices, the filter is removed.

    Raises `NotGated` if the file has a filter of its own, because LVM allows only one.
    """
    rest = _BLOCK.sub("", found)
    rejected = [_rejection(device) for device in devices]
    if not rejected:
        return rest
    if _FILTER.search(_without_comments(rest)):
        raise NotGated(
            f"the file has its own global_filter: add {', '.join(rejected)} at the beginning of "
            "that list"
        )
    if rest and not rest.endswith("\n"):
        rest += "\n"
    return f"{rest}{BEGIN}\ndevices/global_filter = [ {', '.join(rejected)} ]\n{END}\n"


def _rejection(device: str) -> str:
    if not _SAFE.match(device):
        raise NotGated(f"{device!r} cannot be used in an LVM filter")
    return f'"r|^{re.escape(device)}$|"'


def _without_comments(text: str) -> str:
    return "\n".join(line.partition("#")[0] for line in text.splitlines())
