"""Gives promotable resources their drivers, and answers the role changes of other servers."""

import asyncio
from collections.abc import Callable, Mapping

from reconciler.decide.actions import Want
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.roles.by_hand import probed_boot
from reconciler.decide.roles.derived import RoleSpec
from reconciler.decide.roles.first_primary import needs_probe
from reconciler.decide.roles.instances import has_one_primary, primaries
from reconciler.decide.roles.unchecked import unchecked
from reconciler.decide.servers.first_start import has_run
from reconciler.decide.servers.pause import pause_revision
from reconciler.decide.snapshot import Snapshot
from reconciler.loops.act import wait_for
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.group_slots import MakeDriver
from reconciler.loops.instance import Instance
from reconciler.loops.role_drivers import InstanceDriver, RoleDriver
from reconciler.loops.state import AgentState
from reconciler.ports.driver import Driver
from reconciler.ports.host import HostError
from reconciler.ports.roles import Promotes, Siblings
from specs.instances import PROMOTABLE, instance_name, is_instance, plain_name, without_action
from specs.resource import Resource

RETRY_S = 0.2


class Roles:
    """The promotable instances of this server.

    `make` builds the driver of a resource type. `is_adopting` is true while the agent takes over
    what an earlier agent started.
    """

    def __init__(
        self,
        state: AgentState,
        make: MakeDriver,
        runners: Mapping[str, GroupRunner],
        is_adopting: Callable[[], bool],
    ) -> None:
        self._state, self._make, self._runners = state, make, runners
        self._is_adopting = is_adopting
        self._instances: dict[tuple[str, str], Instance] = {}
        self._added = state.new_spec_wake()

    def driver(self, resource: Resource) -> Driver:
        """Return the driver of any resource."""
        group, name = plain_name(resource.spec.group), plain_name(resource.metadata.name)
        if isinstance(resource.spec, RoleSpec):
            adopted = self._is_adopting()
            return RoleDriver(
                self._state, group, name, lambda: self._find(group, name), is_adopted=adopted
            )
        own = self._make(resource)
        if resource.spec.runs not in PROMOTABLE or not isinstance(own, Promotes):
            return own
        return InstanceDriver(
            self._state,
            self._instance(resource, own),
            resource,
            own,
            lambda: self._wants(resource.spec.group) is Want.RUN,
            lambda: self._holds_role(group, name),
        )

    def _instance(self, resource: Resource, driver: Promotes) -> Instance:
        group, name = plain_name(resource.spec.group), plain_name(resource.metadata.name)

        def may_wait() -> bool:
            return Want.STOP not in (
                self._wants(resource.spec.group),
                self._role_wants(group, name),
            )

        if (group, name) not in self._instances:
            self._instances[group, name] = Instance(self._state, resource, driver, may_wait)
            self._added.set()
        instance = self._instances[group, name]
        if instance.permit is None and not instance.turn.locked():
            instance.resource, instance.driver = resource, driver
        return instance

    def _find(self, group: str, name: str) -> Instance | None:
        """Return the instance, also if it was never started here: it may run all the same."""
        specs = self._state.specs
        resource = specs.resources.get(instance_name(name, self._state.me)) if specs else None
        if (group, name) not in self._instances and resource is not None:
            self.driver(resource)
        return self._instances.get((group, name))

    def _wants(self, group: str) -> Want | None:
        runner = self._runners.get(group)
        return runner.wanted if runner else None

    def _role_wants(self, group: str, name: str) -> Want | None:
        return self._wants(group) if self._holds_role(group, name) else None

    def _holds_role(self, group: str, name: str) -> bool:
        slot = self._runners[group].slots.get(name) if group in self._runners else None
        return slot is not None and isinstance(slot.resource.spec, RoleSpec)

    def promoted_in(self, supervisor: str) -> str:
        """Return the group as whose primary these processes run, or are about to; else ""."""
        name = plain_name(without_action(supervisor))
        known = (group for group, each in self._instances if each == name)
        return next((g for g in known if is_instance(supervisor) and self._holds_role(g, name)), "")

    def checks_in_pause(self, snapshot: Snapshot) -> list[int]:
        """Return the revision of the pauses at which each paused instance last checked its role."""
        found = self._instances.values()
        watched = (one for one in found if one.permit is not None or _is_probed(snapshot, one))
        return [one.checked_pause for one in watched if pause_revision(snapshot, one.group)]

    def siblings(self, resource: Resource) -> Siblings:
        specs, group = self._state.specs, plain_name(resource.spec.group)
        instance = self._instances.get((group, plain_name(resource.metadata.name)))

        def has_primary() -> bool:
            if (snapshot := self._state.snapshot()) is None:
                raise HostError("the cluster's state is unknown")
            if has_one_primary(snapshot, group):
                return has_run(snapshot, group, plain_name(resource.metadata.name))
            return bool(set(primaries(snapshot, group)) - {snapshot.me})

        servers = specs.servers_of(group) if specs else ()
        return Siblings(servers, instance.notice if instance else None, has_primary)

    def fail(self, name: str, reason: str) -> bool:
        """Have the instance of a resource restarted as failed. Return whether there is one."""
        found = [one for (_, each), one in self._instances.items() if each == name and one.permit]
        for instance in found:
            instance.restart(reason, failed=True)
        return bool(found)

    async def run(self) -> None:
        """Run forever. Each instance has a task of its own, because a notification takes time."""
        served = set[tuple[str, str]]()
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._added.clear()
                for group, cloned in self._state.specs.cloned.items() if self._state.specs else ():
                    self._find(group, cloned.promotable)  # it answers even before its first start
                for key in sorted(self._instances.keys() - served):
                    tasks.create_task(self._serve(self._instances[key]))
                    tasks.create_task(self._probe(self._instances[key]))
                    served.add(key)
                await self._added.wait()

    async def _probe(self, instance: Instance) -> None:
        state, wake = self._state, self._state.new_wake()
        while True:
            wake.clear()
            snapshot = state.snapshot() if instance.permit is None else None
            if snapshot is None or not _is_probed(snapshot, instance):
                await wake.wait()
                continue
            if not instance.turn.locked():
                await instance.probe_in_pause(snapshot)
            await state.clock.sleep(RETRY_S)

    async def _serve(self, instance: Instance) -> None:
        state, wake, missed = self._state, self._state.new_wake(), 0
        while True:
            wake.clear()
            cloned = state.specs.cloned.get(instance.group) if state.specs else None
            # Instances whose roles were removed from the specs still answer, until they stop.
            if cloned is not None and cloned.promotable not in ("", instance.name):
                await wake.wait()  # a renamed resource's successor serves the group
                continue
            if (
                instance.permit
                and instance.epoch != missed
                and instance.changes.is_late(instance.epoch)
            ):
                missed = instance.epoch
                instance.restart("it has missed a notification", failed=True)
            if instance.role is InstanceRole.UNKNOWN and instance.changes.is_under_way:
                await instance.check()
            is_done = await instance.changes.serve()
            await (wake.wait() if is_done else wait_for(state, wake, RETRY_S))


def _is_probed(snapshot: Snapshot, instance: Instance) -> bool:
    """Return whether an instance that is not started is probed, as it is in a pause."""
    group = instance.group
    if not has_one_primary(snapshot, group) or snapshot.me not in snapshot.specs.servers_of(group):
        return False
    is_paused = bool(pause_revision(snapshot, group) or instance.checked_pause)
    is_due = is_paused or probed_boot(snapshot, group, snapshot.me) is not None
    is_due = is_due or snapshot.me in unchecked(snapshot, group) or needs_probe(snapshot, group)
    return is_due and snapshot.specs.cloned[group].promotable == instance.name
