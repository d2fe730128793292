"""`reconciler`: the agent of one server. This module builds the ports and runs the loops.

`reconciler [--config FILE] [--check]`. It exits with 0 on SIGTERM (workloads keep running), with 2
for a bad configuration, with 70 if its service manager should restart it, and with 75 after a final
action, when it must not be restarted automatically.
"""

import argparse
import asyncio
import gc
import os
import random
import signal
import sys
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TextIO, cast

import structlog

from reconciler import __version__
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd import EtcdStore, TlsFiles
from reconciler.adapters.etcd.endpoint_file import follow_endpoints
from reconciler.adapters.etcd.spare import EtcdSpare
from reconciler.adapters.journal import Journal
from reconciler.adapters.linux.database_files import files_outside
from reconciler.adapters.linux.diagnostics import answers
from reconciler.adapters.linux.emergency import AddressProber
from reconciler.adapters.linux.existing_data import DataInspector
from reconciler.adapters.linux.exit_timer import exit_if_stuck
from reconciler.adapters.linux.gauges import LinuxGauges
from reconciler.adapters.linux.host import LinuxHost
from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.adapters.linux.machine import LinuxMachine
from reconciler.adapters.linux.notify import READY, STOPPING, notify
from reconciler.adapters.linux.old_logs import remove_old_logs
from reconciler.adapters.linux.other_managers import find_managers
from reconciler.adapters.linux.pair_files import LinuxPairFiles
from reconciler.adapters.linux.port_test import port_state
from reconciler.adapters.linux.priority import bound_share, raise_priority
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.adapters.linux.runners import LinuxRunners
from reconciler.adapters.linux.shutdown import shut_down
from reconciler.adapters.linux.spare_process import SpareProcess
from reconciler.adapters.linux.system_disk import LossyLog, SystemDisk
from reconciler.adapters.linux.vocabulary import describe_vocabulary
from reconciler.adapters.peers.pulse_peers import PulsePeers
from reconciler.adapters.power import RegisteredPower
from reconciler.adapters.ticks import until_tick
from reconciler.adapters.tie_breaker import reaches_any
from reconciler.agent_types import AgentTypes
from reconciler.binding import LeftoverDriver, bind
from reconciler.clp import SOCKET, with_commands
from reconciler.config import DEFAULT_CONFIG, AgentConfig, load_config
from reconciler.config_sync.archive import ConfigArchive
from reconciler.config_sync.encryption import read_files_keys
from reconciler.decide.keys import Keys
from reconciler.decide.local.circumstances import circumstances
from reconciler.decide.local.elsewhere import elsewhere
from reconciler.decide.records import Phase, Record
from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.decide.snapshot import Specs
from reconciler.extension_guards import as_value_error
from reconciler.loops.agent_loops import AgentLoops, AgentPorts
from reconciler.loops.agent_metadata import AgentMetadataLoop
from reconciler.loops.clp_requests import ClpRequests
from reconciler.loops.consents import StoreConsents
from reconciler.loops.crm_tools import CrmTools
from reconciler.loops.decision_log import DecisionLog
from reconciler.loops.facts import FactsLoop
from reconciler.loops.followers import Follow
from reconciler.loops.incidents import IncidentLoop
from reconciler.loops.job_records import StoreJobRecords
from reconciler.loops.links import LinkLoop
from reconciler.loops.logs import LogsLoop
from reconciler.loops.mirror_checkpoints import MirrorCheckpointLoop
from reconciler.loops.mirror_gate import MirrorGateLoop
from reconciler.loops.mirror_records import StoreMirrorRecords
from reconciler.loops.other_managers import ManagersLoop
from reconciler.loops.pair import PairLoop, PairPorts
from reconciler.loops.port_tests import PortTestLoop
from reconciler.loops.posts import Posts
from reconciler.loops.procedure import ProcedureLoop
from reconciler.loops.pulse_setup import PulseSetup
from reconciler.loops.readiness import StartChecks
from reconciler.loops.sidecars import Sidecars
from reconciler.loops.specs import RepositorySpecs
from reconciler.loops.state import AgentState
from reconciler.loops.strays import StrayLoop
from reconciler.loops.surveys import SurveyLoop
from reconciler.loops.vocabulary import publish_vocabulary
from reconciler.plugin import MonitorType, Place, ResourceType, Site, installed
from reconciler.ports.driver import Driver
from reconciler.ports.inventory import StartCheck
from reconciler.ports.probes import ProbeUnavailable, Sample
from reconciler.ports.store import StoreError, Unavailable
from reconciler.repository import RepositoryError, SpecRepository
from reconciler.spare import SparePaths
from reconciler.vocabulary import vocabulary_id
from specs.building import build_models
from specs.document import Model
from specs.errors import SpecErrors
from specs.instances import plain_name
from specs.loading.load import SpecSet
from specs.monitor import Monitor
from specs.program import DEFAULT_PATH
from specs.resource import Resource
from specs.script import Script

