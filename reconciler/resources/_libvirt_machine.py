"""Controls a `virtual-machine` that is a libvirt domain.

Administrators and other programs also use libvirt, so a domain may be started, paused or migrated
at any time. Three rules always hold. A guest starts running only while this server is permitted to
run the group. A paused guest is resumed only if the previous owner has just migrated it here. A
domain that is known to run on another server is not booted here.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.patience import awake_timeout
from reconciler.plugin import Place
from reconciler.ports.domains import Definition, DomainClaim, Domains, DomainState, DomainView
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.strays import Stray
from reconciler.resources._checks import refuse_newer
from reconciler.resources._elsewhere import see_it_nowhere_else
from reconciler.resources._hardware import (
    END_SHARE,
    GRACE_SHARE,
    NO_KVM,
    PRESS_EVERY_S,
    image_need,
)
from reconciler.resources._live_migration import Migration
from reconciler.resources._stopping import (
    report_kill,
)

POLL_INTERVAL_S = 5.0
RETRY_S = 0.1
SETTLE_S = 30.0
"""Seconds for which a domain that has just migrated here is not treated as a stray instance.

This server may not have learned yet that it is the group's new owner.
"""

_ALIVE = (DomainState.RUNNING, DomainState.BUSY)
_LEFT = (DomainState.MOVED, DomainState.UNDEFINED)
"""The states of a domain that has left this server.

