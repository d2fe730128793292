"""A service that systemd manages, started and stopped by the cluster."""

import asyncio
import math
from typing import Annotated, ClassVar, Literal, Self

from pydantic import BeforeValidator, model_validator

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.plugin import Place, ResourceType, StartLevel, type_field
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.units import Obstacle, UnitClaim, UnitObstacle, UnitState, UnitView
from specs.declaration import live_field, resource_field
from specs.resource import DriftRule, Use
from specs.unit import unit_name

PAUSE_S = 600.0
"""How long a service that somebody stopped is left alone with `byHand: pause`."""

LOOK_EVERY_S = 10.0
"""How often a server looks at the service of a group that runs elsewhere, besides at changes."""

UNIT_DIRECTORIES = (
    "/etc/systemd/system",
    "/etc/systemd/system/multi-user.target.wants",
    "/usr/lib/systemd/system",
)
"""These change when a unit is installed, masked, enabled or disabled."""

ABSENT_S = 2.0
"""How long a stop waits for systemd if the service does not run. A failed stop costs the server."""

GRACE_SHARE = 0.6
"""The part of `stopTimeout` in which a unit may end by itself. The rest is for killing it."""


class Service(ResourceType):
    """A service that systemd manages, such as `nginx.service` or `app@blue.service`.

    The service must not start at boot, because it would run where its group does not. So do
    `systemctl disable nginx` on every server first. The cluster starts it through systemd and
    restarts it itself: while the service belongs to the cluster, `Restart=` in its unit has no
    effect. A service that already runs when the cluster starts it is restarted.

    The service has started when systemd reports its unit as active, so `Type=notify` or a port in
    a monitor tells most. It has stopped when none of its processes is left. After 60 % of
    `stopTimeout` they are killed.

    The service finds `CLUSTER_GROUP`, `CLUSTER_RESOURCE`, `CLUSTER_SERVER` and `CLUSTER_EPOCH` in
    its environment. The epoch grows with each start in the cluster.

    A `systemctl restart` by hand changes nothing for the cluster. After a `systemctl stop` the
    service is left alone as `byHand` says, and so are the group's monitors. `systemctl start` ends
    that.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: web-server}
    spec:
      group: web
      type: service
      unit: nginx.service
    ```
    """

    level: ClassVar[StartLevel] = StartLevel.WORKLOAD
    follows: ClassVar[bool] = True

    type: Literal["service"] = type_field("service", impact="resource")
    unit: Annotated[str, BeforeValidator(unit_name)] = resource_field(
        "Name of the service's unit, the same on every server.",
        example="nginx.service",
    )
    by_hand: Literal["revert", "pause", "follow"] = live_field(
        "What is done when somebody stops the service with systemctl. revert: it is started again "
        "at once; pause: it is left stopped for 10 minutes, and shown in status; follow: it is "
        "left stopped until somebody starts it. Each ends when the group or its agent starts "
        "again. A service that ended by itself is restarted at once.",
        default="pause",
    )

    @model_validator(mode="after")
    def _one_rule(self) -> Self:
        if self.drift_policy != "correct":
            raise ValueError("a service has byHand instead of driftPolicy: write byHand: follow")
        return self

    @property
    def drift_rule(self) -> DriftRule:
        pauses = {"revert": 0.0, "pause": PAUSE_S, "follow": math.inf}
        return DriftRule(pauses[self.by_hand], f"byHand: {self.by_hand}", is_work=True)

    def uses(self) -> tuple[Use, ...]:
        return (Use("unit", self.unit),)

    @property
    def system_unit(self) -> str:
        return self.unit

    async def observe(self, place: Place) -> Observation:
        claim = place.host.units.claims().get(place.name)
        unit = claim.unit if claim else self.unit
        if claim is None and place.host.units.is_absent(unit):
            return Observation(ResourceState.INACTIVE, details={"unit": unit})
        state, reason = self._judge(unit, claim, await place.host.units.look(unit))
        return Observation(state, reason, claim.epoch if claim else None, {"unit": unit})

    def _judge(
        self, unit: str, claim: UnitClaim | None, view: UnitView
    ) -> tuple[ResourceState, str]:
        if claim is None:
            runs = view.state is not UnitState.INACTIVE or view.left
            reason = f"{unit} runs, but the cluster did not start it" if runs else ""
            return ResourceState.INACTIVE, reason
        if claim.unit != self.unit:
            return ResourceState.PARTIAL, f"{unit} was started for an older spec"
        match view.state:
            case UnitState.ACTIVE:
                return ResourceState.ACTIVE, ""
            case UnitState.BUSY:
                # Somebody restarts it, or it ends: what becomes of it is seen in a moment.
                return ResourceState.UNKNOWN, f"systemd is busy with {unit} ({view.doing or 'end'})"
            case _ if view.by_hand:
                return ResourceState.INACTIVE, f"somebody stopped {unit}"
            case _:
                return ResourceState.FAILED, f"{unit} {view.ended or 'ended'}"

    async def prepare(self, place: Place) -> None:
        if place.name in place.host.units.claims():
            return  # it has run here, and must come back quickly
        if refusal := await self._refused(place):
            raise ResourceError(refusal, retry=False)

    def _refusal(self, found: UnitObstacle, server: str) -> str:
        """Return why the cluster cannot manage the unit, with the command that helps."""
        unit, other = self.unit, found.unit
        match found.code:
            case Obstacle.NO_SYSTEMD:
                return f"{server} does not run systemd; see clusterctl explain resource/application"
            case Obstacle.MISSING:
                meant = f"; did you mean {other!r}?" if other else ""
                return f"there is no {unit} on {server}{meant}: systemctl list-unit-files"
            case Obstacle.MASKED:
                return f"{unit} is masked: systemctl unmask {unit}"
            case Obstacle.BROKEN:
                return f"systemd cannot read {unit}: systemd-analyze verify {unit}"
            case Obstacle.ALIAS:
                return f"{unit} is another name of {other}: write unit: {other}"
            case Obstacle.SYSV:
                text = f"{unit} is a SysV script, and systemd cannot tell whether it runs"
                return f"{text}; see clusterctl explain resource/script"
            case Obstacle.AT_BOOT if other == unit:
                return f"{unit} starts at boot, also without the cluster: systemctl disable {unit}"
            case Obstacle.AT_BOOT:
                text = f"{unit} is started by {other}, also without the cluster"
                return f"{text}: systemctl disable --now {other}"
            case Obstacle.ENDS:
                text = f"{unit} ends after its work (Type=oneshot), so it cannot be watched"
                return f"{text}; set RemainAfterExit=yes: systemctl edit {unit}"

    async def activate(self, place: Place, permit: Permit) -> None:
        units = place.host.units
        claim = units.claims().get(place.name)
        if claim is not None and claim.epoch > permit.epoch:
            raise ResourceError(f"it runs at the newer epoch {claim.epoch} already", retry=False)
        ours = claim is not None and (claim.unit, claim.epoch) == (self.unit, permit.epoch)
        view = await units.look(self.unit)
        if ours and view.state is UnitState.ACTIVE:
            return
        permit.check()
        if claim is not None and claim.unit != self.unit:
            await units.stop(claim.unit, self.stop_timeout * GRACE_SHARE)
            await units.disclaim(place.name)
        is_down = view.state is UnitState.INACTIVE and not view.left
        is_coming = ours and view.doing == "start"  # an earlier agent began this very start
        if not is_down and not is_coming:
            await units.stop(self.unit, self.stop_timeout * GRACE_SHARE)
        await units.start(self.unit, place.name, self._variables(place, permit.epoch), permit)

    async def deactivate(self, place: Place, epoch: int) -> None:
        units = place.host.units
        claim = units.claims().get(place.name)
        if claim is not None and claim.epoch > epoch:
            return
        if claim is None and not await self._may_stop(place):
            return
        await units.stop(claim.unit if claim else self.unit, self.stop_timeout * GRACE_SHARE)
        await units.disclaim(place.name)

    async def _may_stop(self, place: Place) -> bool:
        """Return whether to stop a service that the cluster did not start.

        The group's next server is about to start its own. But a service that the cluster refuses
        to start must run on: maybe all servers refuse it, and it is all that serves.
        """
        units = place.host.units
        # systemd may have a start in its queue, so it is asked even if nothing runs.
        patience_s = min(ABSENT_S, self.stop_timeout / 2) if units.is_absent(self.unit) else None
        try:
            async with asyncio.timeout(patience_s):
                return not await self._refused(place)
        except (HostError, TimeoutError):
            return not units.is_absent(self.unit)  # in doubt, do what is safe for the data

    async def changed(self, place: Place) -> None:
        claim = place.host.units.claims().get(place.name)
        await place.host.units.changed(claim.unit if claim else self.unit)

    async def follow(self, place: Place) -> None:
        """Stop the service if it was started here although its group runs elsewhere."""
        while True:
            changed = asyncio.ensure_future(place.host.units.changed(self.unit))
            try:
                await asyncio.sleep(0)  # it listens now, so no change is missed
                await self._stop_stray(place)
                await asyncio.wait({changed}, timeout=LOOK_EVERY_S)
            except HostError:
                await place.clock.sleep(LOOK_EVERY_S)  # whoever starts the service reports it
            finally:
                changed.cancel()
                await asyncio.gather(changed, return_exceptions=True)

    async def _stop_stray(self, place: Place) -> None:
        units, owner = place.host.units, place.circumstances().active_on
        if not owner or place.name in units.claims():
            return
        if (await units.look(self.unit)).state is UnitState.INACTIVE:
            return
        place.events.emit("stray_service_stopped", resource=place.name, unit=self.unit, owner=owner)
        await units.stop(self.unit, self.stop_timeout * GRACE_SHARE)

    async def readiness(self, place: Place) -> StartCheck:
        refusal = await self._refused(place)
        lacks = (Lack(code=LackCode.OTHER, name=refusal),) if refusal else ()
        found = await place.look_for(Need(LackCode.UNIT, self.unit, compared=True))
        return StartCheck(lacks, found.facts, (*found.looked, *UNIT_DIRECTORIES))

    async def _refused(self, place: Place) -> str:
        found = await place.host.units.obstacle(self.unit)
        return self._refusal(found, place.server) if found is not None else ""

    def _variables(self, place: Place, epoch: int) -> dict[str, str]:
        return {
            "CLUSTER_GROUP": place.group,
            "CLUSTER_RESOURCE": place.name,
            "CLUSTER_SERVER": place.server,
            "CLUSTER_EPOCH": str(epoch),
        }
