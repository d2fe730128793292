"""Builds a `ports.driver.Driver` from a resource's model and its context on this server.

Called by the group runner, once for each resource of a group that this server owns.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from signal import SIGKILL, SIGTERM
from typing import cast

from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.records.surveys import Presence
from reconciler.patience import awake_timeout, limited
from reconciler.plugin import AdoptableType, Place, PromotableType, ResourceType
from reconciler.ports.disks import Claim
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import DiskGone, Host, HostError, StopPlan
from reconciler.ports.processes import Footprint
from reconciler.ports.roles import OnStart, RoleTiming
from reconciler.ports.volumes import UNMOUNT_LIMIT_S
from specs.instances import PROMOTABLE, action_names
from specs.resource import STANDBY_SUFFIX, Resource

GIVE_UP_TIMEOUT_S = 6.0
HANDOVER_TIMEOUT_S = 60.0
UNMOUNT_GRACE_S = 5.0
UNIT_GRACE_S = 20.0
REMOTE_UNMOUNT_S = 20.0
PREPARED_FOR_S = 1.0
"""A preparation older than this is repeated: another machine may use the address by now."""


class BoundDriver:
    """The `ports.driver.Driver` of one resource, which also runs its background tasks."""

    def __init__(self, spec: ResourceType, place: Place) -> None:
        self.spec = spec
        self.place = place
        self._seen: Observation | None = None
        self._prepared_at: float | None = None
        self._preparing: asyncio.Task[None] | None = None
        self._upkeep: asyncio.Task[None] | None = None
        self._upkeep_epoch = 0

    async def observe(self) -> Observation:
        """Return the resource's state. On a timeout it is `UNKNOWN`, with the reason."""
        self._seen = await self._observe()
        return self._seen

    async def prepare(self) -> None:
        """Run the activation checks in advance, while the previous owner is still stopping.

        They need no permit. An `activate` within a second does not repeat them. Raises
        `ResourceError`.
        """
        await self._end_preparation()
        preparing = self._preparing = asyncio.create_task(
            self._prepare(), name=f"preparation of resource {self.place.name}"
        )
        preparing.add_done_callback(_retrieve_exception)
        await self.spec.warm_up(self.place)
        await asyncio.shield(preparing)

    async def _prepare(self) -> None:
        self._prepared_at = None
        limit = await self.spec.start_limit(self.place)
        try:
            async with limited(limit):
                await self.spec.prepare(self.place)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error
        except TimeoutError:
            raise ResourceError(f"the pre-start checks took longer than {limit:g} s") from None
        except OSError as error:  # any call of a type can run out of descriptors or memory
            raise ResourceError(f"the pre-start checks failed: {error}") from error
        self._prepared_at = self.place.clock.now()

    async def _end_preparation(self) -> None:
        preparing, self._preparing = self._preparing, None
        if preparing is not None:
            await _ended(preparing)

    async def activate(self, permit: Permit) -> None:
        """Start the resource and its background tasks.

        If it already runs at this epoch, as after a restart of the agent, it is adopted. Raises
        `ResourceError` or `PermitExpired`.
        """
        permit.check()
        limit = await self.spec.start_limit(self.place)
        try:
            async with limited(limit):
                if self._preparing is not None:
                    await asyncio.wait({self._preparing})
                if not self._is_prepared() and not await self._is_active():
                    await self.spec.prepare(self.place)
                self._prepared_at = None
                permit.check()
                await self.spec.activate(self.place, permit)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error
        except TimeoutError:
            ended = await self._given_up(permit)
            text = f"start took longer than {limit:g} s (startTimeout){ended}"
            raise ResourceError(text) from None
        except OSError as error:
            raise ResourceError(f"the start failed: {error}") from error
        await self._begin_upkeep(permit)

    async def refresh(self, permit: Permit) -> bool:
        return await self.spec.refresh_observation(self.place, permit)

    async def _given_up(self, permit: Permit) -> str:
        try:
            async with awake_timeout(GIVE_UP_TIMEOUT_S):
                return await self.spec.give_up(self.place, permit.epoch)
        except HostError as error:
            return f"; {error}"
        except TimeoutError:
            return "; its processes could not be stopped in time"

    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:
        try:
            return await self.spec.migrate(self.place, epoch, to, tell)
        except HostError as error:
            self.place.events.emit(
                "resource_not_migrated", resource=self.place.name, server=to, reason=str(error)
            )
            return False

    async def deactivate(self, epoch: int) -> None:
        """Stop what was started at `epoch` or earlier, and wait until it is gone.

        Raises `ResourceError` if the stop fails or times out.
        """
        if self._upkeep_epoch <= epoch:
            await self.close()
        limit = await self.spec.stop_limit(self.place)
        try:
            async with limited(limit):
                await self.spec.deactivate(self.place, epoch)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error
        except TimeoutError:
            raise ResourceError(f"stop took longer than {limit:g} s") from None

    async def kill(self, epoch: int) -> None:
        """Kill the resource's processes immediately; see `ports.driver.Kills`.

        These are the same processes that the dead-man switch would kill.
        """
        host, name = self.place.host, self.place.name
        domains = host.virtual_machines.domains
        try:
            # These have no epoch of their own, so they must be found before the check.
            outside = await host.processes.remaining(name, Footprint())
            if (await leftovers(host)).get(name, 0) > epoch:
                return
            await host.processes.end(outside, SIGKILL, 0.0)
            await host.processes.kill_enclosed(name)
            for supervisor in (*action_names(name, host.runners.names()), name):
                await host.runners.kill(supervisor, epoch)
            if (started := host.units.claims().get(name)) is not None and started.epoch <= epoch:
                await host.units.stop(started.unit, 0.0)
            if (machine := domains.claims().get(name)) is not None and machine.epoch <= epoch:
                await domains.end(machine.domain, 0.0)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error

    async def adapt(self, new: Resource, permit: Permit) -> bool:
        """Apply the new spec without a restart. Return False if a restart is needed after all."""
        if type(new.spec) is not type(self.spec):
            return False
        limit = await self.spec.start_limit(self.place)
        permit.check()
        try:
            async with limited(limit):
                return await self.spec.adapt(self.place, new.spec, permit)
        except (HostError, TimeoutError):
            return False

    async def changed(self) -> None:
        """Wait until the resource's state differs from the last result of `observe`.

        Return at once if `observe` was never called. No change between the two calls is missed.
        """
        while True:
            waiter = asyncio.ensure_future(self.spec.changed(self.place))
            try:
                # Let the waiter register before the state is read, so that no change is missed.
                await asyncio.sleep(0)
                if self._differs(await self._observe()):
                    return
                await waiter
            except HostError as error:
                raise ResourceError(str(error), output=error.output) from error
            except OSError as error:
                raise ResourceError(str(error)) from error
            finally:
                await _ended(waiter)

    async def close(self) -> None:
        """End the background tasks, but not the resource.

        Call this when the agent exits or the group leaves.
        """
        await self._end_preparation()
        upkeep, self._upkeep = self._upkeep, None
        if upkeep is not None:
            await _ended(upkeep)

    async def _observe(self) -> Observation:
        try:
            async with awake_timeout(self.spec.observe_timeout):
                return await self.spec.observe(self.place)
        except TimeoutError:
            return Observation(
                ResourceState.UNKNOWN, reason="the check of the resource's state timed out"
            )
        except (HostError, OSError) as error:  # such as no descriptor left
            return Observation(ResourceState.UNKNOWN, reason=str(error))

    def _differs(self, now: Observation) -> bool:
        seen = self._seen
        if seen is None or seen.drift_rule != now.drift_rule:
            return True
        return (seen.state, seen.epoch) != (now.state, now.epoch)

    async def _is_active(self) -> bool:
        return (await self._observe()).state is ResourceState.ACTIVE

    def _is_prepared(self) -> bool:
        at = self._prepared_at
        return at is not None and self.place.clock.now() - at <= PREPARED_FOR_S

    async def keep_up(self, permit: Permit) -> None:
        if self._upkeep is None:
            await self._begin_upkeep(permit)

    async def _begin_upkeep(self, permit: Permit) -> None:
        await self.close()
        self._upkeep_epoch = permit.epoch
        self._upkeep = asyncio.create_task(
            self._keep(permit), name=f"upkeep of resource {self.place.name}"
        )

    async def _keep(self, permit: Permit) -> None:
        try:
            await self.spec.keep(self.place, permit)
        except Exception as error:  # noqa: BLE001 - upkeep must not end the agent, and is reported
            self.place.events.emit(
                "resource_upkeep_failed", resource=self.place.name, reason=str(error)
            )