VERSION = __version__
EXIT_BAD_CONFIG = 2
EXIT_RESTART = 70
EXIT_STAY_AWAY = 75
LOG_BYTES = 2**20
REPLACED_AFTER_S = 3.0


class StoreReplaced(Exception):
    """The configured endpoints now lead to a different etcd cluster than when the agent started."""


class Agent:
    """The agent with all its adapters and loops. `run` cleans up, so no `async with` is needed."""

    def __init__(self, config: AgentConfig) -> None:
        self.config = config
        self.clock = MonotonicClock()
        self.keys = Keys(config.cluster)
        self.registry = installed()
        config.state_directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        config.run_directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        self.types = AgentTypes(self.registry, config.state_directory / "extensions.json")
        self.events = Journal(
            config.server, self.keys, self.clock, config.state_directory / "events.jsonl"
        )
        tls = TlsFiles(config.ca_file, config.certificate_file, config.key_file)
        secure = config.endpoints[0].startswith("https:")
        self.store = EtcdStore.connect(config.endpoints, tls if secure else None, self.clock)
        machine = LinuxMachine(config.boot_id_file, allow_reset=True)
        self.probes = LinuxProbes()
        self.host = LinuxHost(
            config.run_directory,
            config.state_directory,
            config.cluster_key_file,
            machine.boot_id(),
            config.pki_directory,
            self.probes,
        )
        self.peers = PulsePeers(
            config.run_directory / "pulse.sock",
            clock=self.clock,
            state_path=config.run_directory / "pulse.json",
            events=self.events,
            heard_again=self.host.network.heard_again,
        )
        self.state = AgentState(
            me=config.server,
            keys=self.keys,
            clock=self.clock,
            store=self.store,
            peers=self.peers,
            machine=machine,
            events=self.events,
            local_state=FileLocalState(config.state_directory, config.run_directory),
            rng=random.SystemRandom(),
        )
        self.state.next_look = lambda period_s: until_tick(self.clock.now(), period_s)
        self.state.vocabulary_id = vocabulary_id()
        self.posts = Posts(self.state)
        directories = (config.state_directory, config.run_directory)
        self.system_disk = SystemDisk(directories, self.clock, self.events)
        self.state.check_system_disk = self.system_disk.current_problems
        self.decisions = DecisionLog(config.state_directory, self.clock, VERSION)
        self.state.on_decision = self.decisions.note
        self.loops = AgentLoops(self.state, self._ports())
        paths = SparePaths(config.pki_directory.parent, *directories)
        self.spare = EtcdSpare(config, paths, SpareProcess(paths), self.clock)
        self.pair = PairLoop(self.state, self._pair_ports(), self.loops.fences)
        self.managers = ManagersLoop(self.state, find_managers)
        self.mirror_gate = MirrorGateLoop(self.state, self.host.mirrors)
        self.strays = StrayLoop(
            self.state, self._place, self._started, VERSION, self.loops.roles.checks_in_pause
        )
        self.pulse_setup = PulseSetup(
            config, self.state, self.peers, self.host, self.loops.group_of, self.loops.adopted
        )

    def _ports(self) -> AgentPorts:
        return AgentPorts(
            version=VERSION,
            specs=RepositorySpecs(
                self.store,
                self.keys,
                self.clock,
                self.events,
                self._read_head,
                self.state.refuse_specs,
            ),
            on_specs=self._use_specs,
            make_driver=self._driver,
            read_resource=self._read_resource,
            follow=Follow(self._follow, self._unfollow),
            start_checks=StartChecks(
                self._check_start,
                self.host.inventory.stamps,
                disk_problems=lambda: self.system_disk.problems,
                existing_data=DataInspector(self.config.server),
                files_outside=partial(files_outside, self.host, self.probes),
            ),
            store_failover=self.store.failover,
            power=RegisteredPower(self.registry, self.clock),
            prober=AddressProber(self.host),
            take_sample=self._sample,
            run_script=self._run_script,
            mirrors=self.host.mirrors,
            read_mirror=self.host.disks.idle_mirror,
        )

    def _pair_ports(self) -> PairPorts:
        config = self.config
        return PairPorts(
            files=LinuxPairFiles(config.state_directory, config.run_directory),
            spare=self.spare,
            reaches=partial(reaches_any, self.registry, partial(self._sample, specs=None)),
        )

    async def run(self) -> None:
        """Run the agent until it is cancelled or a loop fails."""
        with closing(self.probes):
            async with self.host, asyncio.TaskGroup() as tasks:
                tasks.create_task(exit_if_stuck(self._code_if_stuck))
                tasks.create_task(self.peers.run())
                tasks.create_task(bound_share(self.clock))
                tasks.create_task(self.events.publish(self.store))
                tasks.create_task(self.pulse_setup.run())
                tasks.create_task(self._take_part_in_procedures())
                tasks.create_task(self._end_when_replaced())
                tasks.create_task(Sidecars(self.state, self.config, self.events, VERSION).run())
                tasks.create_task(self._facts().run())
                tasks.create_task(publish_vocabulary(self.state, describe_vocabulary))
                tasks.create_task(MirrorCheckpointLoop(self.state, self.host.mirrors).run())
                tasks.create_task(self.decisions.run())
                tasks.create_task(self.system_disk.run(self.state.on_update))
                reader = partial(answers, self.config, network=self.host.network)
                tasks.create_task(LogsLoop(self.state, reader).run())
                tasks.create_task(AgentMetadataLoop(self.state, self.host.agents.describe).run())
                tasks.create_task(PortTestLoop(self.state, port_state).run())
                tools = CrmTools(self.state, self.host.agents.tools_socket, self.loops.roles.fail)
                tasks.create_task(tools.run())
                tasks.create_task(self._clp_requests().run())
                tasks.create_task(LinkLoop(self.state, self.host.network).run())
                tasks.create_task(self.managers.run())
                tasks.create_task(self.strays.run())
                surveys = SurveyLoop(self.state, self._driver, self.managers.armed_for)
                tasks.create_task(surveys.run())
                tasks.create_task(IncidentLoop(self.state).run())
                tasks.create_task(self.pair.run())
                tasks.create_task(self.mirror_gate.run())
                tasks.create_task(self.loops.run())

    def _clp_requests(self) -> ClpRequests:
        path = self.config.run_directory / SOCKET
        return ClpRequests(self.state, path, lambda: self.loops.runners)

    def _code_if_stuck(self) -> int:
        return EXIT_STAY_AWAY if self.state.ended.is_set() else EXIT_RESTART

    async def _take_part_in_procedures(self) -> None:
        with closing(LinuxRunners(self.config.run_directory / "update")) as runners:
            await ProcedureLoop(self.state, runners, partial(shut_down, self.state.machine)).run()

    def _use_specs(self, specs: Specs) -> None:
        self.pulse_setup.configure(specs)
        self.strays.use_specs(specs)
        held = (name for runner in self.loops.runners.values() for name in runner.slots)
        remove_old_logs(self.config.run_directory, (*specs.resources, *specs.monitors, *held))

    def _started(self, group: str) -> Mapping[str, object]:
        runner = self.loops.runners.get(group)
        return runner.slots if runner is not None else {}

    def _facts(self) -> FactsLoop:
        gauges = LinuxGauges(
            self.config.state_directory,
            self.config.boot_id_file,
            self.config.pki_directory,
            self.host.network,
            lambda: self.peers.status().realtime if self.peers.status().pid else None,
            lambda: self.peers.status().watchdog_least_s,
        )
        return FactsLoop(self.state, gauges)

    async def leave(self) -> None:
        """End the store session at once if this server is shutting down gracefully.

        The other servers then need not wait for the lease to expire, even if this is the
        coordinator.
        """
        own, cordon = self.state.own_session, self.state.cache.maps["cordons"].get(self.state.me)
        leaving = cordon is not None and cordon.record.ending_boot == self.state.boot_id
        running = [g for g in self.state.local_groups.values() if g.phase is not Phase.OFFLINE]
        if own is None or not leaving or running:
            return
        try:
            await self.store.revoke(own.lease)
        except StoreError as error:
            self.events.emit("session_not_ended", error=str(error))

    async def _end_when_replaced(self) -> None:
        """Exit when the endpoints lead to a different store, such as one restored from a backup.

        The restarted agent then uses the new store. The exit is delayed, because a single wrong
        endpoint does not justify it.
        """
        seen = 0
        while True:
            await self.clock.sleep(self.state.next_look(1.0))
            fresh = self.clock.now() - self.state.cache.fresh_at < REPLACED_AFTER_S
            seen = seen + 1 if self.store.is_replaced and not fresh else 0
            if seen >= REPLACED_AFTER_S:
                self.events.emit("store_replaced")
                raise StoreReplaced

    async def _read_head(self) -> tuple[int, SpecSet] | None:
        repository = SpecRepository(self.store, self.keys)
        if await repository.head() is None:
            return None
        try:
            stored = await repository.read()
        except RepositoryError as error:  # garbage-collected while we read, or only partly written
            raise Unavailable(str(error)) from error
        # Thousands of objects take seconds to parse: challenges must be answered meanwhile.
        return stored.revision, await asyncio.to_thread(self.types.load, stored)

    def _driver(self, resource: Resource) -> Driver:
        if not isinstance(resource.spec, ResourceType):
            problem = resource.spec.why_type_is_unusable
            return LeftoverDriver(self.host, resource.metadata.name, problem)
        return bind(resource, self._place(resource))

    async def _follow(self, resource: Resource) -> None:
        if isinstance(resource.spec, ResourceType):
            await resource.spec.follow(self._place(resource))

    async def _unfollow(self, resource: Resource) -> None:
        if isinstance(resource.spec, ResourceType):
            await resource.spec.unfollow(self._place(resource))

    async def _check_start(self, resource: Resource, mount_points: tuple[str, ...]) -> StartCheck:
        if problem := resource.spec.why_type_is_unusable:
            return StartCheck((Lack(code=LackCode.OTHER, name=problem),))
        if not isinstance(resource.spec, ResourceType):
            return StartCheck()
        applied = self.state.specs.resources.values() if self.state.specs else ()
        group = (one.spec for one in applied if one.spec.group == plain_name(resource.spec.group))
        addresses = tuple(address for spec in group for address in spec.used_addresses())
        place = replace(self._place(resource), mount_points=mount_points, group_addresses=addresses)
        return await resource.spec.readiness(place)

    def _addresses(self, group: str) -> Mapping[str, Mapping[str, str]]:
        """Return the servers that may run the group, each with its addresses by network."""
        snapshot = self.state.snapshot()
        if snapshot is None:
            return {}
        servers = snapshot.specs.servers
        listed = snapshot.specs.servers_of(group)
        return {name: servers[name].spec.addresses for name in listed if name in servers}

    def _server_groups(self) -> Mapping[str, tuple[str, ...]]:
        found = self.state.specs.server_groups if self.state.specs else {}
        return {name: group.spec.servers for name, group in found.items()}

    def _stall_tolerance(self) -> float:
        return self.state.specs.timing.stall_tolerance if self.state.specs else 0.0

    def _place(self, resource: Resource) -> Place:
        return Place(
            name=resource.metadata.name,
            group=resource.spec.group,
            server=self.config.server,
            host=self.host,
            clock=self.clock,
            events=self.events,
            run_directory=self.config.run_directory,
            probes=self.probes,
            circumstances=lambda: circumstances(
                self.state.snapshot(), resource.spec.group, resource.metadata.name
            ),
            servers=lambda: self._addresses(resource.spec.group),
            server_groups=self._server_groups,
            stall_tolerance=self._stall_tolerance,
            siblings=lambda: self.loops.roles.siblings(resource),
            elsewhere=lambda: elsewhere(
                self.state.snapshot(), resource.metadata.name, resource.spec
            ),
            records=StoreMirrorRecords(self.state),
            consents=StoreConsents(self.state),
            archive=lambda name: ConfigArchive(
                self.store, self.keys, name, lambda: read_files_keys(self.config.cluster_key_file)
            ),
            jobs=StoreJobRecords(self.state),
            other_groups_units=lambda: {
                other.spec.system_unit: plain_name(other.spec.group)
                for other in (self.state.specs.resources.values() if self.state.specs else ())
                if other.spec.system_unit
                and plain_name(other.spec.group) != plain_name(resource.spec.group)
            },
        )

    async def _sample(self, monitor: Monitor, specs: Specs | None) -> Sample:
        """Run one probe of a monitor; see `loops.monitors.TakeSample`."""
        if not isinstance(monitor.spec, MonitorType):
            raise ProbeUnavailable(self.types.problem("monitor", monitor.spec.type))
        name, server = monitor.metadata.name, self.config.server
        groups = specs.server_groups.items() if specs else ()
        within = tuple(group for group, found in groups if server in found.spec.servers)
        site = Site(name, server, self.host, self.probes, specs.resources if specs else {}, within)
        site = replace(site, posted=self.posts.sample)
        return await monitor.spec.sample(replace(site, monitors=lambda: self.state.monitors))

    async def _run_script(
        self,
        name: str,
        script: Script,
        variables: Mapping[str, str],
        timeout_s: float,
        directory: str,
    ) -> Sample:
        """Run a monitor's or a standby's script in the probe process; see `RunScript`."""
        log = self.config.run_directory / "scripts" / f"{name}.log"
        environment = {"PATH": DEFAULT_PATH, **variables}
        settings = {
            "command": [*script.interpreter, await self.host.scripts.place(script.content)],
            "environment": with_commands(environment, directory, script.encoding),
            "directory": directory,
            "log": [str(log), LOG_BYTES, 1],
        }
        return await self.probes.run("command", settings, timeout_s)

    def _read_resource(self, dumped: Mapping[str, object]) -> Resource:
        spec = dumped["spec"]
        if not isinstance(spec, dict):
            raise TypeError("a saved resource has no spec")
        model = self.registry.resource_model(str(spec.get("type")))
        if model is None:
            raise ValueError(f"a saved resource has the unknown type {spec.get('type')!r}")
        with as_value_error():
            return Resource.model_validate({**dumped, "spec": model.model_validate(spec)})


