"""The stop of a network file system leaves no copy, and reports separate mounts of the share.

A tmpfs stands in for the share. Its bind mounts have one device number, as mounts of one export do.
"""

import asyncio
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver, clear
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import ResourceError
from reconciler.ports.resource_agents import ROOT
from reconciler.resources._release import releasing_ocf_mount
from tests.support.resources.places import driver_of, permit, resource_from
from tests.support.services.bed import needs
from tests.system.integration.disk_release_setup import IDLE, namespace, pin_namespace, table
from tests.system.integration.shared_disk_setup import host, needs_loop_devices, run

__all__ = ["host"]

pytestmark = [*needs_loop_devices, pytest.mark.long]

SOURCE = "nas.invalid:/export/db"
HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: db}\nspec: {group: web, %s}\n"
STUBBORN = [
    pytest.param("mount -t tmpfs cover {at}", (), id="overmounted"),
    pytest.param("mount -t tmpfs cover {at}/..", (), id="hidden"),
    pytest.param(":", ("--map-root-user",), id="locked"),
]
ELSEWHERE = "mkdir -p {at}2; mount --move {at} {at}2; mount -t tmpfs cover {at}2"
"""A hidden copy that replacing the mount point does not reach."""


@dataclass
class Share:
    host: LinuxHost
    at: str

    def driver(self, *, exclusive: bool = True) -> BoundDriver:
        spec = f"type: nas, source: '{SOURCE}', mountPoint: {self.at}, stopTimeout: 120s"
        return driver_of(resource_from(HEAD % spec), self.host, exclusive=exclusive)

    def started(self, *, exclusive: bool = True) -> BoundDriver:
        run("mount", "--mkdir", "-t", "tmpfs", SOURCE, self.at)
        claim = ResourceClaim(1, started=True, mount_point=self.at, exclusive=exclusive)
        self.host.claims.put("db", claim)
        return self.driver(exclusive=exclusive)


@pytest.fixture
def share(host: LinuxHost, tmp_path: Path) -> Iterator[Share]:
    yield Share(host, str(tmp_path / "mnt/db"))
    for directory in reversed(run("findmnt", "-rno", "TARGET").splitlines()):
        if directory.startswith(f"{tmp_path}/mnt"):
            run("umount", "--lazy", directory)


def events(driver: BoundDriver) -> list[str]:
    return [name for name, _ in driver.place.events.events]


@pytest.mark.parametrize("exclusive", [True, False])
@pytest.mark.parametrize(("script", "options"), STUBBORN)
async def test_a_hidden_or_locked_copy_goes_and_its_process_lives(
    share, script, options, exclusive
):
    driver = share.started(exclusive=exclusive)
    async with namespace(f"{script.format(at=share.at)}; {IDLE}", *options) as daemon:
        await driver.deactivate(1)
        assert SOURCE not in table(daemon)
    assert events(driver) == []


@pytest.mark.parametrize("how", ["by-hand", "no-spec", "stray", "ocf"])
async def test_every_kind_of_stop_removes_a_locked_copy(share, how):
    driver = share.started()
    async with namespace(IDLE, "--map-root-user") as daemon:
        if how == "by-hand":
            run("umount", share.at)
            await driver.deactivate(1)
        elif how == "no-spec":
            await clear(share.host, "db", 1)
        elif how == "stray":
            await driver.spec.stop_stray(driver.place, permit())
        else:
            parameters = {"device": SOURCE, "directory": share.at, "fstype": "nfs"}
            async with releasing_ocf_mount(driver.place, parameters, 120.0):
                run("umount", share.at)
        assert SOURCE not in table(daemon)


async def test_the_user_of_a_detached_copy_is_ended(share):
    driver = share.started()
    async with namespace(f"exec 3>{share.at}/log; umount -l {share.at}; {IDLE}") as writer:
        await driver.deactivate(1)
        assert await asyncio.wait_for(writer.wait(), 30) == -signal.SIGTERM


