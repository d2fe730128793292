"""Offers block devices under stable paths (`ports.raw_devices.RawDevices`).

A record in `<run directory>/raw` exists from before a device can outlive the agent until it is
proven closed. The paths are symbolic links in `<run directory>-devices`, which, unlike the run
directory, every user may enter.
"""

import asyncio
import json
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from reconciler import children
from reconciler.adapters.linux import loop_device
from reconciler.adapters.linux.atomic_file import json_files, write_json
from reconciler.adapters.linux.command import OUTPUT_LIMIT, run
from reconciler.disks.raw_release import attachment
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError
from reconciler.ports.raw_devices import RawDevice
from specs.program import DEFAULT_PATH


@dataclass(frozen=True, slots=True)
class _Record:
    """`attachment` tells our loop device from a later one of the same number; 0 for no loop."""

    resource: str
    volume: str
    node: str
    attachment: int
    epoch: int


class LinuxRawDevices:
    """The raw devices of this server."""

    def __init__(self, run_directory: Path) -> None:
        self._records, self._links = run_directory / "raw", Path(f"{run_directory}-devices")

    def path(self, resource: str, volume: str) -> str:
        return str(self._links / resource / volume)

    def all(self) -> Mapping[str, tuple[RawDevice, ...]]:
        found: dict[str, tuple[RawDevice, ...]] = {}
        for one in filter(None, map(_load, json_files(self._records))):
            path = self.path(one.resource, one.volume)
            usable = _target(path) == one.node and attachment(one.node) == one.attachment
            device = RawDevice(one.volume, path, one.node, one.epoch, usable)
            found[one.resource] = (*found.get(one.resource, ()), device)
        return found

    def _file(self, resource: str, volume: str) -> Path:
        return self._records / f"{resource}:{volume}.json"

    async def offer(
        self,
        resource: str,
        volume: str,
        disk: str,
        permit: Permit,
        *,
        offset: int = 0,
        size: int = 0,
        direct: bool = False,
    ) -> None:
        file, path = self._file(resource, volume), Path(self.path(resource, volume))
        if _load(file) is not None:
            raise HostError(f"the previous device of {path} was not released")
        permit.check()
        try:
            node, held = (disk, None) if direct else await _attach(disk, offset, size)
            try:
                record = _Record(resource, volume, node, attachment(node), permit.epoch)
                write_json(file, asdict(record))
                if held is not None:
                    loop_device.keep(held, offset, size)
            finally:
                if held is not None:
                    os.close(held)
            permit.check()
            self._link(path, node)
        except OSError as error:
            raise HostError(f"{disk} cannot be offered as {path}: {error.strerror}") from error

    async def withdraw(self, resource: str, volume: str, grace_s: float, limit_s: float) -> str:
        file, path = self._file(resource, volume), Path(self.path(resource, volume))
        if (record := _load(file)) is None:
            return ""
        try:
            self._unlink(path)
            ended = await _release(record.node, grace_s, limit_s, attachment=record.attachment)
            file.unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"{path} cannot be removed: {error.strerror}") from error
        return ended

    def _link(self, path: Path, node: str) -> None:
        for folder in dict.fromkeys((self._links, path.parent)):
            folder.mkdir(exist_ok=True)
            folder.chmod(0o755)
        path.symlink_to(node)

    def _unlink(self, path: Path) -> None:
        path.unlink(missing_ok=True)
        if path.parent != self._links:
            with suppress(OSError):  # it has other volumes
                path.parent.rmdir()

    async def end_writers(self, device: str, grace_s: float, limit_s: float) -> str:
        return await _release(device, grace_s, limit_s)


async def _attach(disk: str, offset: int, size: int) -> tuple[str, int]:
    def attach() -> tuple[str, int]:
        return loop_device.attach(disk, offset=offset, size=size)

    attaching = asyncio.ensure_future(asyncio.to_thread(attach))
    try:
        return await asyncio.shield(attaching)
    except asyncio.CancelledError:
        attaching.add_done_callback(loop_device.close_late)
        raise


async def _release(node: str, grace_s: float, limit_s: float, **more: int) -> str:
    request = json.dumps({"node": node, "grace_s": grace_s, "wait_s": limit_s * 0.1, **more})
    command = children.command("reconciler.disks.raw_release", request)
    environment = children.environment(DEFAULT_PATH)
    code, output = await run(command, limit_s, environment, limit=OUTPUT_LIMIT)
    if code:
        raise HostError((output.splitlines() or [f"releasing {node} failed with code {code}"])[-1])
    return output


def _load(file: Path) -> _Record | None:
    try:
        stored = json.loads(file.read_text())
        return _Record(**{name: stored[name] for name in _Record.__dataclass_fields__})
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise HostError(f"{file} cannot be read, so the device's state is unknown") from error


def _target(path: str) -> str:
    try:
        return str(Path(path).readlink())
    except OSError:
        return ""
