"""Promotes and mounts the primary side of a mirror, and handles the mirror engine's requests.

`mirror-disk` and `hybrid-disk` both use this on the owner. The mirror's record in the store decides
which side may be primary, and a write to that record succeeds only while this server owns the
group.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from reconciler.decide.records.readiness import LackCode
from reconciler.mirror.decide import promotion
from reconciler.mirror.decide.promotion import Current
from reconciler.patience import awake_timeout
from reconciler.plugin import Place
from reconciler.ports.disks import ConsentRefused
from reconciler.ports.driver import (
    Observation,
    Permit,
    PermitExpired,
    ResourceError,
    ResourceState,
)
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need
from reconciler.ports.mirrors import (
    DiskBindings,
    EngineView,
    MirrorPlan,
    Question,
    RecordLost,
    RecordUnavailable,
)
from reconciler.resources._consents import spend_consent
from reconciler.resources._disk_fields import PEER_TIMEOUT_S, MirroredDisk
from reconciler.resources._file_systems import FileSystems
from reconciler.resources._growing import Growing
from reconciler.resources._release import raw_devices

OWN_ENGINE = (Need(LackCode.DEVICE, "/dev/fuse"),)
"""The prerequisites of the built-in mirror engine."""

RETRY_S = 0.05
RECORD_TRIES = 20
HAND_OVER_S = 3.0


@dataclass(frozen=True, slots=True)
class Side:
    """One side of a mirror.

    `name` is this side's name in the mirror's record in the store, and `peer` is the other side's
    name. `others` are the servers that may host the other side. `shared` means that other servers
    see this disk too.
    """

    name: str
    peer: str
    data: str
    metadata: str
    others: tuple[str, ...]
    shared: bool = False


def plan_of(
    spec: MirroredDisk, place: Place, mirror: str, size: int, side: Side, history: str = ""
) -> MirrorPlan:
    """Return the configuration for this server's mirror engine. Raises `ResourceError`."""
    servers = place.servers()
    mine, others = servers[place.server], [servers[name] for name in side.others]
    networks = [
        network
        for network in spec.networks or sorted(mine)
        if network in mine and all(network in theirs for theirs in others)
    ]
    if not networks:
        raise ResourceError("both servers need an address in the same network", retry=False)
    is_usual = spec.peer_timeout == PEER_TIMEOUT_S
    return MirrorPlan(
        name=mirror,
        server=side.name,
        peer=side.peer,
        data=side.data,
        metadata=side.metadata,
        size=size,
        port=spec.port,
        listen=tuple(mine[network] for network in networks),
        peers=tuple(theirs[network] for network in networks for theirs in others),
        asynchronous=spec.mode == "async",
        timeout_s=spec.peer_timeout + (place.stall_tolerance() if is_usual else 0.0),
        limit=spec.copy_limit,
        queue_limit=spec.queue_limit,
        history=history,
        shared=side.shared,
        encrypt=spec.encryption == "tls",
        compress=spec.compression == "zlib",
        raw=spec.disk_volumes()[0].is_raw,
    )


def serving_side(spec: MirroredDisk, plan: Callable[[Place], MirrorPlan]) -> "ServingSide":
    systems = FileSystems(spec.disk_volumes(), spec.format_consent, spec.stop_timeout)
    return ServingSide(plan, systems, spec.unmount_grace, spec.stop_timeout)


