"""Reads this server's sides of hybrid disks after the store was restored from a backup.

`decide.mirrors.after_restore` needs this to find out which side has all data. While no server uses
the shared disk, no mirror engine reports its state, so the metadata is read directly from the disk.
"""

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from reconciler.decide.mirrors.eligibility import is_unsettled, side_of
from reconciler.decide.mirrors.shared_disks import at_rest, roles
from reconciler.decide.snapshot import Snapshot
from reconciler.ports.clock import Clock
from reconciler.ports.disks import IdleMirror
from reconciler.ports.host import HostError

AGAIN_S = 5.0

ReadMirror = Callable[[str], Awaitable[IdleMirror]]
"""See `ports.disks.Disks.idle_mirror`."""

Roles = tuple[int, int]


class Seen(NamedTuple):
    """What is known about one side of a hybrid disk.

    `roles` are the epochs of the disk's two groups at the time of reading. `mirror` was read from a
    disk that no server uses; `problem` says why that failed.
    """

    roles: Roles | None = None
    mirror: IdleMirror | None = None
    problem: str = ""


NOTHING = Seen()


class IdleMirrors:
    """Reads each unused hybrid disk's metadata once, and again if its groups' epochs change.

    A disk that cannot be read is tried again.
    """

    def __init__(self, clock: Clock, read: ReadMirror) -> None:
        self._clock, self._read = clock, read
        self._found: dict[str, Seen] = {}
        self._failed: dict[str, tuple[float, str]] = {}

    async def look(self, snapshot: Snapshot, name: str, *, engine: bool) -> Seen:
        """Return what is known about this server's side of a hybrid disk.

        Return NOTHING unless the mirror's state must be recovered after a restore of the store.
        `engine` says whether a mirror engine runs here. `snapshot` must be older than the engine's
        report.
        """
        resource = snapshot.specs.resources.get(name)
        if resource is None or not is_unsettled(snapshot, name):
            self._found.pop(name, None)
            return NOTHING
        group = resource.spec.group
        if engine:
            return Seen(roles(snapshot, group))
        known = at_rest(snapshot, group, snapshot.me)
        disk = resource.spec.shared_disk(side_of(snapshot, resource, snapshot.me) or "")
        if known is None or not disk:
            return NOTHING
        return await self._mirror(name, disk, known)

    async def _mirror(self, name: str, disk: str, known: Roles) -> Seen:
        if name in self._found and self._found[name].roles == known:
            return self._found[name]
        failed_at, reason = self._failed.get(name, (float("-inf"), ""))
        if self._clock.now() - failed_at < AGAIN_S:
            return Seen(problem=reason)
        try:
            found = await self._read(disk)
            if found.header.resource != name:
                raise HostError(f"{disk} belongs to mirror {found.header.resource}")
        except HostError as error:
            self._failed[name] = (self._clock.now(), str(error))
            return Seen(problem=str(error))
        self._found[name] = Seen(known, found)
        return self._found[name]
