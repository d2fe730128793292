"""The volumes of a mirror without a file system, on a real engine whose other side is away."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.linux import mirror_bindings
from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver, bind, clear
from reconciler.disks.raw_release import attachment
from reconciler.ports.driver import ResourceState
from tests.support.mirror.pair import usable
from tests.support.ports import free_port
from tests.support.resources.memory_disks import MemoryConsents, MemoryRecords
from tests.support.resources.places import driver_of, permit, resource_from
from tests.system.integration.shared_disk_setup import needs_loop_devices, run

pytestmark = [*needs_loop_devices, pytest.mark.skipif(bool(usable()), reason=usable() or "")]

TEXT = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: data}}
spec:
  group: web
  type: mirror-disk
  file: {at}/data.img
  metadataFile: {at}/data.mirror
  port: {port}
  fileSystem: none
  volumes: [{{name: one, size: 16MiB}}, {{name: two, size: 16MiB}}]
  startTimeout: 2m
  stopTimeout: 2m
"""


@pytest.fixture
async def driver(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[BoundDriver]:
    monkeypatch.setattr(mirror_bindings, "STATE_DIRECTORY", str(tmp_path))
    (key := tmp_path / "key").write_text(json.dumps({"keys": ["0123456789abcdef" * 4]}))
    resource = resource_from(TEXT.format(at=tmp_path, port=free_port()))
    async with LinuxHost(tmp_path / "run", None, key, "boot") as host:
        place = replace(
            driver_of(resource, host).place,
            servers=lambda: {"n1": {"private": "127.0.0.1"}, "n2": {"private": "127.0.0.2"}},
            records=MemoryRecords(),
            consents=MemoryConsents(),
        )
        bound = bind(resource, place)
        try:
            await bound.activate(permit(5))
            yield bound
        finally:
            await bound.deactivate(99)
            await host.mirrors.quit("data")
            run("sh", "-c", '! umount -l "$0"', str(tmp_path / "run/mirrors/data/disk"))
            for child in host.mirrors._own._children:
                child.wait()


async def test_a_volume_is_written_back_when_its_resource_was_deleted(
    driver: BoundDriver, tmp_path: Path
) -> None:
    host = driver.place.host
    one, two = host.disks.raw.all()["data"]
    assert [run("blockdev", "--getsize64", d.path) for d in (one, two)] == [str(16 << 20)] * 2
    script = 'exec 3>"$0"; printf kept >&3; echo; exec sleep 600'
    pipe = asyncio.subprocess.PIPE
    user = await asyncio.create_subprocess_exec("sh", "-c", script, two.path, stdout=pipe)
    await user.stdout.readline()
    await clear(host, "data", 5)
    assert (await user.wait(), host.disks.raw.all()) == (-15, {})
    assert (tmp_path / "data.img").read_bytes()[16 << 20 :][:4] == b"kept"


async def test_the_devices_of_a_killed_engine_are_released_and_offered_again(
    driver: BoundDriver,
) -> None:
    host = driver.place.host
    before = {one.node: attachment(one.node) for one in host.disks.raw.all()["data"]}
    (engine,) = host.mirrors._own._children
    engine.kill()
    engine.wait()
    assert (await driver.observe()).state is ResourceState.FAILED
    await driver.activate(permit(6))
    assert (await driver.observe()).state is ResourceState.ACTIVE
    assert all(attachment(node) != earlier for node, earlier in before.items())
