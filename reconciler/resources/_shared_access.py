"""This server's right to a disk that several servers see: claims, reserves, checks and releases it.

`shared-disk` and `hybrid-disk` share this. Everything that a resource uses here is saved as a claim
before its first step, and forgotten after everything was seen gone.
"""

from contextlib import suppress
from dataclasses import dataclass, replace

from reconciler.plugin import Place
from reconciler.ports.disks import Claim, DiskView
from reconciler.ports.driver import Permit, PermitExpired, ResourceError
from reconciler.ports.host import DiskGone, HostError
from reconciler.resources._release import release_disk

LOOK_EVERY_S = 10.0


@dataclass(frozen=True, slots=True)
class SharedAccess:
    """One disk, a device or a file, as a spec names it.

    `key` names the resource in reservations. `grace_s` is the time that users of the disk have to
    end, `limit_s` the time that one unmount may take.
    """

    key: str
    disk: str
    is_device: bool
    reserve: bool
    grace_s: float
    limit_s: float

    async def lost(self, place: Place, claim: Claim) -> str:
        """Return why the disk no longer keeps others out, or "" if it does or never did."""
        if not claim.reserved:
            return ""
        return await place.host.disks.reserved(claim.device, self.key, claim.epoch)

    async def look(self, place: Place, *, ours: bool) -> DiskView | None:
        """Look at a device; return None for a file.

        Raises `ResourceError` if the disk is used here in any other way.
        """
        if not self.is_device:
            return None
        view = await place.host.disks.look(self.disk)
        if view.uses:
            raise ResourceError(f"{self.disk}: {'; '.join(view.uses)}", retry=False)
        if view.taken and not ours:
            raise ResourceError(f"{self.disk} is in use on this server by somebody else")
        return view

    def claim(self, place: Place, epoch: int, directory: str) -> Claim:
        found = Claim(epoch, self.disk, directory, self.reserve)
        place.host.disks.claim(place.name, found)
        return found

    async def take(self, place: Place, permit: Permit, *, ours: bool = False) -> DiskView | None:
        """Make the disk refuse other servers, if it can. Call `claim` first.

        Nothing is read or written before that.
        """
        disks, reserved = place.host.disks, ""
        if self.is_device and self.reserve:
            reserved = await disks.reserve(self.disk, self.key, permit)
        view = await self.look(place, ours=ours)
        if view is not None:
            # Use the node from now on, not the name, which may be a link that leads elsewhere
            # later.
            if reserved and reserved != view.node:
                raise HostError(f"{self.disk} was {reserved} a moment ago, and is {view.node} now")
            claim = disks.claims().get(place.name)
            if claim is not None:
                disks.claim(place.name, replace(claim, node=view.node))
        return view

    async def let_go(self, place: Place, claim: Claim) -> None:
        """Release the disk after this server has stopped using it.

        Raises `HostError` if something still uses it. It also does if that is unknown and no
        reservation keeps this server from writing.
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
        """Unmount the disk in other mount namespaces too, which may have copied the mount."""
        view = await place.host.disks.look(device)
        if not view.taken:
            return view
        # After an error the disk still counts as taken, as it was last seen.
        with suppress(HostError):
            await release_disk(place, view.node, (directory,), self.grace_s, self.limit_s)
            view = await place.host.disks.look(device)
        return view

    async def keep(self, place: Place, permit: Permit) -> None:
        """Shut out old owners that have come back, from time to time.

        Return at once without a reservation.
        """
        told = ""
        while self.is_device and self.reserve:
            await place.clock.sleep(LOOK_EVERY_S)
            if not permit.is_valid():
                continue
            try:
                reason = await place.host.disks.hold(self.disk, self.key, permit)
            except (HostError, PermitExpired) as error:
                reason = str(error)
            if reason and reason != told:
                place.events.emit("reservation_in_doubt", resource=place.name, reason=reason)
            told = reason
