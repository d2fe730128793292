"""Runs all loops of one agent in one TaskGroup, in production and in the simulator."""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from reconciler.decide.actions import LocalWant
from reconciler.decide.hearing import PeersView
from reconciler.decide.records import Phase
from reconciler.decide.roles.derived import instance_of, read_saved
from reconciler.decide.snapshot import Specs
from reconciler.loops.act import CoordinationLoop, LocalLoop
from reconciler.loops.confirming import ConfirmLoop
from reconciler.loops.fence import FenceLoop, Prober
from reconciler.loops.followers import Follow, FollowLoop
from reconciler.loops.group_runner import GroupRunner
from reconciler.loops.group_slots import MakeDriver
from reconciler.loops.idle_mirrors import ReadMirror
from reconciler.loops.lost_servers import report_losses
from reconciler.loops.machine import MachineActions
from reconciler.loops.mirror_peer_loss import MirrorPeerLoss
from reconciler.loops.mirror_reporter import MirrorReporter
from reconciler.loops.monitors import MonitorLoop, TakeSample
from reconciler.loops.preparation import Preparation
from reconciler.loops.readiness import ReadinessLoop, StartChecks
from reconciler.loops.recovery_script import RunScript
from reconciler.loops.roles import Roles
from reconciler.loops.self_tests import SelfTests
from reconciler.loops.session import AnswerLoop, RereadLoop, SessionLoop
from reconciler.loops.standby import StandbyLoop
from reconciler.loops.state import AgentState
from reconciler.loops.status import StatusLoop
from reconciler.loops.store_failover import StoreFailoverLoop
from reconciler.ports.mirrors import Mirrors
from reconciler.ports.power import Power
from reconciler.ports.specs import SpecSource
from reconciler.ports.store_failover import StoreFailover
from specs.document import Metadata
from specs.instances import plain_name, server_of, without_action
from specs.resource import Resource, ResourceSpec


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentPorts:
    """The I/O interfaces that only some loops need. Shared interfaces are in `AgentState`.

    No field has a default, because an agent with a missing interface would run but silently skip
    part of its work.
    """

    version: str
    specs: SpecSource
    on_specs: Callable[[Specs], None]
    """Receives each revision of the specs before any loop acts on it."""
    make_driver: MakeDriver
    read_resource: Callable[[Mapping[str, object]], Resource]
    """Returns the model of a resource that was saved as JSON."""
    follow: Follow
    start_checks: StartChecks
    store_failover: StoreFailover
    power: Power
    prober: Prober
    take_sample: TakeSample
    run_script: RunScript
    mirrors: Mirrors
    read_mirror: ReadMirror


