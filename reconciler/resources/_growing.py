"""Grows a mirrored disk to the size in its spec while it is in use.

The secondary grows first, then the primary, then the loop devices, and finally the file systems.
Each step is checked periodically, so that a new owner of the group finishes what an earlier owner
began. `_mirrored` calls this while the disk is active.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from reconciler import patience
from reconciler.plugin import Place
from reconciler.ports.driver import Permit, PermitExpired, ResourceError
from reconciler.ports.host import HostError
from reconciler.ports.mirrors import EngineView, MirrorPlan
from reconciler.resources._file_systems import DiskVolume, FileSystems
from reconciler.resources._scanning import Progress
from specs.scalars import format_size

POLL_INTERVAL_S = 2.0
PLACE_TRIES, PLACE_BACKOFF_S = 40, 0.25
RETRY_S = 30.0
"""Seconds to wait before a failed resize step is retried.

A step that only waits for the secondary is retried at every poll.
"""

REPORT_AFTER_S = 10.0
"""Seconds after which a wait for the secondary to grow is reported.

The secondary normally grows sooner than that.
"""

_ADDED = "the added range"


class _Waits(Exception):
    """The resize cannot continue yet. The message gives the reason in one sentence."""


class Following:
    """Enlarges the secondary side of a mirror, which must happen before the primary grows."""

    def __init__(self, place: Place) -> None:
        self._place, self._progress = place, Progress(place, _ADDED)
        self._told = ("", "")

    async def look(self, name: str, size: int) -> None:
        """Ask the mirror engine to enlarge the disk if it is smaller than `size`.

        If the engine refuses, that is reported once. Raises `HostError`.
        """
        place = self._place
        view = await place.host.mirrors.view(name)
        if view is None or view.serves or view.header.size >= size:
            self._progress, self._told = Progress(place, _ADDED), ("", "")
            return
        try:
            await _ask(place, name, view, size, self._progress)
        except HostError as error:
            # While the secondary is connected, the primary waits for it and replication continues.
            follows = bool(view.details.get("connected"))
            told = ("waits" if follows else "alone", str(error))
            if told != self._told and follows:
                place.events.emit("mirror_growth_waits", resource=place.name, reason=str(error))
            elif told != self._told:
                place.events.emit("mirror_not_following", resource=place.name, reason=str(error))
            self._told = told


async def _ask(place: Place, name: str, view: EngineView, size: int, progress: Progress) -> bool:
    """Ask the mirror engine to enlarge the disk to `size`.

    Return False while the engine is still checking that the added space is blank.
    """
    # The engine may predate an upgrade. Only a device has `room`, and only a device may hold data
    # beyond the end of the mirror.
    if view.details.get("room") and not view.details.get("checks_growth"):
        raise HostError(
            "the mirror engine was started before the upgrade, and would not check that the added "
            "space is blank; "
            f"next: drain and reboot {place.server}"
        )
    if view.details.get("room") and view.details.get("follows_older_engine"):
        # After a failover, that engine would take on this side's size without any check.
        raise HostError("the primary's engine was started before the upgrade; next: move the group")
    answer = await place.host.mirrors.ask(name, {"do": "grow", "size": size})
    if "scanned" in answer:
        progress.show(int(answer["scanned"]))
    return "scanned" not in answer


async def keep_following(place: Place, plan: Callable[[Place], MirrorPlan]) -> None:
    """Grow the secondary whenever the size in its spec increases. Never returns."""
    told, following = "", Following(place)
    while True:
        try:
            wanted = plan(place)
            await following.look(wanted.name, wanted.size)
            told = ""
        except (HostError, ResourceError) as error:
            told = _tell(place, str(error), told)
        await place.clock.sleep(POLL_INTERVAL_S)


@dataclass(slots=True)
class Growing:
    """Enlarges the primary side of a mirror, and its mounted file systems (`systems`)."""

    place: Place
    permit: Permit
    plan: Callable[[Place], MirrorPlan]
    systems: FileSystems
    _done: dict[str, tuple[str, int, int]] = field(default_factory=dict)
    _progress: Progress = field(init=False)

    def __post_init__(self) -> None:
        self._progress = Progress(self.place, _ADDED)

    async def keep(self) -> None:
        """Check periodically whether the mirrored disk must be enlarged. Never returns."""
        told, since = "", self.place.clock.now()
        while True:
            pause, now = POLL_INTERVAL_S, self.place.clock.now()
            try:
                await self.look()
                told, since = "", now
            except PermitExpired:
                pass
            except _Waits as reason:
                if now - since >= REPORT_AFTER_S:
                    told = _tell(self.place, str(reason), told)
            except Exception as error:  # noqa: BLE001 - another task answers the engine
                told, pause = _tell(self.place, str(error) or repr(error), told), RETRY_S
            await self.place.clock.sleep(pause)

    async def look(self) -> None:
        """Carry out every resize step that is needed and currently possible."""
        mirrors = self.place.host.mirrors
        view = await mirrors.view(self.place.name)
        if not self.permit.is_valid() or view is None or not view.serves or view.over:
            return
        wanted = self.plan(self.place)
        if wanted.engine != "own":
            return
        if view.header.size < wanted.size and not view.suspended:
            self._may_grow(view, wanted)
            self.permit.check()
            await _ask(self.place, self.place.name, view, wanted.size, self._progress)
            view = await mirrors.view(self.place.name)
        if view is not None and view.serves and not view.suspended:
            mounted = await self.systems.mounted(self.place)
            for volume in self.systems.volumes:
                if volume.key in mounted:
                    await self._volume(view, volume, mounted[volume.key])

    async def begin(self) -> EngineView:
        """Enlarge the mirror before the first mount, so that a newly added volume has space.

        Return the mirror engine's status. A step that fails is reported, and is retried later by
        the method `keep`. Raises `HostError` and `PermitExpired`.
        """
        place, needed, told = self.place, self.systems.needed, ""
        last, tries = self.systems.volumes[-1], 0
        view = await self._view()
        while view.header.size < needed and tries < PLACE_TRIES:
            tries += 1
            all_fit = last.extent.offset < view.header.size  # then a failover does not wait
            try:
                self._may_grow(view, wanted := self.plan(place))
                self.permit.check()
                if not await _ask(place, place.name, view, wanted.size, self._progress):
                    if all_fit:
                        break
                    tries = 0
                    patience.extend(last.system.mount_timeout_s)
                    await place.clock.sleep(PLACE_BACKOFF_S)
            except _Waits as reason:
                if all_fit:
                    break
                told = _tell(place, str(reason), told)
                await place.clock.sleep(PLACE_BACKOFF_S)
            except HostError as error:
                _tell(place, str(error), told)
                break
            view = await self._view()
        patience.report("")
        return view

    async def _view(self) -> EngineView:
        view = await self.place.host.mirrors.view(self.place.name)
        if view is None:
            raise HostError("the mirror engine has exited")
        return view

    def _may_grow(self, view: EngineView, wanted: MirrorPlan) -> None:
        theirs = int(view.details.get("peer_size", 0))
        if view.details.get("connected") and theirs < wanted.size:
            raise _Waits(
                f"the disk on {wanted.peer} has {format_size(theirs)}, and must first grow to "
                f"{format_size(wanted.size)}"
            )

    async def _volume(self, view: EngineView, volume: DiskVolume, device: str) -> None:
        """Enlarge the device and the file system of one volume, once for each new size."""
        place, directory = self.place, volume.directory
        size = volume.extent.size if volume.extent.name else view.header.size
        if volume.extent.name and volume.extent.end != view.header.size:
            return  # its device may have no limit, and must not take the space of the next volume
        seen = (device, view.epoch, size)
        if self._done.get(volume.key) == seen:
            return
        volumes, kind = place.host.volumes, volume.system.kind
        if await volumes.grow_device(device, view.path, size, self.permit):
            place.events.emit("mirror_device_grown", resource=place.name, device=device, size=size)
        if not volume.is_raw and await volumes.grow_file_system(
            device, directory, kind, self.permit
        ):
            place.events.emit(
                "mirror_file_system_grown",
                resource=place.name,
                directory=directory,
                kind=kind,
                size=size,
            )
        self._done[volume.key] = seen


def _tell(place: Place, reason: str, told: str) -> str:
    """Report why the disk cannot grow, unless that reason was already reported (`told`).

    Return the reason, which the caller passes as `told` next time.
    """
    if reason != told:
        place.events.emit("mirror_growth_waits", resource=place.name, reason=reason)
    return reason
