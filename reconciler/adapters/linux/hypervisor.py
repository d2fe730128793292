"""Finds out whether this server is a virtual machine."""

from pathlib import Path

_DMI = Path("/sys/class/dmi/id")
_CPU = Path("/proc/cpuinfo")
_FIRST_CPU_BYTES = 8192
_WORDS = ("qemu", "kvm", "vmware", "xen", "virtual", "openstack")
"""Firmware names that reveal a hypervisor, for processors that have no flag for it."""


def hypervisor(dmi: Path = _DMI, cpu: Path = _CPU) -> str:
    """Return the hypervisor's vendor as the firmware reports it, or "" if none is found."""
    vendor = _start_of(dmi / "sys_vendor")
    names = f"{vendor} {_start_of(dmi / 'product_name')}".lower()
    is_guest = "hypervisor" in _start_of(cpu).split() or any(word in names for word in _WORDS)
    return vendor if is_guest else ""


def _start_of(path: Path) -> str:
    try:
        with path.open(encoding="ascii", errors="replace") as file:
            return file.read(_FIRST_CPU_BYTES).strip()
    except OSError:
        return ""