async def _main(config: AgentConfig, path: Path) -> int:
    agent = Agent(config)
    build_models(Record, Model)
    # Loaded objects are permanent; a garbage collection that scanned them would delay answers.
    gc.collect()
    gc.freeze()
    refused = raise_priority()
    agent.events.emit("agent_started", version=VERSION, pid=os.getpid(), boot=agent.state.boot_id)
    if refused:
        agent.events.emit("real_time_refused", reason=refused)
    for found in agent.registry.extensions():
        name, package = f"{found.kind}/{found.name}", found.package
        if found.problem:
            agent.events.emit("extension_failed", type=name, package=package, error=found.problem)
        else:
            agent.events.emit("extension_loaded", type=name, package=package)
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    run = asyncio.create_task(agent.run())
    follower = asyncio.create_task(follow_endpoints(path, config, agent.store.use_endpoints))
    unheard = notify(READY, f"STATUS=agent of {config.server} in cluster {config.cluster}")
    if unheard:
        structlog.get_logger("reconciler").warning("service_manager_not_told", reason=unheard)
    waiter = asyncio.create_task(stop.wait())
    ended = asyncio.create_task(agent.state.ended.wait())
    await asyncio.wait({run, waiter, ended}, return_when=asyncio.FIRST_COMPLETED)
    notify(STOPPING)
    for task in (run, waiter, ended, follower):
        task.cancel()
    results = await asyncio.gather(run, waiter, ended, return_exceptions=True)
    orderly = stop.is_set() or agent.state.ended.is_set()
    if orderly:
        await agent.leave()
        agent.events.emit("agent_stopped")
        await agent.events.flush(agent.store)
    await agent.store.close()
    await agent.spare.close()
    if orderly:
        return 0 if stop.is_set() else EXIT_STAY_AWAY
    structlog.get_logger("reconciler").error("agent_failed", exc_info=results[0])
    return EXIT_RESTART


