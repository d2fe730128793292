"""Tracks one resource of a group on this server: its driver, last state and step durations."""

import asyncio
import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from reconciler.decide.records import ResourceStatus
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.wall_time import clock_time
from reconciler.loops.state import AgentState
from reconciler.patience import reporting
from reconciler.ports.driver import (
    Adopts,
    Driver,
    Kills,
    Observation,
    Permit,
    ResourceError,
    ResourceState,
)
from specs.resource import DriftRule, Resource

RETRY_PAUSE_S = 0.2
OBSERVE_EVERY_S = 10.0
CHECKS_PER_WAIT = 6
"""The number of checks for which change listeners are reused, since creating them is costly."""
UNKNOWN_PAUSE_S = 0.5
HOLDS_S = 1.0
"""A repair counts as successful after this time. A later deviation counts as a new deviation."""


@dataclass(frozen=True, slots=True)
class Drift:
    """A deviation from the desired state: what was found, when, and until when it is tolerated."""

    found: ResourceState
    since: float
    until: float
    until_wall: float


class ResourceSlot:
    """Starts, observes and stops one resource through its driver, and tracks its state."""

    def __init__(self, resource: Resource, driver: Driver, state: AgentState) -> None:
        self.resource, self.driver, self._state = resource, driver, state
        self.name = resource.metadata.name
        self.state = ResourceState.UNKNOWN
        self.reason = self.progress = ""
        self.since_wall = state.clock.wall()
        self.start_ms: float | None = None
        self.stop_ms: float | None = None
        self.restarts = self.repairs = 0
        self.up_at = float("-inf")
        self.is_adopted = False  # a resource that is merely seen running is on no kill list
        self.may_be_half_stopped = False  # its stop failed, and was then no longer wanted
        self._output = ""
        self._last_known = ResourceState.UNKNOWN
        self._drift: Drift | None = None
        self._observed_rule: DriftRule | None = None

    async def observe(self) -> Observation:
        observation = await self.driver.observe()
        self._note(observation.state, observation.reason)
        if observation.state is not ResourceState.UNKNOWN:
            self._follow_rule(observation.drift_rule)
        return observation

    @property
    def _rule(self) -> DriftRule:
        return self._observed_rule or self.resource.spec.drift_rule

    def _follow_rule(self, rule: DriftRule | None) -> None:
        """Reschedule the repair of drift if its cause changes, as when a package upgrade ends."""
        is_new, self._observed_rule = rule != self._observed_rule, rule
        if is_new and rule is not None and self._drift is not None:
            clock = self._state.clock
            until, until_wall = clock.now() + rule.pause_s, clock.wall() + rule.pause_s
            self._drift = replace(self._drift, until=until, until_wall=until_wall)

    async def activate(self, permit: Permit, retries: int) -> None:
        """Start the resource, with retries.

        Raises `PermitExpired`, or `ResourceError` after the last attempt, which names the resource.
        """
        began = self._state.clock.now()
        for attempt in range(retries + 1):
            try:
                await self._attempt_start(permit)
                break
            except ResourceError as error:
                self._note(ResourceState.FAILED, str(error))
                output = self._new_output(error)
                reason = str(error)
                self._emit("resource_start_failed", permit.epoch, reason=reason, output=output)
                if attempt == retries or not error.retry:
                    raise ResourceError(
                        self._named(error), retry=error.retry, everywhere=error.everywhere
                    ) from error
                await self._state.clock.sleep(self._state.jitter(RETRY_PAUSE_S))
        self.up_at = self._state.clock.now()
        self.start_ms = (self.up_at - began) * 1000
        self._note(ResourceState.ACTIVE, "")
        self._emit("resource_started", permit.epoch, duration_ms=round(self.start_ms, 1))
        self.end_drift(permit.epoch, repaired=True)

    async def _attempt_start(self, permit: Permit) -> None:
        try:
            with reporting(self._show_progress):
                await self.driver.activate(permit)
        finally:
            self._state.after_start_attempt()  # a failed start can leave processes too

    async def adopt(self, permit: Permit) -> None:
        """Take over the running resource. Raises `PermitExpired` or `ResourceError`."""
        try:
            if not isinstance(self.driver, Adopts):
                raise ResourceError("its type cannot be adopted")
            await self.driver.adopt(permit)
        except ResourceError as error:
            raise ResourceError(self._named(error), retry=False) from error
        self.up_at, self.is_adopted = self._state.clock.now(), True
        self._note(ResourceState.ACTIVE, "")
        self._emit("resource_adopted", permit.epoch)

    def _show_progress(self, progress: str) -> None:
        if progress != self.progress:
            self.progress = progress
            self._state.wake()

    async def migrate(self, epoch: int, to: str) -> bool:
        """Live-migrate the resource. Return whether it runs on the target and no longer here."""
        began = self._state.clock.now()

        def tell(progress: str) -> None:
            self._note(ResourceState.ACTIVE, progress)
            self._state.wake()

        if not await self.driver.migrate(epoch, to, tell):
            return False
        took = round((self._state.clock.now() - began) * 1000, 1)
        self._emit("resource_migrated", epoch, server=to, duration_ms=took)
        return True

    async def deactivate(self, epoch: int) -> None:
        with reporting(self._show_progress):
            await self.driver.deactivate(epoch)
        self._note(ResourceState.INACTIVE, "")

    async def stop(self, epoch: int, retries: int) -> None:
        """Stop the resource. Return only once it was seen stopped, else raise `ResourceError`."""
        began = self._state.clock.now()
        for attempt in range(retries + 1):
            try:
                with reporting(self._show_progress):
                    await self.driver.deactivate(epoch)
                observation = await self.observe()
                if observation.state is not ResourceState.INACTIVE:
                    text = (
                        f"still {observation.state.value} after being stopped: {observation.reason}"
                    )
                    raise ResourceError(text)
                break
            except ResourceError as error:
                output = self._new_output(error)
                self._emit("resource_stop_failed", epoch, reason=str(error), output=output)
                if attempt == retries:
                    raise ResourceError(self._named(error)) from error
                await self._state.clock.sleep(self._state.jitter(RETRY_PAUSE_S))
        self.stop_ms = (self._state.clock.now() - began) * 1000
        self._emit("resource_stopped", epoch, duration_ms=round(self.stop_ms, 1))

    async def kill(self, epoch: int, reason: str) -> None:
        """Kill the resource's processes, so that a pending stop no longer waits for them."""
        if not isinstance(self.driver, Kills):
            return
        group = self.resource.spec.group
        with suppress(ResourceError):  # the stop reports what does not end
            await self.driver.kill(epoch)
            self._state.events.emit(
                "resource_killed", group=group, resource=self.name, reason=reason
            )

    def is_repaired(self, found: ResourceState) -> bool:
        """Return whether the agent should repair this deviation from the resource's spec.

        A resource that failed by itself is always repaired.
        """
        if found is ResourceState.FAILED:
            return True
        if self._drift is None:
            return self._rule.pause_s <= 0
        return self.left_s <= 0

    @property
    def left_s(self) -> float:
        """The remaining seconds for which a manual change is tolerated."""
        return self._drift.until - self._state.clock.now() if self._drift is not None else 0.0

    def take_counts(self, other: "ResourceSlot") -> None:
        """Copy the counters and timestamps from `other`, which tracked the previous spec."""
        self.restarts, self.repairs = other.restarts, other.repairs
        self.start_ms, self.since_wall = other.start_ms, other.since_wall
        self.up_at, self.may_be_half_stopped = other.up_at, other.may_be_half_stopped

    def is_mere_drift(self, found: ResourceState) -> bool:
        """Return whether the resource was changed by hand, so that a repair is not a failure.

        A resource that ended by itself, or that deviates again right after a repair, counts as a
        failure.
        """
        held = self._state.clock.now() - self.up_at >= HOLDS_S
        return found is not ResourceState.FAILED and held

    @property
    def is_up(self) -> bool:
        """Whether the resource is running and needs no start.

        If it cannot be observed now, its last known state is used.
        """
        return self._last_known is ResourceState.ACTIVE or self.is_left

    @property
    def is_left(self) -> bool:
        """True while drift is reported but deliberately not repaired (`driftPolicy: report`)."""
        return self._drift is not None and not self.is_repaired(self._drift.found)

    @property
    def was_left(self) -> bool:
        """Whether the resource's drift was tolerated for a while, and must now be repaired."""
        drift = self._drift
        return drift is not None and drift.until > drift.since and self.left_s <= 0

    @property
    def is_worked_on(self) -> bool:
        """Whether an operator or an upgrade seems to be working on the resource.

        Monitors must ignore the resource during that time.
        """
        return self.is_left and self._rule.is_work

    @property
    def left(self) -> str:
        """A status message about drift that is deliberately not repaired; "" if there is none."""
        if self._drift is None or not self.is_left:
            return ""
        reason = f": {self.reason}" if self.reason else ""
        rule = self._rule.setting
        if self._drift.until < math.inf:
            rule += f"; it will be restarted at {clock_time(self._drift.until_wall)}"
        return f"{self.name} is {self.state.value}{reason} ({rule})"

    @property
    def doubt(self) -> str:
        """A status message about a failed stop that was never completed; "" if there is none."""
        text = f"{self.name} could not be stopped earlier: check it, or restart the group"
        return text if self.may_be_half_stopped else ""

    def is_reported(self, state: ResourceState) -> bool:
        """Return whether this deviation was found and reported before."""
        return self.is_left and self._drift is not None and self._drift.found is state

    def note_drift(self, observation: Observation, epoch: int) -> None:
        """Emit an event that the resource differs from its spec, once for each observed state."""
        if self._drift is not None and self._drift.found is observation.state:
            return
        now, pause_s = self._state.clock.now(), self._rule.pause_s
        until_wall = self._state.clock.wall() + pause_s
        self._drift = Drift(observation.state, now, now + pause_s, until_wall)
        self._emit(
            "resource_drifted",
            epoch,
            found=observation.state.value,
            expected=ResourceState.ACTIVE.value,
            reason=observation.reason,
            policy="correct" if self.is_repaired(observation.state) else "report",
        )

    def end_drift(self, epoch: int, *, repaired: bool) -> None:
        """Report that the resource is active again."""
        if self._drift is None:
            return
        drift, self._drift = self._drift, None
        took = round((self._state.clock.now() - drift.since) * 1000, 1)
        found = drift.found.value
        self._emit("resource_drift_ended", epoch, found=found, repaired=repaired, duration_ms=took)

    def facts(self) -> tuple[object, ...]:
        """Return the values from which the resource's status is built, to detect changes."""
        spec, state = self.resource.spec, self.state.value
        times = (self.since_wall, self.start_ms, self.stop_ms)
        counts = self.restarts, self.repairs
        return (
            self.name,
            spec.type,
            state,
            self.reason,
            *times,
            *counts,
            self._role,
            self._followed,
        )

    @property
    def _role(self) -> str | None:
        role: InstanceRole | None = getattr(self.driver, "role", None)
        return role.value if role else None

    @property
    def _followed(self) -> bool | None:
        return getattr(self.driver, "has_followed", False) or None

    def status(self) -> ResourceStatus:
        return ResourceStatus(
            name=self.name,
            type=self.resource.spec.type,
            state=self.state.value,
            reason=self.reason,
            since_wall=self.since_wall,
            start_ms=self.start_ms,
            stop_ms=self.stop_ms,
            restarts=self.restarts,
            repairs=self.repairs,
            role=self._role,
            has_followed=self._followed,
        )

    def _note(self, state: ResourceState, reason: str) -> None:
        if state is not self.state:
            self.since_wall = self._state.clock.wall()
        self.state, self.reason = state, reason
        if state is not ResourceState.UNKNOWN:
            self._last_known = state
        if state is ResourceState.INACTIVE:
            self.may_be_half_stopped = False

    def _named(self, error: ResourceError) -> str:
        """Return the error's message, with this resource's name included."""
        text = str(error)
        return text if text.startswith(f"{self.name} ") else f"{self.name}: {text}"

    def _new_output(self, error: ResourceError) -> str:
        """Return the program output attached to the error, or "" if it was reported before."""
        new = error.output if error.output != self._output else ""
        self._output = error.output
        return new

    def _emit(self, name: str, epoch: int, **fields: object) -> None:
        group = self.resource.spec.group
        self._state.events.emit(name, group=group, resource=self.name, epoch=epoch, **fields)


