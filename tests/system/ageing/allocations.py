"""Measures allocated memory, which excludes the allocator's caches and free space.

For a Python program it is what `malloc` has handed out: not thread stacks, nor direct `mmap` calls.
"""

import ctypes
import re
import shutil
import socket
import ssl
import sysconfig
import venv
from pathlib import Path

import httpx2

from tests.system.ageing import meter
from tests.system.ageing.cluster import PATIENCE_S, Cluster

MODULES = {
    "agent": "reconciler.agent",
    "enrolment": "clusterctl.bootstrap.enrolment",
    "notices": "clusterctl.notices",
    "web": "clusterctl.web",
}
"""The measured programs. The resident memory of the others levels off."""
SOCKETS = "run"
CAN_METER = hasattr(ctypes.CDLL(None), "mallinfo2")


def metered_python(directory: Path, sockets: str, modules: tuple[str, ...]) -> Path:
    """Return an interpreter with the packages of this one, which starts the meter in `modules`."""
    venv.create(directory, clear=True, symlinks=True)
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(directory)}))
    shutil.copyfile(meter.__file__, packages / "allocation_meter.py")
    (packages / "meter.pth").write_text(
        f"import site; site.addsitedir({sysconfig.get_path('purelib')!a})\n"
        f"import allocation_meter; allocation_meter.start({sockets!a}, {modules!a})\n"
    )
    for script in Path(sysconfig.get_path("scripts")).iterdir():  # a lab looks beside its Python
        if not (link := directory / "bin" / script.name).exists():
            link.symlink_to(script)
    return directory / "bin/python"


def read_meter(path: Path) -> int:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE_S)
        connection.connect(str(path))
        return int(connection.recv(64))


def allocations(cluster: Cluster) -> dict[str, float]:
    found: dict[str, float] = {}
    for node in cluster.plan.servers:
        sockets = cluster.root(node.name) / SOCKETS
        for program, module in MODULES.items():
            found[f"allocated: {node.name} {program}"] = read_meter(sockets / module)
        found[f"etcd allocated: {node.name}"] = _etcd_heap(cluster, node.addresses["private"])
    return found


def _etcd_heap(cluster: Cluster, host: str) -> int:
    """Return the size of Go's heap right after a garbage collection."""
    pki = cluster.lab.directory / "secrets/pki"
    trust = ssl.create_default_context(cafile=pki / "ca.crt")
    trust.load_cert_chain(pki / "admin.crt", pki / "admin.key")
    url = f"https://{host}:2379/debug/pprof/heap?gc=1&debug=1"
    profile = httpx2.get(url, verify=trust, timeout=PATIENCE_S, trust_env=False).text
    size = re.search(r"^# HeapAlloc = (\d+)$", profile, re.MULTILINE)
    assert size, f"{url}: {profile[:200]}"
    return int(size[1])