A migration may also remove the domain's definition.
"""

_STATES = {
    DomainState.RUNNING: (ResourceState.ACTIVE, ""),
    DomainState.BUSY: (ResourceState.ACTIVE, ""),
    DomainState.OFF: (ResourceState.PARTIAL, "the guest shut down, or was stopped manually"),
    DomainState.PAUSED: (ResourceState.PARTIAL, "the virtual machine is paused"),
    DomainState.ASLEEP: (ResourceState.PARTIAL, "the virtual machine's guest is suspended"),
    DomainState.IO_ERROR: (ResourceState.PARTIAL, "the guest is paused after a disk write error"),
    DomainState.CRASHED: (ResourceState.FAILED, "QEMU or the guest has crashed"),
}


@dataclass(frozen=True, slots=True)
class LibvirtMachine:
    """Starts, stops and observes one libvirt domain, with the methods of `ResourceType`."""

    place: Place
    domain: str
    migration: Migration | None
    stop_timeout: float

    @property
    def _domains(self) -> Domains:
        return self.place.host.virtual_machines.domains

    def _claim(self) -> DomainClaim | None:
        return self._domains.claims().get(self.place.name)

    # -- state ---------------------------------------------------------------------------------

    async def observe(self) -> Observation:
        claim = self._claim()
        if claim is None:
            return Observation(ResourceState.INACTIVE)
        return Observation(*await self._judge(claim), claim.epoch, {"domain": claim.domain})

    async def _judge(self, claim: DomainClaim) -> tuple[ResourceState, str]:
        if claim.domain != self.domain or not claim.started:
            return ResourceState.PARTIAL, "the resource is still starting"
        try:
            state = (await self._domains.look(self.domain)).state
        except HostError as error:
            if self._domains.pid(self.domain) is None:
                return ResourceState.FAILED, f"QEMU has exited; {error}"
            return ResourceState.UNKNOWN, f"QEMU is still running; {error}"
        if state in _LEFT:
            # Any other state would trigger a repair, which would start a second guest on the same
            # disks.
            text = "the virtual machine was migrated away manually: migrate it back, or run "
            return ResourceState.UNKNOWN, f"{text}clusterctl move {self.place.group} --to SERVER"
        return _STATES[state]

    async def changed(self) -> None:
        await self._domains.changed(self.domain)

    async def readiness(self) -> StartCheck:
        try:
            found = await self._definition()
        except (HostError, ResourceError) as error:
            lack = Lack(code=LackCode.OTHER, name=str(error))
            return StartCheck((lack,), runs=await self._runs_unclaimed())
        needs = [Need(LackCode.PROGRAM, found.program, compared=True)] if found.program else []
        needs += map(image_need, found.images)
        needs += [Need(LackCode.INTERFACE, bridge) for bridge in found.bridges]
        own = StartCheck((), dict(found.facts), found.paths, await self._runs_unclaimed())
        return await self.place.look_for(*needs) + own

    async def _runs_unclaimed(self) -> bool:
        if self._domains.pid(self.domain) is None:
            return False
        with suppress(HostError):  # without the daemon, a QEMU counts as one that runs
            if (await self._domains.look(self.domain)).state is not DomainState.RUNNING:
                return False
        return self._claim() is None

    async def _definition(self) -> Definition:
        """Return the domain's libvirt definition.

        Raises `ResourceError` if the cluster cannot use the domain on this server.
        """
        name, found = self.domain, await self._domains.definition(self.domain)
        if found is None:
            text = f"libvirt has no domain {name} on {self.place.server}: virsh define FILE"
        elif found.autostart:
            text = f"domain {name} starts at boot, outside cluster control: "
            text += f"virsh autostart --disable {name}"
        elif found.needs_kvm and self.place.host.virtual_machines.accelerator() != "kvm":
            text = NO_KVM
        else:
            return found
        raise ResourceError(text, retry=False)

    # -- start ---------------------------------------------------------------------------------

    async def prepare(self) -> None:
        """Do nothing.

        The domain is checked only when it is booted, so that the checks do not delay a guest that
        is already running.
        """

    async def activate(self, permit: Permit) -> None:
        domains, claim = self._domains, self._claim()
        refuse_newer(claim.epoch if claim is not None else None, permit.epoch)
        if claim is not None and claim.domain != self.domain:
            await self.deactivate(permit.epoch)
        started = DomainClaim(self.domain, permit.epoch, started=True)
        goes_on = (ResourceState.ACTIVE, ResourceState.UNKNOWN)
        if claim == started and (await self._judge(started))[0] in goes_on:
            return
        state = await self._settled()
        was_sent = state is DomainState.PAUSED and self.place.circumstances().migrated
        if state is not DomainState.RUNNING and not was_sent:
            await self._create(permit)
        permit.check()
        domains.claim(self.place.name, started)
        if state is not DomainState.RUNNING:
            await domains.resume(self.domain, permit)

    async def _settled(self) -> DomainState:
        """Wait until libvirt has finished its current job, and return the domain's state.

        The resource's start timeout limits the wait.
        """
        while (state := (await self._domains.look(self.domain)).state) is DomainState.BUSY:
            await self.place.clock.sleep(RETRY_S)
        return state

    async def _create(self, permit: Permit) -> None:
        await self._definition()
        await see_it_nowhere_else(self.place, also_later=True)
        permit.check()
        self._domains.claim(self.place.name, DomainClaim(self.domain, permit.epoch))
        await self._domains.end(self.domain, 0.0)  # its memory may be older than its disks
        await self._domains.create(self.domain, permit)

    # -- stop and move -------------------------------------------------------------------------

    async def deactivate(self, epoch: int) -> None:
        claim = self._claim()
        if claim is None and self.place.elsewhere().is_new:
            return  # the cluster has never run it, and it may be all that serves
        if claim is not None and claim.epoch > epoch:
            return
        domain = claim.domain if claim is not None else self.domain
        with suppress(TimeoutError):
            async with awake_timeout(self.stop_timeout * GRACE_SHARE):
                await self._shut_down(domain)
        if self._domains.pid(domain) is not None:
            report_kill(self.place)
        await self._domains.end(domain, self.stop_timeout * END_SHARE)
        self._domains.disclaim(self.place.name)

    async def _shut_down(self, domain: str) -> None:
        """Request a guest shutdown repeatedly until QEMU has exited.

        A paused guest cannot respond to the request.
        """
        while self._domains.pid(domain) is not None:
            with suppress(HostError):  # a daemon that restarts is no reason to kill the guest
                if (await self._domains.look(domain)).state not in _ALIVE:
                    return
                await self._domains.shut_down(domain)
            if self._domains.pid(domain) is not None:
                await self._wait(domain, PRESS_EVERY_S)

    async def _wait(self, domain: str, limit_s: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(limit_s):
                await self._domains.changed(domain)

    async def migrate(self, epoch: int, to: str, tell: Callable[[str], None]) -> bool:
        plan, claim = self.migration, self._claim()
        if plan is None or claim != DomainClaim(self.domain, epoch, started=True):
            return False
        if self._domains.pid(self.domain) is None:
            return False
        try:
            async with asyncio.timeout(plan.timeout):
                await self._domains.migrate(
                    self.domain,
                    plan.route(self.place, to),
                    lambda percent: tell(f"{percent} % of the guest's memory is copied to {to}"),
                )
        except TimeoutError:
            raise HostError(f"the live migration took longer than {plan.timeout:g} s") from None
        await self._domains.end(self.domain, 0.0)
        self._domains.disclaim(self.place.name)
        return True

    # -- on the other servers ------------------------------------------------------------------

    async def follow(self) -> None:
        """On a standby server, stop a domain that should not be there.

        That is a second instance of the owner's guest, or a copy left by an unfinished migration.
        """
        place, since = self.place, None
        while True:
            try:
                view = await self._stray()
                if view is None:
                    since = None
                else:
                    since = place.clock.now() if since is None else since
                    booted = view.state is DomainState.RUNNING and not view.arrived
                    if booted or place.clock.now() - since >= SETTLE_S:
                        await self._end_stray(view)
                await self._wait(self.domain, POLL_INTERVAL_S)
            except HostError:
                await place.clock.sleep(POLL_INTERVAL_S)  # `readiness` reports it

    async def find_stray(self) -> Stray | None:
        if not await self._runs_unclaimed():
            return None
        view, now = await self._domains.look(self.domain), self.place.circumstances()
        if now.owner == self.place.server or now.receives:
            return None  # the start adopts it
        # A guest that was migrated here is the only one, and its owner does not boot another.
        return Stray(f"domain {self.domain} is running", certain=not view.arrived)

    async def stop_stray(self, permit: Permit) -> None:
        """Stop a guest that runs on this server although the cluster did not start it.

        The shutdown is graceful, unless the owner's guest is writing to the same disks.
        """
        permit.check()
        if not self.place.circumstances().active_on:
            with suppress(TimeoutError):
                async with awake_timeout(self.stop_timeout * GRACE_SHARE):
                    await self._shut_down(self.domain)
        if self._domains.pid(self.domain) is not None:
            view = await self._domains.look(self.domain)
            permit.check()
            await self._end_stray(view)

    async def _stray(self) -> DomainView | None:
        """Return the domain if it is running on this server although it should not be."""
        if self._domains.pid(self.domain) is None or self._claim() is not None:
            return None
        view, now = await self._domains.look(self.domain), self.place.circumstances()
        if not now.cluster or now.owner == self.place.server or now.receives:
            return None
        is_second = view.state is DomainState.RUNNING and bool(now.active_on)
        is_stale = view.state is DomainState.PAUSED and not self.place.elsewhere().is_new
        return view if is_second or is_stale else None

    async def _end_stray(self, view: DomainView) -> None:
        # Skip the graceful shutdown: any further write of this guest would overwrite the other
        # guest's data.
        await self._domains.end(self.domain, 0.0)
        self.place.events.emit(
            "stray_machine_ended",
            resource=self.place.name,
            domain=self.domain,
            state=view.state.value,
        )

    async def unfollow(self) -> None:
        """Do nothing, because a libvirt domain has no helper process on a standby server."""