async def first_change(
    slots: Mapping[str, ResourceSlot],
    alarms: Sequence[asyncio.Event],
    state: AgentState,
    is_calm: Callable[[], bool] = lambda: False,
) -> list[str]:
    """Wait until a resource may have changed, and return the names of those to check.

    The list is empty after an alarm or a timeout. Right after a start, all resources are returned.
    Each call creates a listener for every resource, so periodic checks do not end the wait while
    `is_calm()` is true.
    """
    waiters = {
        asyncio.ensure_future(slot.driver.changed()): name for name, slot in sorted(slots.items())
    }
    alarmed = [asyncio.ensure_future(alarm.wait()) for alarm in alarms]
    timer = asyncio.ensure_future(state.clock.sleep(OBSERVE_EVERY_S))
    others: list[asyncio.Future[Any]] = [*alarmed, timer]
    try:
        for look in range(1, CHECKS_PER_WAIT + 1):
            done, _ = await asyncio.wait({*waiters, *others}, return_when=asyncio.FIRST_COMPLETED)
            if done != {timer} or look == CHECKS_PER_WAIT or not is_calm():
                break
            if found := await _first_deviating(slots):
                return found
            others[-1] = timer = asyncio.ensure_future(state.clock.sleep(OBSERVE_EVERY_S))
    finally:
        for task in (*waiters, *others):
            task.cancel()
        await asyncio.gather(*waiters, *others, return_exceptions=True)
    if ended := [task for task in waiters if task in done]:
        if any(task.exception() is not None for task in ended):
            # If waiting for a change fails, pause before looking at the resource.
            await state.clock.sleep(state.jitter(UNKNOWN_PAUSE_S))
        return [waiters[task] for task in ended]
    return await _first_deviating(slots) if timer in done else []


async def _first_deviating(slots: Mapping[str, ResourceSlot]) -> list[str]:
    for name, slot in sorted(slots.items()):
        found = (await slot.observe()).state
        if slot.is_left if found is ResourceState.ACTIVE else not slot.is_reported(found):
            return [name]
    return []
