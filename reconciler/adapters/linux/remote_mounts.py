"""NFS, CIFS and FUSE mounts (`ports.remote_mounts.RemoteMounts`), handled in child processes."""

import asyncio
import errno
import os
from collections.abc import Sequence
from dataclasses import asdict

from reconciler import children
from reconciler.adapters.linux import mount_release, mount_table
from reconciler.adapters.linux.command import failed, run
from reconciler.disks import namespaces
from reconciler.ports.host import HostError
from reconciler.ports.remote_mounts import MountAnswer
from specs.program import DEFAULT_PATH

QUERY_TIMEOUT_S = 10.0
_ENVIRONMENT = {
    "PATH": DEFAULT_PATH,
    "LC_ALL": "C",
    "PYTHONPATH": children.SOURCE_ROOT,
}
_DEAD = (os.strerror(errno.ENOTCONN), os.strerror(errno.ESTALE))
_COPIES_STAY = "the file system is still mounted in other mount namespaces"
_UMOUNT = ("umount", "--no-canonicalize", "--internal-only")
"""Without these options, umount contacts the file server, which may be gone."""


class LinuxRemoteMounts:
    """Mounts and unmounts network and FUSE file systems on this server.

    `_asking` holds at most one query for each directory, so that hanging queries do not pile up.

    `_leaving` remembers a mount until it is gone from all other namespaces too, so that a repeated
    stop can still find it there.
    """

    def __init__(self) -> None:
        self._asking: dict[str, asyncio.Task[tuple[int, str]]] = {}
        self._ending: set[asyncio.Task[tuple[int, str]]] = set()
        self._leaving: dict[str, namespaces.Mount] = {}

    def mounted(self, directory: str) -> str | None:
        try:
            return mount_table.at(directory)
        except OSError as error:
            raise HostError(f"the mount table cannot be read: {error.strerror}") from error

    async def make_mount_point(self, directory: str) -> None:
        for command in (("mkdir", "-p", "-m", "755"), ("realpath",)):
            code, output = await run(
                [*command, directory], QUERY_TIMEOUT_S, _ENVIRONMENT, limit=4096
            )
            if code:
                raise failed(f"{directory} cannot be created", output)
        if output != directory:  # the mount table would have it under the other name
            raise HostError(f"{directory} contains a symbolic link: specify {output}")

    async def ask(self, directory: str, timeout_s: float) -> tuple[MountAnswer, str]:
        asking = self._asking.get(directory)
        if asking is None or asking.done():
            asking = self._asking[directory] = self._begin(("stat", "-f", "-c", "%T", directory))
        await asyncio.wait([asking], timeout=timeout_s)
        if not asking.done() or asking.cancelled():
            return MountAnswer.HANGS, f"{directory} does not answer within {timeout_s:g} s"
        code, output = asking.result()
        if not code:
            return MountAnswer.WORKS, f"{directory} answers"
        answer = MountAnswer.DEAD if output.endswith(_DEAD) else MountAnswer.FAILS
        return answer, f"{directory}: {output.rpartition(': ')[2]}"

    async def unmount(self, directory: str, limit_s: float, *, lazy: bool) -> str:
        if (asking := self._asking.pop(directory, None)) is not None:
            asking.cancel()
        if self.mounted(directory) is None:
            return ""
        self.remember(directory)
        problem = await self._unmount_gracefully(directory, limit_s * 0.8)
        if problem and not lazy:
            raise HostError(f"{directory} cannot be unmounted: {problem}")
        for option in ("--force", "--lazy"):
            if self.mounted(directory) is not None:
                await self._step((*_UMOUNT, option, directory), limit_s * 0.1)
        if self.mounted(directory) is not None:
            raise HostError(
                f"{directory} is still mounted: {problem or 'several mounts are stacked on it'}"
            )
        return problem

    def remember(self, directory: str) -> None:
        try:
            mounts = namespaces.own_mounts()
        except OSError as error:
            raise HostError(f"the mount table cannot be read: {error.strerror}") from error
        self._leaving |= {
            mount.directory: mount for mount in mounts if mount.directory == directory
        }

    async def remove_leftovers(
        self, directory: str, source: str, limit_s: float, *, force: bool
    ) -> str:
        ours = self._leaving.get(directory)
        if ours is None and not source:
            return ""
        remover = mount_release.command(
            directory=directory,
            source=source,
            ours=asdict(ours) if ours else None,
            force=force,
            grace_s=limit_s * 0.1,
        )
        code, output = await self._step(remover, limit_s) or (1, _COPIES_STAY)
        if code:
            raise HostError(output or _COPIES_STAY)
        self._leaving.pop(directory, None)
        return output

    async def writable_mount(self, source: str) -> str:
        for pid, mount in await asyncio.to_thread(list, namespaces.visible_mounts()):
            if mount.writable and mount.is_of(source):
                return mount.directory + ("" if pid == os.getpid() else f" in /proc/{pid}/ns/mnt")
        return ""

    async def _unmount_gracefully(self, directory: str, limit_s: float) -> str:
        """Unmount a directory with all its data flushed. Return "" on success, else the reason."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + limit_s
        grace = f"{limit_s * 0.15:.3f}"
        ender = children.command(f"{__package__}.mount_users", directory, grace, site=True)
        # The copies go first: our own mount is needed to flush what their users have written.
        remover = mount_release.command(directory=directory, grace_s=limit_s * 0.15, binds=True)
        removed = await self._step(remover, limit_s * 0.6)
        if removed is None or removed[0]:
            # The mount may be detached next, and its users would then write again later.
            await self._step(ender, (deadline - clock()) * 0.7)
            await self._step(("sync", "--file-system", directory), deadline - clock())
            return removed[1] if removed else _COPIES_STAY
        result = await self._flush_and_unmount(directory, (deadline - clock()) * 0.4)
        if result and self.mounted(directory) is not None:
            await self._step(ender, (deadline - clock()) * 0.7)
            result = await self._flush_and_unmount(directory, deadline - clock())
        return result

    async def _flush_and_unmount(self, directory: str, limit_s: float) -> str:
        # The kernel takes a mount out of the table before it writes back, so flush first. A dead
        # mount fails at once, and can write nothing later.
        if await self._step(("sync", "--file-system", directory), limit_s * 0.7) is None:
            return "the file server does not answer"
        ended = await self._step((*_UMOUNT, directory), limit_s * 0.3)
        if ended is None:
            return "umount timed out"
        return ended[1] if ended[0] and self.mounted(directory) is not None else ""

    async def _step(self, command: Sequence[str], limit_s: float) -> tuple[int, str] | None:
        """Run a command, and return its exit code and output.

        After `limit_s` seconds, kill the command and return None without waiting for it to exit.
        """
        running = self._begin(command)
        try:
            await asyncio.wait([running], timeout=limit_s)
            return running.result() if running.done() else None
        finally:
            running.cancel()

    def _begin(self, command: Sequence[str]) -> asyncio.Task[tuple[int, str]]:
        running = asyncio.create_task(run(command, 86400.0, _ENVIRONMENT))
        self._ending.add(running)
        running.add_done_callback(self._ending.discard)
        return running
