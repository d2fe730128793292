"""Claims, reserves, checks and releases a shared disk for this server.

`shared-disk` and `hybrid-disk` both use this. Before its first step, a resource saves a local
record (a claim) of everything that it will use on this server. The claim is removed only after
everything in it is confirmed to be released.
"""

from contextlib import suppress
from dataclasses import dataclass, replace

from reconciler.plugin import Place
from reconciler.ports.disks import Claim, DiskView
from reconciler.ports.driver import Permit, PermitExpired, ResourceError
from reconciler.ports.host import DiskGone, HostError
from reconciler.resources._release import release_disk

POLL_INTERVAL_S = 10.0


@dataclass(frozen=True, slots=True)
class SharedAccess:
    """Access to one shared disk, which is a device or a file named in a spec.

    `key` identifies the resource in reservations. `grace_s` is the time that processes using the
    disk have to exit, and `limit_s` is the timeout for one unmount. A `raw` disk may hold
    anything, such as partitions or an LVM physical volume.
    """

    key: str
    disk: str
    is_device: bool
    reserve: bool
    grace_s: float
    limit_s: float
    raw: bool = False

    async def lost(self, place: Place, claim: Claim) -> str:
        """Return why the disk's reservation was lost, or "" if it is held or there was none."""
        if not claim.reserved:
            return ""
        return await place.host.disks.reserved(claim.device, self.key, claim.epoch)

    async def look(self, place: Place, *, ours: bool) -> DiskView | None:
        """Return the current state of the device, or None if the disk is a file.

        Raises `ResourceError` if something other than this resource uses the disk on this server.
        """
        if not self.is_device:
            return None
        view = await place.host.disks.look(self.disk)
        if uses := [one for one in view.uses if not (self.raw and one in view.content)]:
            raise ResourceError(f"{self.disk}: {'; '.join(uses)}", retry=False)
        if view.taken and not ours:
            raise ResourceError(f"{self.disk} is in use on this server outside cluster control")
        return view

    def claim(self, place: Place, epoch: int, directory: str) -> Claim:
        found = Claim(epoch, self.disk, directory, self.reserve, raw=self.raw)
        place.host.disks.claim(place.name, found)
        return found

    async def take(self, place: Place, permit: Permit, *, ours: bool = False) -> DiskView | None:
        """Reserve the disk so that other servers cannot write to it, if the disk supports that.

        Return the state of the device, or None if the disk is a file. The caller must have saved
        its claim with the method `claim`. Nothing is read or written before the reservation.
        """
        disks, reserved = place.host.disks, ""
        if self.is_device and self.reserve:
            reserved = await disks.reserve(self.disk, self.key, permit)
        view = await self.look(place, ours=ours)
        if view is not None:
            # Use the device node from now on, because the name may be a symlink whose target
            # changes later.
            if reserved and reserved != view.node:
                raise HostError(
                    f"{self.disk} pointed to {reserved} a moment ago, but now points to {view.node}"
                )
            claim = disks.claims().get(place.name)
            if claim is not None:
                disks.claim(place.name, replace(claim, node=view.node))
        return view

    async def let_go(self, place: Place, claim: Claim) -> None:
        """Release the disk after this server has stopped using it.

        Raises `HostError` if the disk is still in use on this server. It is also raised if the use
        cannot be determined and no reservation prevents this server from writing.
        """
        node, problem = claim.node or claim.device, ""
        try:
            view = await self._free(place, node, claim.directory)
        except DiskGone as error:
            problem = str(error)
        except HostError as error:
            if not claim.reserved:
                raise
            # Nothing is mounted any more, and the next owner shuts this server out.
            problem = str(error)
        else:
            if view.taken:
                users = f" (processes {', '.join(map(str, view.foreign))})" if view.foreign else ""
                raise HostError(f"{claim.device} is still in use on this server{users}")
        for device in dict.fromkeys((claim.device, node)) if claim.reserved else ():
            try:
                await place.host.disks.release(device, self.key, claim.epoch)
            except HostError as error:
                problem = problem or str(error)
        if problem:
            place.events.emit("disk_not_released", resource=place.name, reason=problem)

    async def _free(self, place: Place, device: str, directory: str) -> DiskView:
        """Unmount the disk in other mount namespaces too, and return the state of the device.

        A namespace that was created while the disk was mounted has its own copy of the mount.
        """
        view = await place.host.disks.look(device)
        if not view.taken:
            return view
        # After an error, assume the last known state: the disk is still reserved.
        with suppress(HostError):
            await release_disk(place, view.node, (directory,), self.grace_s, self.limit_s)
            view = await place.host.disks.look(device)
        return view

    async def keep(self, place: Place, permit: Permit) -> None:
        """Periodically revoke the access of previous owners that have come back.

        Return at once if the disk uses no reservation.
        """
        told = ""
        while self.is_device and self.reserve:
            await place.clock.sleep(POLL_INTERVAL_S)
            if not permit.is_valid():
                continue
            try:
                reason = await place.host.disks.hold(self.disk, self.key, permit)
            except (HostError, PermitExpired) as error:
                reason = str(error)
            if reason and reason != told:
                place.events.emit("reservation_in_doubt", resource=place.name, reason=reason)
            told = reason