class PromotableDriver(BoundDriver):
    """The `ports.roles.Promotes` of one instance."""

    spec: PromotableType

    async def role_timing(self) -> RoleTiming:
        return await self.spec.role_timing(self.place)

    async def check_role(self, permit: Permit, *, periodic: bool) -> InstanceRole:
        return await self.spec.check_role(self.place, permit, periodic=periodic)

    async def start_id(self) -> str:
        return await self.spec.start_id(self.place)

    async def knows_its_position(self) -> bool:
        return await self.spec.knows_its_position(self.place)

    async def run_action(self, action: str, permit: Permit, on_start: OnStart = None) -> None:
        try:
            await self.spec.run_action(self.place, action, permit, on_start)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error


class AdoptingDriver(BoundDriver):
    """The driver of a resource that can be adopted and released (`ports.driver.Adopts`)."""

    @property
    def _type(self) -> AdoptableType:
        return cast("AdoptableType", self.spec)

    async def survey(self) -> Presence:
        try:
            return await self._type.survey(self.place)
        except (HostError, ResourceError, OSError) as error:
            return Presence(runs=None, detail=str(error))

    async def adopt(self, permit: Permit) -> None:
        permit.check()
        async with _handing_over("adoption"):
            found = await self.survey()
            if found.runs is None:
                raise ResourceError(f"it is unknown whether the resource runs: {found.detail}")
            if (not found.runs and self.spec.has_status_check) or found.differences:
                raise ResourceError("; ".join(found.differences) or "the resource does not run")
            permit.check()
            await self._type.adopt(self.place, permit)
        await self._begin_upkeep(permit)

    async def deactivate(self, epoch: int) -> None:
        with suppress(HostError):  # the stop may end only their parent
            await self.place.host.processes.note_children(self.place.name)
        await super().deactivate(epoch)

    async def let_go(self, epoch: int) -> None:
        await self.close()
        async with _handing_over("release"):
            await self._type.let_go(self.place, epoch)


