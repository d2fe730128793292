"""Module paths that units, scripts, older agents and third-party types rely on keep working."""

import importlib
import importlib.util
import pkgutil
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
# During an upgrade, a running older agent starts these from the new files.
PROGRAMS = (
    "clusterctl",
    "clusterctl.access.pam_check",
    "clusterctl.bootstrap.enrolment",
    "clusterctl.bootstrap.launcher",
    "clusterctl.notices",
    "clusterctl.quick_status.service",
    "clusterctl.web",
    "reconciler.adapters.linux.mount_users",
    "reconciler.diagnostics",
    "reconciler.disks",
    "reconciler.mirror",
    "reconciler.probe",
    "reconciler.probe.clients",
    "reconciler.pulse",
    "reconciler.runner",
)
IMPORTED_BY_TYPES = (
    "reconciler.decide.records.readiness",
    "reconciler.fences",
    "reconciler.monitors",
    "reconciler.plugin",
    "reconciler.ports",
    "reconciler.resources",
    "specs.declaration",
    "specs.document",
    "specs.monitor",
    "specs.program",
    "specs.resource",
    "specs.scalars",
)
# Released names that the project itself no longer uses.
RELEASED_NAMES = {
    "reconciler.adapters.linux.disks": "LinuxDisks.resting_mirror",
    "reconciler.adapters.etcd.failover": "EtcdFailover.is_lost_leader EtcdFailover.replace_leader",
    "reconciler.fences.redfish": "RedfishDevice.question_s",
    "reconciler.plugin": "Registry.fence_device",
    "reconciler.ports.disks": "RestingMirror Disks.resting_mirror",
    "reconciler.ports.peers": "PathView PeerView",
    "reconciler.ports.store_failover": "StoreFailover.is_lost_leader StoreFailover.replace_leader",
    "reconciler.resources.floating_ip": "SHORTEST_PAUSE_S SUBNET_PATIENCE_S",
    "reconciler.resources.job": "LOOK_S LONGEST_SLEEP_S",
    "reconciler.resources.mirror_disk": "LOOK_EVERY_S ANEW_S",
    "reconciler.resources.nas_mount": "LOOK_EVERY_S",
    "reconciler.resources.ocf": "SHORTEST_INTERVAL_S LOOK_AGAIN_S",
    "reconciler.resources.service": "LOOK_EVERY_S GRACE_SHARE",
    "reconciler.resources.virtual_ip": "FIRST_PAUSE_S LONGEST_PAUSE_S",
}


def runs_as_program(source: str) -> bool:
    return re.search(r'^if __name__ == "__main__":', source, re.MULTILINE) is not None


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_can_be_started_with_dash_m(name: str) -> None:
    is_package = hasattr(importlib.import_module(name), "__path__")
    spec = importlib.util.find_spec(f"{name}.__main__" if is_package else name)
    assert spec is not None
    assert runs_as_program(Path(spec.origin or "").read_text())
    importlib.import_module(spec.name)


@pytest.mark.parametrize("name", IMPORTED_BY_TYPES)
def test_a_module_for_types_can_be_imported(name: str) -> None:
    assert importlib.import_module(name).__name__ == name


@pytest.mark.parametrize("module", RELEASED_NAMES)
def test_a_released_name_still_resolves(module: str) -> None:
    for name in RELEASED_NAMES[module].split():
        assert pkgutil.resolve_name(f"{module}:{name}") is not None


@pytest.mark.parametrize("name", ["clusterctl.__main__:main", "reconciler.agent:main"])
def test_an_installed_script_finds_its_function(name: str) -> None:
    assert callable(pkgutil.resolve_name(name))


def test_the_path_of_a_field_keeps_its_released_name() -> None:
    released = pkgutil.resolve_name("specs.yaml_text:Path")
    assert released is pkgutil.resolve_name("specs.loading.yaml_text:Path")


def test_the_client_in_generated_wrappers_runs_by_its_path() -> None:
    client = ROOT / "reconciler/crm_tools/client.py"
    assert runs_as_program(client.read_text())
    load = "import runpy, sys; runpy.run_path(sys.argv[1])"
    subprocess.run([sys.executable, "-I", "-S", "-c", load, client], check=True, timeout=60)
