"""Inspects and reserves shared disks (`ports.disks.Disks`).

Each request runs in its own process. A process that hangs on a dead disk is killed and abandoned,
and the agent continues.
"""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from reconciler import children
from reconciler.adapters.linux.atomic_file import json_files, read_json, write_json
from reconciler.adapters.linux.command import run
from reconciler.adapters.linux.raw_devices import LinuxRawDevices
from reconciler.cluster_identity import cluster_identity
from reconciler.mirror.header import Header
from reconciler.ports.disks import Claim, DiskView, IdleMirror
from reconciler.ports.driver import Permit
from reconciler.ports.host import DiskGone, HostError

ANSWER_TIMEOUT_S = 15.0
_FIELDS = tuple(Claim.__dataclass_fields__)


class LinuxDisks:
    """The shared disks of this server.

    Claims are files below `<run directory>/disks`, so a reboot removes them, as it does mounts.

    `ca` is the certificate of the cluster's CA. It makes our reservation keys differ from those of
    another cluster that sees the same disk by mistake and has a resource of the same name.
    """

    def __init__(self, run_directory: Path, ca: Path | None = None) -> None:
        self._directory, self._ca = run_directory / "disks", ca
        self._paths: dict[str, tuple[int, int]] = {}
        self.raw = LinuxRawDevices(run_directory)

    def claims(self) -> Mapping[str, Claim]:
        found = {}
        for path in json_files(self._directory):
            content = read_json(path)
            if content is None:
                raise HostError(f"{path} cannot be read, so the disk's mount state is unknown")
            known = {key: value for key, value in content.items() if key in _FIELDS}
            try:
                found[path.stem] = Claim(**known)
            except TypeError as error:
                raise HostError(f"{path} is not a valid disk claim: {error}") from None
        return found

    def claim(self, resource: str, claim: Claim) -> None:
        content = {name: getattr(claim, name) for name in _FIELDS}
        try:
            write_json(self._directory / f"{resource}.json", content)
        except OSError as error:
            raise HostError(f"the disk's claim file cannot be saved: {error.strerror}") from error

    def disclaim(self, resource: str) -> None:
        try:
            (self._directory / f"{resource}.json").unlink(missing_ok=True)
        except OSError as error:
            raise HostError(f"the disk's claim file cannot be removed: {error.strerror}") from error

    async def look(self, device: str) -> DiskView:
        said = await self._ask("look", device)
        return DiskView(
            said["node"],
            tuple(said["uses"]),
            said["taken"],
            said["paths"],
            said["mounts"],
            tuple(said["foreign"]),
            tuple(said["content"]),
        )

    async def idle_mirror(self, disk: str) -> IdleMirror:
        said = await _ask("mirror", disk)
        try:
            return IdleMirror(Header.from_json(said["header"]), int(said["to_copy"]))
        except (TypeError, ValueError) as error:
            raise HostError(f"{disk}: {error}") from error

    resting_mirror = idle_mirror  # released name

    async def reserve(self, device: str, resource: str, permit: Permit) -> str:
        permit.check()
        said = await self._ask("take", device, self._named(resource), str(permit.epoch))
        if not permit.is_valid():
            await self.release(device, resource, permit.epoch)
            permit.check()
        return str(said["node"])

    async def reserved(self, device: str, resource: str, epoch: int) -> str:
        return str((await self._ask("check", device, self._named(resource), str(epoch)))["reason"])

    async def hold(self, device: str, resource: str, permit: Permit) -> str:
        permit.check()
        said = await self._ask("hold", device, self._named(resource), str(permit.epoch))
        return str(said["reason"])

    async def release(self, device: str, resource: str, epoch: int) -> None:
        await self._ask("drop", device, self._named(resource), str(epoch))

    def _named(self, resource: str) -> str:
        """Return a resource identifier that is unique across clusters. Raises `HostError`."""
        if self._ca is None:
            return resource
        try:
            return f"{cluster_identity(self._ca.read_bytes())}/{resource}"
        except (OSError, ValueError) as error:
            raise HostError(f"{self._ca} cannot be read: {error}") from None

    def paths(self, device: str) -> tuple[int, int]:
        return self._paths.get(device, (0, 0))

    async def _ask(self, order: str, device: str, *words: str) -> dict[str, Any]:
        said = await _ask(order, device, *words)
        self._paths[device] = (int(said["running"]), int(said["paths"]))
        return said


async def _ask(*words: str) -> dict[str, Any]:
    """Run one disk request in a child process, and return its answer.

    Raises `HostError` if the device or the process fails.
    """
    command = children.command("reconciler.disks", *words)
    code, output = await run(command, ANSWER_TIMEOUT_S, children.environment(), limit=1 << 16)
    try:
        said: dict[str, Any] = json.loads(output)
    except ValueError:
        last = (output.splitlines() or [f"exit code {code}"])[-1][:200]  # the reason
        raise HostError(f"{words[1]} cannot be inspected: {last}", output[-4000:]) from None
    if "error" in said:
        raise (DiskGone if said.get("gone") else HostError)(str(said["error"]))
    return said