@asynccontextmanager
async def _handing_over(what: str) -> AsyncIterator[None]:
    try:
        async with limited(HANDOVER_TIMEOUT_S):
            yield
    except HostError as error:
        raise ResourceError(str(error), output=error.output) from error
    except TimeoutError:
        raise ResourceError(f"the {what} took longer than {HANDOVER_TIMEOUT_S:g} s") from None
    except OSError as error:
        raise ResourceError(f"the {what} failed: {error}") from error


def _retrieve_exception(task: "asyncio.Task[None]") -> None:
    """Retrieve a task's exception, so that asyncio does not log it as never retrieved."""
    if not task.cancelled():
        task.exception()


async def _ended(task: "asyncio.Future[None]") -> None:
    """Cancel a task and wait for it, without swallowing a cancellation of the caller."""
    task.cancel()
    await asyncio.wait([task])
    if not task.cancelled():
        task.exception()  # raised where it matters, or reported by the upkeep itself


class LeftoverDriver:
    """The driver of a resource known only by name. It can observe and stop it, but not start it."""

    def __init__(self, host: Host, name: str, problem: str = "") -> None:
        self._host, self._name = host, name
        self._problem = problem or "the resource's spec is not available"

    async def observe(self) -> Observation:
        try:
            epoch = (await leftovers(self._host)).get(self._name)
            if epoch is None:
                epoch = await _served_since(self._host, self._name)
        except HostError as error:
            return Observation(ResourceState.UNKNOWN, reason=str(error))
        if epoch is None:
            return Observation(ResourceState.INACTIVE)
        return Observation(ResourceState.ACTIVE, self._problem, epoch)

    async def prepare(self) -> None:
        """Do nothing, because this driver never starts a resource."""

    async def activate(self, permit: Permit) -> None:  # noqa: ARG002 - nothing is ever started
        raise ResourceError(self._problem, retry=False)

    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:  # noqa: ARG002
        return False

    async def deactivate(self, epoch: int) -> None:
        try:
            await clear(self._host, self._name, epoch)
        except HostError as error:
            raise ResourceError(str(error), output=error.output) from error

    async def adapt(self, new: Resource, permit: Permit) -> bool:  # noqa: ARG002 - see `activate`
        return False

    async def changed(self) -> None:
        await asyncio.get_running_loop().create_future()

    async def close(self) -> None:
        """Do nothing, because this driver has no background tasks."""