class AgentLoops:
    """Builds every loop of one agent, and runs them until one fails."""

    def __init__(self, state: AgentState, ports: AgentPorts) -> None:
        self.state, self._ports = state, ports
        self.runners: dict[str, GroupRunner] = {}
        self.adopted = asyncio.Event()
        self._runner_tasks: asyncio.TaskGroup | None = None
        self._running: dict[str, asyncio.Task[None]] = {}
        self._role_task: asyncio.Task[None] | None = None
        self.roles = Roles(
            state, ports.make_driver, self.runners, lambda: not self.adopted.is_set()
        )
        state.held_resources = self._held_resources
        self.tests = SelfTests(state, ports.power)
        self.fences = FenceLoop(state, ports.power, ports.prober)
        self._store_failover = StoreFailoverLoop(state, ports.store_failover)
        self._machine_actions = MachineActions(state, ports.power)
        self._local = LocalLoop(state, self._set_wants, self._machine_actions.obey)
        self._coordination = CoordinationLoop(state, self.fences.start)
        self._session = SessionLoop(state, ports.version)
        self._answer = AnswerLoop(state)
        self._confirm = ConfirmLoop(state)
        self._preparation = Preparation(state, self.roles.driver)
        self._local.prepare = self._preparation.begin
        self._status = StatusLoop(state, lambda: self.runners, self.tests.results, ports.version)
        self._standby = StandbyLoop(state, ports.run_script)
        self._followers = FollowLoop(state, ports.follow)
        self._readiness = ReadinessLoop(
            state, ports.start_checks, ports.read_resource, self._status.soon
        )
        self._mirror_reporter = MirrorReporter(
            state, ports.mirrors, self._status.soon, ports.read_mirror
        )
        self._mirror_peer_loss = MirrorPeerLoss(state, ports.mirrors)
        self._monitors = MonitorLoop(
            state,
            lambda: self.runners,
            ports.take_sample,
            self._status.is_stored,
            ports.run_script,
        )

    async def run(self) -> None:
        """Run all loops forever.

        If one loop fails, all are stopped, and the service manager restarts the agent.
        """
        try:
            async with asyncio.TaskGroup() as tasks:
                self._runner_tasks = tasks
                self._adopt()
                self.adopted.set()
                for loop in (
                    self.state.cache.follow_run(),
                    self.state.cache.follow_status(),
                    self._follow_specs(),
                    self._follow_peers(),
                    report_losses(self.state),
                    self._answer.run(),
                    self._confirm.run(),
                    self._session.run(),
                    RereadLoop(self.state).run(),
                    self._local.run(),
                    self._coordination.run(),
                    self._status.run(),
                    self._monitors.run(),
                    self._machine_actions.run(),
                    self._standby.run(),
                    self._followers.run(),
                    self._readiness.run(),
                    self._mirror_reporter.run(),
                    self._mirror_peer_loss.run(),
                    self.tests.run(),
                ):
                    tasks.create_task(loop)
        finally:
            self._preparation.close()
            for runner in self.runners.values():
                await runner.close()

    def _adopt(self) -> None:
        """Adopt groups that may still be running from before this agent was restarted."""
        for group, started in sorted(self.state.local_state.started_groups().items()):
            resources = {}
            self.state.store_loss[group] = str(started.get("on_store_loss", "stop"))
            if not started["resources"]:
                self.state.events.emit(
                    "remembered_unreadable", group=group, resource="", error="the file is damaged"
                )
            for name, spec in started["resources"].items():
                try:
                    resources[name] = read_saved(spec, self._ports.read_resource)
                except (ValueError, TypeError, KeyError) as error:
                    # The resource may run, so keep it with an unknown type. It can only be stopped.
                    unknown = ResourceSpec(group=plain_name(group), type="unknown")
                    kept = Resource(metadata=Metadata(name=plain_name(name)), spec=unknown)
                    resources[name] = (
                        instance_of(kept, server) if (server := server_of(name)) else kept
                    )
                    self.state.events.emit(
                        "remembered_unreadable", group=group, resource=name, error=str(error)
                    )
            epoch, came_up = int(started["epoch"]), started.get("came_up")
            for name, slot in self._add_runner(group, resources, epoch, came_up).slots.items():
                slot.may_be_half_stopped = name in started.get("half_stopped", ())

    def _add_runner(
        self,
        group: str,
        adopted: Mapping[str, Resource] | None = None,
        epoch: int = 0,
        came_up: Mapping[str, str] | None = None,
    ) -> GroupRunner:
        make = self._preparation.driver
        runner = GroupRunner(group, self.state, make, adopted, epoch, came_up)
        self.runners[group] = runner
        if self._runner_tasks is not None:
            self._running[group] = self._runner_tasks.create_task(runner.run())
        return runner

    def group_of(self, resource: str) -> str:
        """Return the group of a resource that runs here or is in the specs, or ""."""
        if promoted := self.roles.promoted_in(resource):
            return promoted
        resource = without_action(resource)
        known = self.state.specs.resources.get(resource) if self.state.specs else None
        if known and (usual := self.runners.get(known.spec.group)) and resource in usual.slots:
            return known.spec.group
        for group, runner in self.runners.items():
            if resource in runner.slots:
                return group
        return known.spec.group if known else ""

    def _held_resources(self, group: str) -> Mapping[str, Resource]:
        slots = self.runners[group].slots if group in self.runners else {}
        return {name: slot.resource for name, slot in slots.items()}

    def _set_wants(self, wants: Mapping[str, LocalWant]) -> None:
        for group, want in wants.items():
            runner = self.runners.get(group) or self._add_runner(group)
            runner.want(want)
        specs = self.state.specs
        if specs is not None:
            for group in sorted(self.runners.keys() - specs.groups.keys() - wants.keys()):
                self._retire(group)

    def _retire(self, group: str) -> None:
        """Forget a deleted group once it is stopped here and has no owner.

        A restarted agent would know no more of it. The abandoned epochs stay.
        """
        state, runner = self.state, self.runners[group]
        stored = state.cache.maps["groups"].get(group)
        is_stopped = runner.phase is Phase.OFFLINE and not runner.slots and not runner.stuck
        if not is_stopped or stored is None or stored.record.owner is not None:
            return
        if (task := self._running.pop(group, None)) is not None:
            task.cancel()
        for table in (self.runners, state.local_groups, state.store_loss, state.failovers):
            table.pop(group, None)
        state.wake()

    async def _follow_specs(self) -> None:
        async for specs in self._ports.specs.changes():
            self.fences.forget_devices()
            self.tests.forget()
            self.state.use_specs(specs)
            if specs.cloned and self._role_task is None and self._runner_tasks is not None:
                self._role_task = self._runner_tasks.create_task(self.roles.run())
            self._ports.on_specs(specs)
            self.state.events.emit("specs_read", revision=specs.revision)
            self.state.wake()

    async def _follow_peers(self) -> None:
        before: dict[str, str] = {}
        frozen: frozenset[str] = frozenset()
        while True:
            await self.state.peers.changed()
            self._store_failover.notice()
            self.state.wake()
            view = self.state.peers.view()
            frozen = self._report_frozen(frozen, view)
            specs = self.state.specs
            # With a tolerance, `report_losses` says when a server counts as silent.
            silent = "suspected" if specs and specs.timing.stall_tolerance else "silent"
            for name, peer in sorted(view.peers.items()):
                word = silent if peer.silent else "suspected" if peer.suspect else "heard"
                if before.get(name, word) != word:
                    self.state.events.emit(f"server_{word}", server=name)
                before[name] = word

    def _report_frozen(self, before: frozenset[str], view: PeersView) -> frozenset[str]:
        for group in sorted(view.frozen - before):
            self.state.events.emit("group_frozen", group=group)
        for group in sorted(before - view.frozen):
            name = "group_thawed" if group in view.thawed_at else "frozen_group_ended"
            self.state.events.emit(name, group=group)
        return view.frozen