def argument_parser() -> argparse.ArgumentParser:
    """Return the options of the `reconciler` command; its manual page is made from them."""
    parser = argparse.ArgumentParser(
        prog="reconciler", description="Runs the cluster agent of this server."
    )
    parser.add_argument(
        "--config",
        type=Path,
        default=DEFAULT_CONFIG,
        metavar="FILE",
        help=f"read this configuration instead of {DEFAULT_CONFIG}",
    )
    parser.add_argument(
        "--check", action="store_true", help="check the configuration and the extensions, then exit"
    )
    return parser


def main() -> int:
    """Run the `reconciler` command."""
    options = argument_parser().parse_args()
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.format_exc_info,
            structlog.processors.JSONRenderer(),
        ],
        logger_factory=structlog.PrintLoggerFactory(cast("TextIO", LossyLog(sys.stderr))),
    )
    try:
        config = load_config(options.config)
    except SpecErrors as errors:
        sys.stderr.write(f"{errors}\n")
        return EXIT_BAD_CONFIG
    if options.check:
        if unusable := [found for found in installed().extensions() if found.problem]:
            sys.stderr.writelines(f"{found}\n" for found in unusable)
            return EXIT_BAD_CONFIG
        sys.stdout.write(f"{options.config}: ok\n")
        return 0
    return asyncio.run(_main(config, options.config))


if __name__ == "__main__":
    sys.exit(main())