def bind(resource: Resource, place: Place) -> BoundDriver:
    """Return the resource's driver.

    Raises `TypeError` if it was loaded without its type's model.
    """
    if not isinstance(resource.spec, ResourceType):
        raise TypeError(f"resource {resource.metadata.name} has no driver: {resource.spec.type}")
    if isinstance(resource.spec, PromotableType) and resource.spec.runs in PROMOTABLE:
        return PromotableDriver(resource.spec, place)
    is_adoptable = not resource.spec.why_not_adoptable() and isinstance(
        resource.spec, AdoptableType
    )
    return (AdoptingDriver if is_adoptable else BoundDriver)(resource.spec, place)


async def leftovers(host: Host) -> dict[str, int]:
    """Return the resources that still use something on this server, with their start epochs.

    An unknown epoch is 0. The disk of a mirror on two servers is not included, because mirror
    engines can only be found by name.
    """
    found = {held.owner: held.epoch or 0 for held in await host.network.addresses() if held.owner}
    found.update((name, raw[0].epoch) for name, raw in host.disks.raw.all().items())
    found.update((name, claim.epoch) for name, claim in host.disks.claims().items())
    found.update((name, claim.epoch) for name, claim in host.units.claims().items())
    domains = host.virtual_machines.domains
    found.update((name, claim.epoch) for name, claim in domains.claims().items())
    found.update((name, claim.epoch) for name, claim in host.claims.all().items())
    for name in host.runners.names():
        found[name] = (await host.runners.observe(name)).epoch or 0
    return found


async def clear(host: Host, name: str, epoch: int) -> None:
    """Stop a resource that was started at `epoch` or earlier, without using its spec.

    The runner gets SIGTERM and 20 s, a systemd unit is stopped, a disk is unmounted, its mirror
    engine is terminated, and addresses are removed. Raises `HostError` if any of that fails.
    """
    await _end_claim(host, name, epoch)
    for supervisor in (*action_names(name, host.runners.names()), name):
        await host.runners.stop(supervisor, epoch, StopPlan())
    if name not in host.runners.names():
        outside = await host.processes.remaining(name, Footprint())
        await host.processes.end(outside, SIGTERM, UNIT_GRACE_S)
        await host.processes.kill_enclosed(name)
        host.processes.forget(name)
    started = host.units.claims().get(name)
    if started is not None and started.epoch <= epoch:
        await host.units.stop(started.unit, None)
        await host.units.disclaim(name)
    domains = host.virtual_machines.domains
    if (machine := domains.claims().get(name)) is not None and machine.epoch <= epoch:
        await domains.end(machine.domain, UNIT_GRACE_S)
        domains.disclaim(name)
    await _withdraw_devices(host, name, epoch)
    claim = host.disks.claims().get(name)
    if claim is not None and claim.epoch <= epoch:
        if claim.directory:
            await host.volumes.unmount(claim.directory, UNMOUNT_GRACE_S)
        if await _end_engine(host, name):
            await _require_free(host, claim)
        if claim.reserved:
            await host.disks.release(claim.device, name, claim.epoch)
        host.disks.disclaim(name)
    if claim is None:
        served_since = await _served_since(host, name)
        if served_since is not None and served_since <= epoch:
            await _end_engine(host, name)
    for held in await host.network.addresses():
        if held.owner == name and (held.epoch or 0) <= epoch:
            await host.network.remove_address(held)