@pytest.mark.parametrize("exclusive", [True, False])
async def test_only_an_exclusive_share_ends_the_holder_of_an_unreachable_copy(share, exclusive):
    driver = share.started(exclusive=exclusive)
    async with namespace(f"{ELSEWHERE.format(at=share.at)}; {IDLE}") as daemon:
        await driver.deactivate(1)
        if exclusive:
            assert await asyncio.wait_for(daemon.wait(), 30) == -signal.SIGTERM
        else:
            assert SOURCE in table(daemon)
    assert events(driver) == ["disk_holders_ended" if exclusive else "mount_detached"]


async def test_a_copy_that_stays_fails_every_stop(share):
    driver, pin = share.started(), Path(share.at).with_name("pin")
    await pin_namespace(f"{ELSEWHERE.format(at=share.at)}; {IDLE}", pin)
    for _ in range(2):
        with pytest.raises(ResourceError, match="still in use"):
            await driver.deactivate(1)
    run("umount", str(pin))
    await driver.deactivate(1)


@pytest.mark.parametrize(
    ("source", "options", "is_reported"),
    [
        (SOURCE, "rw", True),
        (f"{SOURCE}/wal", "rw", True),
        (SOURCE, "ro", False),
        (f"{SOURCE}2", "rw", False),
        (SOURCE.removesuffix("/db"), "rw", False),
    ],
)
async def test_a_separate_mount_stays_and_is_reported(share, source, options, is_reported):
    driver, other = share.started(), f"{share.at}2"
    script = f"mount --mkdir -t tmpfs -o {options} {source} {other}; cd {other}; {IDLE}"
    async with namespace(script) as admin:
        await driver.deactivate(1)
        assert events(driver) == ["stray_found"] * is_reported
        stray = await driver.spec.find_stray(driver.place)
        assert (stray is not None) == is_reported
        assert stray is None or (other in stray.detail and not stray.certain and not stray.likely)
        assert other in table(admin)


async def test_a_separate_mount_of_the_same_device_keeps_its_users(share):
    driver, other = share.started(), f"{share.at}2"
    run("mount", "--mkdir", "--bind", "--make-private", share.at, other)
    async with namespace(f"cd {other}; {IDLE}", "--map-root-user") as admin:
        await driver.deactivate(1)
        assert events(driver) == ["stray_found"]
        await driver.spec.stop_stray(driver.place, permit())
        assert f"{share.at} " not in table(admin)
        assert f"{other} " in table(admin)
        assert run("findmnt", other)


@pytest.mark.skipif(not Path(ROOT, "resource.d/heartbeat").exists(), reason="needs resource-agents")
@pytest.mark.parametrize("shared", [True, False])
async def test_an_ocf_standby_reports_a_separate_mount(share, shared):
    parameters = f"{{device: '{SOURCE}', directory: {share.at}, fstype: nfs}}"
    spec = f"type: ocf, agent: 'heartbeat:Filesystem', parameters: {parameters}"
    driver = driver_of(resource_from(HEAD % spec), share.host, writes_shared_data=shared)
    run("mount", "--mkdir", "-t", "tmpfs", SOURCE, f"{share.at}2")
    stray = await driver.spec.find_stray(driver.place)
    assert (stray is not None and not stray.certain) == shared


@pytest.mark.parametrize(
    ("script", "options"), [pytest.param(*p.values, marks=needs("bindfs")) for p in STUBBORN]
)
async def test_a_fuse_mount_is_written_back_and_gone(share, tmp_path, script, options):
    (tmp_path / "export").mkdir()
    spec = f"type: nas, fileSystem: fuse.bindfs, source: {tmp_path}/export, mountPoint: {share.at}"
    driver = driver_of(resource_from(HEAD % spec), share.host, exclusive=True, stop_timeout=120.0)
    await driver.activate(permit())
    script = f"exec 3>{share.at}/orders; echo paid >&3; {script.format(at=share.at)}; {IDLE}"
    async with namespace(script, *options), namespace(IDLE, "--map-root-user") as daemon:
        await driver.deactivate(1)
        assert share.at not in table(daemon)
    await driver.close()
    assert (tmp_path / "export/orders").read_text() == "paid\n"
