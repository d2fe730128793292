"""Mirrored disks and volumes without a file system."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from reconciler.adapters.linux import mirror_bindings as bindings
from reconciler.adapters.linux.bound_mirrors import BoundMirrors
from reconciler.adapters.linux.mirrors import LinuxMirrors
from reconciler.binding import BoundDriver, clear, leftovers
from reconciler.loops.start_order import levels, wanted
from reconciler.mirror.header import Header
from reconciler.monitors.disk import Disk
from reconciler.plugin import Site
from reconciler.ports.disks import Claim
from reconciler.ports.driver import PermitExpired, ResourceError, ResourceState
from reconciler.ports.mirrors import EngineView
from reconciler.resources._growing import Growing
from reconciler.resources._mirrored import serving_side
from tests.support.mirror.bindings_setup import SIZE, built, mkfs, plan
from tests.support.mirror.bindings_setup import state_directory as state_directory
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit, permit_for, resource_from

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: data}\nspec:\n  group: web\n"
MIRROR = HEAD + "  type: mirror-disk\n  file: /var/lib/data.img\n"
RAW = MIRROR + "  size: 16MiB\n  fileSystem: none\n"
MOUNTED = MIRROR + "  size: 16MiB\n  mountPoint: /srv/a\n"
MIXED = (
    MIRROR + "  formatConsent: word\n  volumes:\n    - {name: lun, size: 16MiB, fileSystem: none}\n"
    "    - {name: files, size: 16MiB, mountPoint: /srv/a}\n"
)
HYBRID = (
    HEAD + "  type: hybrid-disk\n  size: 16MiB\n  fileSystem: none\n  sides:\n"
    "    - {serverGroup: left, device: /dev/disk/by-id/a}\n"
    "    - {serverGroup: right, device: /dev/disk/by-id/b}\n"
)
SHARED = HEAD + "  type: shared-disk\n  device: /dev/disk/by-id/wwn-1\n  fileSystem: none\n"
ALL = pytest.mark.parametrize(
    "text", [RAW, RAW + "  engine: drbd\n", HYBRID, SHARED], ids=["own", "drbd", "hybrid", "shared"]
)


@pytest.fixture
def host() -> MemoryHost:
    made = MemoryHost()
    made.volumes.blank = True
    return made


async def started(text: str, host: MemoryHost) -> BoundDriver:
    driver = driver_of(resource_from(text), host)
    await driver.activate(permit(5))
    await driver.close()
    assert (await driver.observe()).state is ResourceState.ACTIVE
    return driver


@ALL
async def test_a_blank_disk_is_offered_and_never_formatted(host: MemoryHost, text: str) -> None:
    driver = await started(text, host)
    assert [one.path for one in host.disks.raw.all()["data"]] == ["/run/clusterctl-devices/data"]
    assert (host.volumes.made, host.volumes.systems, driver.spec.lacks_consent) == ([], [], False)
    await driver.deactivate(5)
    assert host.traces() == ()


@ALL
async def test_a_held_device_is_not_given_up(host: MemoryHost, text: str) -> None:
    driver = await started(text, host)
    host.disks.raw.held.add("data")
    with pytest.raises(ResourceError, match="still held"):
        await driver.deactivate(5)
    assert host.mirrors.serving or host.disks.holders
    assert (await driver.observe()).state is ResourceState.PARTIAL


@ALL
async def test_it_is_cleared_without_its_spec(host: MemoryHost, text: str) -> None:
    await started(text, host)
    assert await leftovers(host) == {"data": 5}
    await clear(host, "data", 5)
    assert host.traces() == ()


@ALL
async def test_a_permit_that_ends_leaves_no_path(text: str) -> None:
    for checks in range(1, 30):
        driver = driver_of(resource_from(text), host := MemoryHost())
        try:
            await driver.activate(permit_for(checks, 5))
        except PermitExpired:
            assert host.disks.raw.all() == {}
        await driver.close()
    assert host.disks.raw.all()


async def test_the_device_of_a_dead_engine_is_still_released(host: MemoryHost) -> None:
    driver = await started(RAW, host)
    host.mirrors.running.clear()
    assert (await driver.observe()).state is ResourceState.FAILED
    await driver.deactivate(5)
    assert host.disks.raw.all() == {}


async def test_only_the_volume_with_a_file_system_is_formatted(host: MemoryHost) -> None:
    driver = await started(MIXED, host)
    assert host.volumes.made == [host.volumes.mounts["/srv/a"]] == [f"/dev/loop-of/run/data+{SIZE}"]
    probes = AsyncMock()
    site = Site("m", "n1", host, probes, {"data": resource_from(MIXED)})
    for volume in ("lun", "files"):
        fields = {"type": "disk", "target": "group/web", "resource": "data", "volume": volume}
        await Disk.model_validate(fields).sample(site)
    assert [(c.args[1]["action"], c.args[1]["path"]) for c in probes.run.call_args_list] == [
        ("read", "/run/clusterctl-devices/data/lun"),
        ("write", "/srv/a/.clusterctl-m"),
    ]
    await driver.deactivate(5)


async def test_a_new_spec_never_mounts_beside_the_old_device(host: MemoryHost) -> None:
    await started(RAW, host)
    host.volumes.blank = False
    await started(MOUNTED, host)
    assert (host.disks.raw.all(), list(host.volumes.mounts)) == ({}, ["/srv/a"])


async def test_only_the_device_grows(host: MemoryHost) -> None:
    await started(RAW, host)
    driver = driver_of(resource_from(RAW.replace("16MiB", "32MiB")), host)
    side = serving_side(driver.spec, driver.spec._plan)
    await Growing(driver.place, permit(5), side.plan, side.systems).look()
    assert (list(host.volumes.sizes.values()), host.volumes.grown) == ([2 * SIZE], [])


@ALL
def test_its_users_start_after_it_and_stop_with_it(text: str) -> None:
    agents = ("iscsi", "LVM-activate", "Filesystem", "iSCSILogicalUnit")
    group = {a: resource_from(f"{HEAD}  type: ocf\n  agent: heartbeat:{a}\n") for a in agents}
    group["data"] = resource_from(text)
    assert [name for (name,) in levels(group)] == ["iscsi", "data", *agents[1:]]
    assert list(wanted(group, ["data"])) == ["iscsi"]


def test_a_logical_volume_as_the_disk_starts_after_its_volume_group() -> None:
    group = {
        "data": resource_from(SHARED.replace("disk/by-id/wwn-1", "vg/lv")),
        "vg": resource_from(f"{HEAD}  type: ocf\n  agent: heartbeat:LVM-activate\n"),
    }
    assert levels(group) == (("vg",), ("data",))


async def test_its_users_may_reformat_it_without_ending_its_lineage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    view = EngineView(True, 5, "", False, "", Header("a", SIZE, "g1", fresh=False), "boot")
    monkeypatch.setattr(LinuxMirrors, "view", AsyncMock(return_value=view))
    monkeypatch.setattr(LinuxMirrors, "ensure", AsyncMock())
    mirrors, binding = BoundMirrors(tmp_path, None, "boot"), built(plan(tmp_path))
    mirrors._started_with = lambda _: {"data": binding.data, "metadata": binding.metadata}
    await mirrors.ensure(plan(tmp_path))
    raw = replace(plan(tmp_path), raw=True)
    for _ in range(2):
        mkfs(tmp_path / "one")
        assert bindings.find(raw) is not None
        await mirrors.ensure(raw)
    assert bindings.bind(plan(tmp_path)).metadata == binding.metadata


async def test_a_shared_disk_that_an_older_agent_started_keeps_running(host: MemoryHost) -> None:
    host.disks.claim("data", Claim(5, "/dev/disk/by-id/wwn-1", "", reserved=False))
    await started(SHARED, host)
    assert host.disks.raw.all() == {}