@dataclass(frozen=True, slots=True)
class ServingSide:
    """The primary side of one mirror and its file systems, as described by the spec.

    `plan` returns the mirror engine's configuration, or raises `ResourceError`. `grace_s` is the
    time in seconds that processes using the disk have to exit.
    """

    plan: Callable[[Place], MirrorPlan]
    systems: FileSystems
    grace_s: float
    stop_timeout_s: float

    async def observe(self, place: Place) -> Observation:
        view = await place.host.mirrors.view(place.name)
        mounted = await self.systems.mounted(place)
        if not mounted and self._serves_another(place, view):
            return Observation(ResourceState.INACTIVE)
        if view is None or not view.serves:
            if raw := raw_devices(place):
                reason = "the mirror engine died while its device was in use"
                return Observation(ResourceState.FAILED, reason, raw[0].epoch)
            if not mounted:
                return Observation(ResourceState.INACTIVE)
            return Observation(
                ResourceState.FAILED, "the mirror engine died while the file system was mounted"
            )
        if view.over:
            return Observation(ResourceState.FAILED, view.over, view.epoch)
        if missing := self.systems.missing(mounted):
            return Observation(ResourceState.PARTIAL, missing, view.epoch)
        reason = "writes are blocked until the store answers" if view.suspended else ""
        details = {
            "device": ", ".join(mounted.values()),
            "stage": str(view.details.get("stage", "")),
        }
        return Observation(ResourceState.ACTIVE, reason, view.epoch, details)

    async def activate(
        self, place: Place, permit: Permit, make_ready: Callable[[], Awaitable[None]]
    ) -> None:
        """Promote this side to primary and mount the disk.

        The callback `make_ready` must return once the mirror engine runs. It is called only if the
        engine is not yet primary at this epoch.
        """
        view = await place.host.mirrors.view(place.name)
        while self._serves_another(place, view):
            permit.check()
            await place.clock.sleep(RETRY_S)
            view = await place.host.mirrors.view(place.name)
        if view is not None and view.serves and view.epoch > permit.epoch:
            raise ResourceError(
                f"the mirror is already primary at the newer epoch {view.epoch}", retry=False
            )
        if view is None or not view.serves or view.over or view.epoch != permit.epoch:
            await self.deactivate(place, permit.epoch)
            await self.systems.refuse_strangers(place)
            await make_ready()
            await self._promote(place, permit)
        elif not self.systems.missing(await self.systems.mounted(place)):
            return
        else:
            async with self._attending(place):
                await self.systems.release_unmounted(place, view.path, self.grace_s)
        try:
            async with self._attending(place):
                await self._mount(place, permit)
        except PermitExpired:
            await self.end(place)
            raise

    def _serves_another(self, place: Place, view: EngineView | None) -> bool:
        """Return whether an earlier mirror with the same name is still active."""
        if view is None or not view.serves or view.disk is None:
            return False
        try:
            return view.disk != self.plan(place).data
        except ResourceError:
            return False  # this server was removed from the group, and still has to stop

    async def _promote(self, place: Place, permit: Permit) -> None:
        mirrors, side = place.host.mirrors, self.plan(place).server
        current = await self._record(place)
        # Before the view is taken: while this waits, a reverted side may get new metadata.
        if isinstance(mirrors, DiskBindings):
            await mirrors.check_not_reverted(place.name)
        view = await mirrors.view(place.name)
        if view is None:
            raise HostError("the mirror engine is not running")
        refusal = promotion.why_not(current, side, view.header, view.boot, permit.epoch)
        refusal = refusal or self._misfit(view, self.plan(place))
        if refusal is not None:
            raise ResourceError(refusal, retry=False)
        if (seen := max(view.header.floor, current.epoch if current else 0)) > permit.epoch:
            raise ResourceError(
                f"the mirror had a primary at the newer epoch {seen}; "
                f"if it came from another group, stop and start group/{place.group}",
                retry=False,
            )
        if view.header.fresh:
            await self._note_new(place, permit)
        permit.check()
        generation = await mirrors.prepare(place.name, current.generation if current else "")
        # If an answer was lost, the record may already have the new content.
        known = (current, Current((side,), generation, permit.epoch))
        permit.check()
        await self._commit(
            place,
            permit.epoch,
            lambda found: (
                promotion.alone(found, side, permit.epoch, generation) if found in known else None
            ),
        )
        permit.check()
        await mirrors.promote(place.name, permit.epoch, generation)
        if not permit.is_valid():
            await mirrors.stop(place.name)
            permit.check()

    def _misfit(self, view: EngineView, plan: MirrorPlan) -> str | None:
        """Describe how the mirror engine's disk differs from the spec, or return None."""
        if view.disk not in (None, plan.data):
            return f"the mirror engine uses {view.disk}, not {plan.data}"
        starts = {volume.extent.offset: volume.extent.name for volume in self.systems.volumes}
        for offset, size in view.file_systems:
            # Free space inside a file system looks blank, and would be formatted.
            inside = [name for start, name in starts.items() if offset < start < offset + size]
            if inside and offset in starts:
                return (
                    f"volume {inside[0]} would begin inside an existing file system: volume "
                    f"{starts[offset]} needs {size} bytes"
                )
        return None

    async def _note_new(self, place: Place, permit: Permit) -> None:
        """Create the store record of a new disk before its very first start.

        This allows `formatConsent` to be set later, as long as the disk is blank.
        """
        try:
            await place.consents.begin(place.name, place.group, permit.epoch)
        except ConsentRefused as error:
            raise ResourceError(str(error)) from error

    async def _record(self, place: Place) -> Current | None:
        for _ in range(RECORD_TRIES):
            try:
                return await place.records.read(place.name)
            except RecordLost as error:
                raise ResourceError(str(error), retry=False) from error
            except RecordUnavailable as error:
                reason = str(error)
                await place.clock.sleep(RETRY_S)
        raise HostError(f"cannot read from the store which mirror side is up to date: {reason}")

    async def _commit(self, place: Place, epoch: int, change: promotion.Change) -> None:
        for _ in range(RECORD_TRIES):
            try:
                await place.records.commit(place.name, place.group, epoch, change)
            except RecordLost as error:
                raise ResourceError(str(error)) from error
            except RecordUnavailable as error:
                reason = str(error)
                await place.clock.sleep(RETRY_S)
            else:
                return
        raise HostError(f"cannot record in the store which mirror side is up to date: {reason}")

    async def _mount(self, place: Place, permit: Permit) -> None:
        view = await Growing(place, permit, self.plan, self.systems).begin()
        await self.systems.mount(place, permit, self.plan(place), view.path, view.header.size)

    async def deactivate(self, place: Place, epoch: int) -> None:
        """Demote this side if it became primary at `epoch` or earlier.

        The mirror engine keeps running as a secondary.
        """
        view = await place.host.mirrors.view(place.name)
        if view is not None and view.serves and view.epoch > epoch:
            return
        await self.end(place)

    async def end(self, place: Place) -> None:
        mirrors, systems = place.host.mirrors, self.systems
        view = await mirrors.view(place.name)
        if view is None or not view.serves:
            await systems.tear_off(place)
            return
        deadline = place.clock.now() + self.stop_timeout_s * 0.8 - HAND_OVER_S
        async with self._attending(place):
            try:
                async with awake_timeout(self.stop_timeout_s * 0.6):
                    await systems.unmount(place, view.path, self.grace_s)
            except (HostError, TimeoutError):
                if not await self._is_stuck(place):
                    await systems.unmount(place, view.path, 0.0)
                else:
                    # The waiting writes were never acknowledged.
                    await mirrors.abort(place.name, "the disk is stopped")
                    await systems.tear_off(place)
                    if view.path.startswith("/dev/"):  # DRBD stays primary while it is open
                        await systems.release(place, view.path, 0.0)
            await self._until_recorded(place)
        await self._stop(place, view.epoch, deadline - place.clock.now())

    async def _until_recorded(self, place: Place) -> None:
        """Wait until the record excludes a side that missed the last writes.

        Only a primary can correct the record, so this must happen before the demotion.
        """
        with suppress(HostError, TimeoutError):
            async with awake_timeout(HAND_OVER_S):
                while (view := await place.host.mirrors.view(place.name)) and view.owes_record:
                    await place.clock.sleep(RETRY_S)

    async def _stop(self, place: Place, epoch: int, left_s: float) -> None:
        """Tell the mirror engine to stop being primary.

        An asynchronous mirror may still have to send its last writes. If they do not reach the
        secondary in time, the store records that only this side is up to date, which prevents a
        planned move. If the store cannot be written now, that fact is recorded when the group is
        released (`decide.mirrors.tail`).
        """
        plan = self.plan(place)
        owes = plan.asynchronous
        mirrors = place.host.mirrors
        stopped = await mirrors.stop(place.name, max(5.0, left_s) if owes else 5.0)
        if stopped.handed_over:
            place.records.note_handover(place.name, epoch)
        view = await mirrors.view(place.name) if owes and not stopped.handed_over else None
        if view is None:
            return
        generation = view.header.current

        def mine(found: Current | None) -> Current | None:
            known = found is not None and found.generation == generation
            return promotion.alone(found, plan.server, epoch, generation) if known else None

        try:
            async with awake_timeout(HAND_OVER_S):
                await self._commit(place, epoch, mine)
        except ResourceError:
            return  # another owner has a proof already, or the record names one side alone
        except (HostError, TimeoutError) as error:
            reason = str(error) or "the store did not answer in time"
            place.events.emit("mirror_tail_at_risk", resource=place.name, reason=reason)

    async def _is_stuck(self, place: Place) -> bool:
        """Return whether the disk is unresponsive, so that it cannot be unmounted cleanly."""
        view = await place.host.mirrors.view(place.name)
        return view is None or not view.serves or view.suspended or bool(view.over)

    # -- the engine's questions --------------------------------------------------------------------

    async def keep(self, place: Place, permit: Permit) -> None:
        """Run the primary's background work until cancelled.

        It handles the mirror engine's requests, enlarges the disk when needed, and marks
        `formatConsent` as used.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._answer(place))
            tasks.create_task(Growing(place, permit, self.plan, self.systems).keep())
            tasks.create_task(spend_consent(place, permit, self.systems.consent))

    async def _answer(self, place: Place) -> None:
        """Handle the mirror engine's requests to update the store. Never returns.

        No permit is needed, because each transaction succeeds only while this server owns the
        group.
        """
        while True:
            await self._attend(place)
            await place.clock.sleep(RETRY_S)

    @asynccontextmanager
    async def _attending(self, place: Place) -> AsyncIterator[None]:
        """Handle the mirror engine's requests in the background while the `with` block runs.

        The engine needs this at any time, because it may lose the connection to the other side.
        """
        task = asyncio.create_task(self._attend(place))
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait({task})
            if not task.cancelled():
                task.exception()  # the caller that waits for the answer reports it

    async def _attend(self, place: Place) -> None:
        plan = self.plan(place)

        async def decide(question: Question) -> str | None:
            epoch, generation = question.epoch, question.generation

            def change(found: Current | None) -> Current | None:
                if question.kind == "alone":
                    return promotion.alone(found, plan.server, epoch, generation)
                if question.kind == "peer":
                    return found and promotion.alone(found, plan.peer, epoch, found.generation)
                return promotion.both(found, plan.server, plan.peer, epoch, generation)

            while True:
                try:
                    await place.records.commit(place.name, place.group, epoch, change)
                except RecordLost as error:
                    return str(error)
                except RecordUnavailable:
                    await place.clock.sleep(RETRY_S)
                else:
                    return None

        await place.host.mirrors.attend(place.name, decide)