async def _end_claim(host: Host, name: str, epoch: int) -> None:
    """Unmount a remote file system while its FUSE program can still write back.

    A resource's DNS name is not removed; the next owner replaces it.
    """
    claim = host.claims.all().get(name)
    if claim is None or claim.epoch > epoch:
        return
    if claim.mount_point:
        if not claim.started:
            await host.runners.kill(name, epoch)
        mounts, lazy = host.remote_mounts, not claim.exclusive
        await mounts.unmount(claim.mount_point, REMOTE_UNMOUNT_S, lazy=lazy)
        try:
            await mounts.remove_leftovers(claim.mount_point, "", REMOTE_UNMOUNT_S, force=not lazy)
        except HostError:
            if not lazy:
                raise
    await host.claims.drop(name)


async def _withdraw_devices(host: Host, name: str, epoch: int) -> None:
    """Take back the raw devices of a disk while its mirror engine can still write back."""
    for device in host.disks.raw.all().get(name, ()):
        if device.epoch <= epoch:
            for mount in await host.volumes.mounts_of(device.node) if device.usable else ():
                await host.volumes.unmount(mount.directory, UNMOUNT_GRACE_S)
            await host.disks.raw.withdraw(name, device.volume, UNMOUNT_GRACE_S, UNMOUNT_LIMIT_S)


async def _served_since(host: Host, mirror: str) -> int | None:
    """Return the epoch at which this server became the mirror's primary; None if it is not."""
    view = await host.mirrors.view(mirror)
    return view.epoch if view is not None and view.serves else None


async def _require_free(host: Host, claim: Claim) -> None:
    """Raise `HostError` if the disk is in use, or if that is unknown."""
    if claim.directory:
        await host.volumes.release(claim.node or claim.device, (claim.directory,), UNMOUNT_GRACE_S)
    elif claim.raw and claim.node:
        await host.disks.raw.end_writers(claim.node, UNMOUNT_GRACE_S, UNMOUNT_LIMIT_S)
    if not claim.is_device:
        await host.volumes.until_free(claim.device)
        return
    try:
        view = await host.disks.look(claim.node or claim.device)
    except DiskGone:
        return
    if view.taken:
        raise HostError(f"{claim.device} is still in use on this server")


async def _end_engine(host: Host, name: str) -> bool:
    """Stop a mirror's engine, so that nothing writes to a shared disk once it counts as free.

    Return False if the engine must keep running. That is the case when `name` is the secondary role
    of a hybrid disk whose primary role is still using the disk, because both roles share one
    engine.
    """
    mirror = name.removesuffix(STANDBY_SUFFIX)
    if mirror != name and mirror in host.disks.claims():
        return False
    view = await host.mirrors.view(mirror)
    if view is not None and view.serves:
        directories = [mount.directory for mount in await host.volumes.mounts_of(view.path)]
        for directory in directories:  # the claim names one of several
            await host.volumes.unmount(directory, UNMOUNT_GRACE_S)
        await host.volumes.release(view.path, directories, UNMOUNT_GRACE_S)
        await host.mirrors.stop(mirror)
    await host.mirrors.quit(mirror)
    return True
