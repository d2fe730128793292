"""Runs OCF resource agents written for other cluster managers, unmodified."""

import asyncio
import re
import zlib
from collections.abc import Mapping
from contextlib import AsyncExitStack
from dataclasses import replace
from signal import SIGKILL
from typing import Literal

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.decide.records.roles import InstanceRole
from reconciler.decide.records.surveys import Presence
from reconciler.patience import extend
from reconciler.plugin import Place, StartLevel, type_field
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HostError, RunnerState, RunnerView, StopPlan
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.ports.processes import Footprint
from reconciler.ports.resource_agents import ROOT, AgentCall, Heard
from reconciler.ports.roles import ANY_START, OnStart, RoleTiming
from reconciler.ports.strays import Stray
from reconciler.resources import _adopting, _ocf_actions, _ocf_data, _ocf_postgres
from reconciler.resources._checks import refuse_newer
from reconciler.resources._elsewhere import see_it_nowhere_else
from reconciler.resources._footprint import gaps, of_agent, of_scripts
from reconciler.resources._ocf_answers import (
    NOT_RUNNING,
    RUNS_AS_PRIMARY,
    SUCCESS,
    WRONG_EVERYWHERE,
    explained,
    heard_of,
    is_refusal,
    is_running,
)
from reconciler.resources._ocf_clones import clone_variables, role_in
from reconciler.resources._ocf_fields import OcfFields
from reconciler.resources._ocf_known import (
    CONFIG_FILES,
    ONE_PER_SERVER,
    ONLY_PROCESSES,
    PID_FILES,
    USERS,
)
from reconciler.resources._ocf_state import (
    judge_start,
    observation_of,
    read_text,
    until_started,
)
from reconciler.resources._ocf_validation import STAND_INS, is_below_any, refuses
from reconciler.resources._program import last_words
from reconciler.resources._release import ocf_mount, releasing_ocf_mount, separate_mount
from reconciler.resources._stopping import (
    KILL_S,
    end_outside,
    end_processes,
    keep_tracking,
    stop_runner,
    track,
)
from reconciler.resources._strays import hidden_mount
from reconciler.resources._wrappers import Launch
from specs.instances import ONCE, PROMOTABLE, plain_name
from specs.resource import ResourceSpec

TIMEOUT_S = 20.0
"""Default timeout for an action that has none in the agent's metadata."""

MONITOR_EVERY_S = 10.0
MIN_INTERVAL_S = 1.0
FIRST_MONITOR_S = 3.0
"""An instance is first checked within this time, before a rolling restart reaches the next one."""

OWN_SHARE = 0.8
"""Fraction of `stopTimeout` for the agent's stop action.

The rest is for verifying the stop and ending leftover processes. By default the agent gets the full
timeout from its metadata.
"""

GRACE_SHARE = 0.1
RECHECK_S = 0.5
SHORTEST_INTERVAL_S, LOOK_AGAIN_S = MIN_INTERVAL_S, RECHECK_S  # released names

_RELOADS = ("reload-agent", "reload")
"""The names of the OCF action that applies changed parameters, newer name first."""


class Ocf(OcfFields):
    """An OCF resource agent, such as those of the Debian package resource-agents.

    The agent runs unmodified, from `/usr/lib/ocf/resource.d/PROVIDER/NAME` on each server. It needs
    no other cluster manager. Its metadata defines its parameters, its timeouts and its monitor
    interval.

    The resource has failed when its monitor action reports a failure, or times out twice in a row.
    Processes that the agent leaves running belong to the resource, and are ended when it stops. So
    are the processes of its PID file, container or libvirt domain. Only the agent itself can remove
    mounts, addresses and in-kernel servers, and `apply` warns of addresses and in-kernel servers. A
    server that has lost contact with the cluster must therefore be fenced before another one takes
    over: see `writesSharedData`.

    The agent's exit code determines the recovery. After exit code 1 the start is retried as
    configured for the group. After 2, 3, 4 or 5 it can succeed only on another server. After 6
    (wrong parameters) it can succeed on no server: the rest of the group runs, and the resource is
    retried periodically.

    Every server runs the agent's `validate-all`, and is not ready if that fails. An error about an
    address of the group, or about a path on a disk that the cluster mounts, is ignored.

    A changed parameter restarts the resource, unless the agent can reload it: `clusterctl explain`
    shows which parameters can be reloaded.

    Before the cluster starts a resource for the first time, every server checks whether it is
    already running there, started manually or by another cluster manager. If so, only that server
    may start the resource, so that the running instance is kept. The address of `IPaddr`, `IPaddr2`
    or `IPv6addr` is refused while another machine answers for it.

    If the agent is uninstalled while its resource runs, the cluster uses a saved copy to monitor
    and stop the resource.

    With `runs`, the agent runs on every server of the group, and can be promoted. It then gets the
    variables, notifications and tools of a Pacemaker clone.

    Secrets are written as `{file: PATH}` or `{env: NAME}`, and read on the server that runs the
    agent. They are passed to the agent only in its environment.

    Agents start in this order: addresses, disks, file systems, shares, everything else. In a group
    with `exportfs` or `iSCSILogicalUnit`, addresses start after those and stop before them, unless
    a share binds to an address. `dependsOn` overrides this order.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: web-state}
    spec:
      group: web
      type: ocf
      agent: heartbeat:Dummy
      parameters: {fake: something}
    ```
    """

    type: Literal["ocf"] = type_field("ocf", impact="resource")

    async def readiness(self, place: Place) -> StartCheck:
        """Check whether this server can start the resource.

        The OCF agent must be installed. If the resource is not running here, its parameters are
        validated too. Parameters that name files on a disk cannot be validated on a server that
        lacks that disk.
        """
        found = await place.host.agents.find(self.agent)
        if not found.lacks:
            launch = await self._launch(place)
            known = gaps(launch.start, self.agent)
            found += await launch.check(place, known, clients=bool(launch.start))
        if not found.lacks and (key := USERS.get(self.agent)):
            user = (await self._settings(place)).get(key)
            if user:
                users = await place.look_for(Need(LackCode.USER, user, compared=True))
                found += replace(users, lacks=())  # `validate-all` reports a missing one
        if not found.lacks and await self._runs_unmanaged(place):
            return replace(found, runs=True)
        if not found.lacks and (risk := await self._data_at_risk(place)):
            return found + StartCheck((Lack(code=LackCode.OTHER, name=self.agent, detail=risk),))
        if found.lacks or not self.check_parameters:
            return found
        return found + await self._validation(place)

    async def _validation(self, place: Place) -> StartCheck:
        given = (value for value in self.parameters.values() if isinstance(value, str))
        # A volume group is named without a path, and appears only with the group's raw disk.
        awaits_disk = (
            StartLevel.NAME < self.level < StartLevel.DISK and "/dev" in place.mount_points
        )
        if awaits_disk or is_below_any(given, place.mount_points):
            return StartCheck()
        call = self._call(place, "validate-all", await self._advised(place, "validate-all"))
        parameters = {**STAND_INS.get(self.agent, {}), **self.parameters}
        said = await place.host.agents.look(replace(call, parameters=parameters))
        try:
            metadata = await place.host.agents.metadata(self.agent)
            is_offered = metadata.action("validate-all") is not None
        except HostError:
            is_offered = True
        # An error about the agent's own address, such as that no interface matches it, is not
        # ignored.
        addresses = [one for one in place.group_addresses if one not in self.used_addresses()]
        if not refuses(
            said, is_offered=is_offered, mount_points=place.mount_points, addresses=addresses
        ):
            return StartCheck()
        detail = explained(said.exit_code, said.output)
        return StartCheck((Lack(code=LackCode.REFUSED, name=self.agent, detail=detail),))

    async def _runs_unmanaged(self, place: Place) -> bool:
        """Return whether the resource runs here although the cluster has not started it."""
        runners, is_new = place.host.runners, place.elsewhere().is_new
        if not is_new or (await runners.observe(place.name)).state is not RunnerState.ABSENT:
            return False
        call = self._call(place, "monitor", await self._advised(place, "monitor"))
        said = await place.host.agents.look(call)
        is_absent = (await runners.observe(place.name)).state is RunnerState.ABSENT
        return is_running(said) and is_absent

    async def _custom_text(self, place: Place) -> str:
        """Return the source text of the OCF agent if it is a custom agent.

        The packaged agents are known and need no analysis.
        """
        if self.agent.startswith("heartbeat:"):
            return ""
        return await read_text(place, f"{ROOT}/resource.d/{self.agent.replace(':', '/')}")

    async def _settings(self, place: Place) -> dict[str, str]:
        """Return the non-secret parameters, with defaults from the metadata filled in."""
        given = {name: value for name, value in self.parameters.items() if isinstance(value, str)}
        try:
            known = (await place.host.agents.metadata(self.agent)).parameters
        except HostError:
            return given
        return {each.name: each.default for each in known if each.default} | given

    async def _footprint(self, place: Place) -> Footprint:
        settings = await self._settings(place)
        # A default pid file may be that of another instance, if a configuration file overrides it.
        named = {k: v for k, v in settings.items() if k in self.parameters or k == "pgdata"}
        found = of_agent(self.agent, named, self._instance(place))
        if self.agent == "heartbeat:VirtualDomain":
            definition = await read_text(place, settings.get("config", ""))
            return Footprint(domains=tuple(re.findall(r"<name>([^</]+)</name>", definition)[:1]))
        if (launch := await self._launch(place)).start:
            direct = of_scripts(launch.start, launch.stop, launch.variables)
            return replace(await launch.footprint(place, direct), pid_files=found.pid_files)
        return found

    def _instance(self, place: Place) -> str:
        return self.instance_name or plain_name(place.name)

    async def _launch(self, place: Place) -> Launch:
        text = await self._custom_text(place)
        settings = await self._settings(place) if text else {}
        variables = {f"OCF_RESKEY_{name}": value for name, value in settings.items()}
        variables["OCF_RESOURCE_INSTANCE"] = self._instance(place)
        return Launch(text, text, variables, by_action=True, is_resident=False)

    async def start_limit(self, place: Place) -> float:
        return self.start_timeout or await self._advised(place, "start")

    async def stop_limit(self, place: Place) -> float:
        return self.stop_timeout or await self._advised(place, "stop") / OWN_SHARE

    async def _advised(self, place: Place, action: str, depth: int = 0) -> float:
        """Return the timeout that the OCF agent's metadata recommends for an action.

        The recommendation is unknown if the agent was uninstalled.
        """
        try:
            found = (await place.host.agents.metadata(self.agent)).action(action, depth)
        except HostError:
            return TIMEOUT_S
        return found.timeout_s if found is not None and found.timeout_s else TIMEOUT_S

    # -- state ---------------------------------------------------------------------------------

    async def observe(self, place: Place) -> Observation:
        view = await place.host.runners.observe(place.name)
        state, reason = judge_start(view)
        heard = place.host.agents.heard(place.name)
        if state is ResourceState.ACTIVE and heard is not None and heard.epoch == view.epoch:
            return observation_of(heard)
        # If an earlier cluster agent process started it, the next monitor action shows its state.
        # Checking all resources at once would overload a busy server.
        return Observation(state, reason, view.epoch)

    async def refresh_observation(self, place: Place, permit: Permit) -> bool:
        heard = await self._monitor(place, permit.epoch)
        permit.check()  # the answer of a frozen group does not count
        place.host.agents.note(place.name, heard)
        return heard.runs

    async def find_stray(self, place: Place) -> Stray | None:
        if (await place.host.agents.find(self.agent)).lacks:
            return None
        said = await self._ask(place)
        if said.exit_code is None:
            raise HostError(f"monitor action: {said.reason}")
        # Many agents answer with an error on a standby, which lacks the disk with their files.
        if is_running(said):
            return Stray("the OCF monitor action reports the resource as running")
        return await self._other_mount(place)

    async def _other_mount(self, place: Place) -> Stray | None:
        """Find mounts in other namespaces, which the agent `Filesystem` cannot see."""
        directory, share = ocf_mount(self.parameters)
        if not self.agent.endswith(":Filesystem") or not self.one_writer:
            return None
        if share:
            return await separate_mount(place, share)
        return await hidden_mount(place, str(self.parameters.get("device", "")), directory)

    async def stop_stray(self, place: Place, permit: Permit) -> None:
        limit = await self.stop_limit(place)
        permit.check()
        async with AsyncExitStack() as mounts:
            if self.agent.endswith(":Filesystem"):
                await mounts.enter_async_context(
                    releasing_ocf_mount(place, self.parameters, limit, exclusive=self.one_writer)
                )
                permit.check()
            said = await place.host.agents.run(self._call(place, "stop", limit * OWN_SHARE))
            if said.exit_code != SUCCESS:
                raise ResourceError(f"its stop: {explained(said.exit_code, said.output)}")
        await end_outside(place, await self._footprint(place), limit)

    async def stray_check_is_costly(self, place: Place) -> bool:  # noqa: ARG002 - it is a program
        return True

    async def changed(self, place: Place) -> None:
        await place.host.agents.changed(place.name)

    async def keep(self, place: Place, permit: Permit) -> None:
        async with asyncio.TaskGroup() as tasks:
            if self.runs not in PROMOTABLE:  # else the cluster agent calls `check_role`
                tasks.create_task(self._keep_monitoring(place, permit))
            await keep_tracking(place, await self._footprint(place))

    async def _keep_monitoring(self, place: Place, permit: Permit) -> None:
        """Run the monitor action periodically, ignoring results from while the group is frozen."""
        every = self.monitor_interval or await self._interval(place)
        # The monitors of many resources that started together are spread over the interval.
        pause = every * (zlib.crc32(place.name.encode()) % 1000 + 1) / 1000
        if self.runs != ONCE:
            pause = min(pause, FIRST_MONITOR_S)
        while True:
            await place.clock.sleep(pause)
            pause = every
            if permit.is_valid():
                heard = await self._monitor(place, permit.epoch)
                if permit.is_valid():
                    place.host.agents.note(place.name, heard)

    async def _interval(self, place: Place) -> float:
        try:
            found = (await place.host.agents.metadata(self.agent)).action(
                "monitor", self.monitor_depth
            )
        except HostError:
            return MONITOR_EVERY_S
        advised = found.interval_s if found is not None else 0.0
        return max(MIN_INTERVAL_S, advised) if advised else MONITOR_EVERY_S

    async def _monitor(self, place: Place, epoch: int) -> Heard:
        """Run the monitor action for a resource that should be running."""
        interval = self.monitor_interval or await self._interval(place)
        said = await self._ask(place, interval)
        return heard_of(said, epoch, place.host.agents.heard(place.name))

    async def _ask(self, place: Place, interval_s: float = 0.0) -> Sample:
        """Run the OCF monitor action once, and return its result.

        Without an interval the action is an OCF probe, for which the resource may be stopped.
        """
        limit, depth = self.monitor_timeout, self.monitor_depth if interval_s else 0
        if limit is None:
            limit = await self._advised(place, "monitor", depth)
        more = {
            "OCF_CHECK_LEVEL": str(depth),
            "OCF_RESKEY_CRM_meta_interval": str(round(interval_s * 1000)),
        }
        call = replace(self._call(place, "monitor", limit, more), urgent=not interval_s)
        try:
            return await place.host.agents.run(call)
        except HostError as error:
            return Sample(None, str(error))

    def _call(
        self, place: Place, action: str, timeout_s: float, more: Mapping[str, str] | None = None
    ) -> AgentCall:
        known = {
            "OCF_RESKEY_CRM_meta_interval": "0",
            "OCF_RESKEY_CRM_meta_on_node": place.server,
            "OCF_RESKEY_CRM_meta_on_node_uuid": place.server,
        }
        if self.instance_name is not None:
            known["OCF_RESOURCE_INSTANCE"] = self.instance_name
            known["CLUSTERCTL_RESOURCE"] = plain_name(place.name)
        name, siblings = plain_name(place.name), place.siblings()
        known |= clone_variables(self.runs, name, place.server, siblings, notify=self.notify)
        return AgentCall(
            agent=self.agent,
            action=action,
            resource=place.name,
            timeout_s=timeout_s,
            parameters=self.parameters,
            more={**known, **(more or {})},
        )

    # -- adoption ------------------------------------------------------------------------------

    def why_not_adoptable(self) -> str:
        return "" if self.runs == ONCE else "it runs on every server"

    async def survey(self, place: Place) -> Presence:
        if (await place.host.agents.find(self.agent)).lacks:
            return Presence(runs=False, detail=f"agent {self.agent} is not installed")
        said = await self._ask(place)
        if is_running(said):
            footprint = await self._footprint(place) | await self._pid_files(place)
            is_daemon = self.level >= StartLevel.WORKLOAD
            instance = self._instance(place)
            return await _adopting.running(place, instance, footprint, has_processes=is_daemon)
        if said.exit_code != NOT_RUNNING and not is_refusal(said.exit_code):
            told = explained(said.exit_code, said.output) if said.exit_code else said.reason
            return Presence(runs=None, detail=f"monitor action: {told}")
        if (mount := await self._other_mount(place)) is not None and (
            mount.certain or mount.likely
        ):
            return Presence(runs=True, detail=mount.detail, differences=(mount.detail,))
        return Presence(runs=False)

    async def _pid_files(self, place: Place) -> Footprint:
        """Return the PID files that the daemon's configuration names, or the agent implies."""
        settings = {**CONFIG_FILES.get(self.agent, {}), **await self._settings(place)}
        found = await _adopting.configured_pid_files(place, settings)
        return found if found.pid_files else Footprint(pid_files=PID_FILES.get(self.agent, ()))

    async def adopt(self, place: Place, permit: Permit) -> None:
        """Record a start that has succeeded, with an action that has no effect."""
        runners = place.host.runners
        if (await runners.observe(place.name)).epoch != permit.epoch:
            await runners.let_go(place.name, permit.epoch)
            call = self._call(place, "meta-data", TIMEOUT_S)
            await place.host.agents.start(call, replace(permit, for_start_only=True))
        await until_started(place)
        state, reason = judge_start(await runners.observe(place.name))
        if state is not ResourceState.ACTIVE:
            raise ResourceError(reason)
        place.host.agents.note(place.name, Heard(permit.epoch, True))
        footprint, pid_files = await self._footprint(place), await self._pid_files(place)
        await _adopting.take_processes(place, self._instance(place), footprint, pid_files)

    async def let_go(self, place: Place, epoch: int) -> None:
        await _adopting.let_processes_go(place, epoch)
        place.host.agents.note(place.name, None)

    # -- roles ---------------------------------------------------------------------------------

    async def role_timing(self, place: Place) -> RoleTiming:
        try:
            notify = (await place.host.agents.metadata(self.agent)).action("notify")
        except HostError:
            notify = None
        notify_s = (notify.timeout_s or TIMEOUT_S) if notify is not None and self.notify else 0.0
        return RoleTiming(self.monitor_interval or await self._interval(place), notify_s)

    async def check_role(self, place: Place, permit: Permit, *, periodic: bool) -> InstanceRole:
        try:
            if await _ocf_actions.is_acting(place):
                return InstanceRole.UNKNOWN
        except HostError:
            return InstanceRole.UNKNOWN
        interval = self.monitor_interval or await self._interval(place)
        said = await self._ask(place, interval if periodic else 0.0)
        if not permit.is_valid():
            return InstanceRole.UNKNOWN
        heard = heard_of(said, permit.epoch, place.host.agents.heard(place.name))
        role = role_in(said)
        is_well = said.exit_code in (SUCCESS, RUNS_AS_PRIMARY)
        place.host.agents.note(place.name, Heard(permit.epoch, True) if is_well else heard)
        return role

    async def start_id(self, place: Place) -> str:
        if not self.elects_among_replicas:
            return ANY_START
        return await _ocf_postgres.start_id(place, await self._settings(place))

    async def knows_its_position(self, place: Place) -> bool:
        if not self.elects_among_replicas:
            return True
        for name in _ocf_postgres.CONNECTION_PARAMETERS:
            if not isinstance(self.parameters.get(name, ""), str):
                raise HostError(f"the parameter {name} must not be a secret")
        return await _ocf_postgres.has_streamed(place, await self._settings(place))

    async def run_action(
        self, place: Place, action: str, permit: Permit, on_start: OnStart = None
    ) -> None:
        if action == "promote" and self.agent == _ocf_data.GALERA:
            await self._protect_data(place)
        own = self.promote_timeout if action != "notify" else None
        call = self._call(place, action, own or await self._advised(place, action))
        await _ocf_actions.run_supervised(place, call, permit, on_start)

    async def _first_action(self, place: Place) -> str:
        """Return `start`, or an action without effect if a primary runs that has to be kept."""
        if self.runs not in PROMOTABLE:
            return "start"
        role = role_in(await self._ask(place))
        if role is InstanceRole.PRIMARY and await self._is_foreign_redis(place):
            # It would be demoted, and lose its keys. The stop saves them instead.
            limit = await self.stop_limit(place)
            said = await place.host.agents.run(self._call(place, "stop", limit))
            if said.exit_code != SUCCESS:
                raise ResourceError(f"its stop: {explained(said.exit_code, said.output)}")
            role = InstanceRole.STOPPED
        is_busy_redis = role is InstanceRole.FAILED and self.agent == _ocf_data.REDIS
        if is_busy_redis and await _ocf_data.is_new_redis(place, await self._settings(place)):
            text = "a Redis that may be a primary does not answer; check its socket and password"
            raise ResourceError(text, retry=False)
        if not role.is_running:
            await self._protect_data(place)
        if self.agent == _ocf_data.REDIS:
            await _ocf_data.mark_redis(place, await self._settings(place))
        return "meta-data" if role is InstanceRole.PRIMARY else "start"

    async def _is_foreign_redis(self, place: Place) -> bool:
        """Return whether this Redis is new to a cluster that already has its data elsewhere."""
        if self.agent != _ocf_data.REDIS or not place.siblings().has_primary():
            return False
        return await _ocf_data.is_new_redis(place, await self._settings(place))

    async def _data_at_risk(self, place: Place) -> str:
        """Explain which existing data this server would lose as a replica; "" if none."""
        if self.runs not in PROMOTABLE or self.agent not in (_ocf_data.GALERA, _ocf_data.REDIS):
            return ""
        settings = await self._settings(place)
        try:
            if self.agent == _ocf_data.GALERA:
                return await _ocf_data.why_galera_must_not_join(place, settings)
            return await _ocf_data.why_redis_must_not_start(place, settings)
        except HostError as error:
            return f"its existing data cannot be checked: {error}"

    async def _protect_data(self, place: Place) -> None:
        if risk := await self._data_at_risk(place):
            raise ResourceError(risk, retry=False)

    # -- start ---------------------------------------------------------------------------------

    async def prepare(self, place: Place) -> None:
        """Read the agent's metadata, and make sure that nobody else runs the resource."""
        await place.host.runners.prepare()
        try:
            await place.host.agents.metadata(self.agent)
        except HostError as error:
            raise ResourceError(str(error), retry=False) from error
        await see_it_nowhere_else(place)
        await self._require_address_unused(place)

    async def _require_address_unused(self, place: Place) -> None:
        """Raise `ResourceError` if another machine uses the address.

        The OCF address agents would configure the address despite the conflict.
        """
        network = place.host.network
        for address in self.used_addresses():
            interface = await network.interface_for(address)
            if interface is not None and (mac := await network.probe(address, interface)):
                text = f"{address} is in use on {interface} by the machine with MAC {mac}"
                raise ResourceError(text, retry=False)

    async def activate(self, place: Place, permit: Permit) -> None:
        runners = place.host.runners
        view = await runners.observe(place.name)
        refuse_newer(view.epoch, permit.epoch)
        if view.epoch != permit.epoch or not await self._is_started(place, view):
            if view.state is not RunnerState.ABSENT:
                permit.check()
                await self._end(place, permit.epoch, view)
            place.host.processes.forget(place.name)
            async with place.host.agents.turn("start"):
                action = await self._first_action(place)
                call = self._call(place, action, await self.start_limit(place))
                await place.host.agents.start(call, permit)
                await until_started(place)
        await until_started(place)  # an earlier agent of the cluster may have begun it
        view = await runners.observe(place.name)
        if judge_start(view)[0] is not ResourceState.ACTIVE:
            told = explained(view.exit_code, runners.log_tail(place.name))
            raise ResourceError(
                f"its start: {told}",
                retry=not is_refusal(view.exit_code),
                everywhere=view.exit_code == WRONG_EVERYWHERE,
            )
        heard = place.host.agents.heard(place.name)
        if heard is None or heard.epoch != permit.epoch:
            place.host.agents.note(place.name, Heard(permit.epoch, True))

    async def _is_started(self, place: Place, view: RunnerView) -> bool:
        """Return whether a start at this epoch is in progress, or complete and still active."""
        if view.state is RunnerState.RUNNING:
            return True
        if judge_start(view)[0] is not ResourceState.ACTIVE:
            return False
        # Check a mount before adopting it. If it is missing, later resources would write to the
        # bare mount point.
        is_mount = self.level == StartLevel.DISK
        if is_mount or (await self.observe(place)).state is not ResourceState.ACTIVE:
            # Somebody may have started it since the last monitor, as at the end of a pause.
            place.host.agents.note(place.name, await self._monitor(place, view.epoch or 0))
        return (await self.observe(place)).state is ResourceState.ACTIVE

    async def adapt(self, place: Place, new: ResourceSpec, permit: Permit) -> bool:
        """Reload the resource if the agent can reload all the changed parameters."""
        if not isinstance(new, Ocf) or (new.agent, new.group) != (self.agent, self.group):
            return False
        if new.instance_name != self.instance_name:
            return False
        metadata = await place.host.agents.metadata(self.agent)
        names = {*self.parameters, *new.parameters}
        changed = {n for n in names if self.parameters.get(n) != new.parameters.get(n)}
        reloadable = {each.name for each in metadata.parameters if each.reloadable}
        action = next((each for each in _RELOADS if metadata.action(each)), None)
        if action is None or not changed or not changed <= reloadable:
            return False
        limit = await new.start_limit(place)
        permit.check()  # reading the metadata may have taken long
        said = await place.host.agents.run(new._call(place, action, limit))  # noqa: SLF001 - ours
        return said.exit_code == SUCCESS

    async def give_up(self, place: Place, epoch: int) -> str:
        await place.host.runners.kill(place.name, epoch)
        return f"; the OCF agent and all its child processes were killed{last_words(place)}"

    # -- stop ----------------------------------------------------------------------------------

    async def deactivate(self, place: Place, epoch: int) -> None:
        view = await place.host.runners.observe(place.name)
        if view.epoch is not None:
            is_due = view.epoch <= epoch
        else:
            is_due = _ocf_actions.has_any(place) or await self._was_started_by_hand(place)
        if is_due:
            await self._end(place, epoch, view)

    async def _was_started_by_hand(self, place: Place) -> bool:
        is_ours = place.elsewhere().is_proven and self.agent not in ONE_PER_SERVER
        if not is_ours or is_running(await self._ask(place)):
            return is_ours
        left = await self._other_mount(place)  # an earlier stop may have failed to release it
        return left is not None and (left.certain or left.likely)

    async def _end(self, place: Place, epoch: int, view: RunnerView) -> None:
        """Stop the resource.

        The start record is removed last, so that an interrupted stop is repeated.
        """
        async with place.host.agents.turn("stop"), AsyncExitStack() as mounts:
            if judge_start(view)[0] is not ResourceState.ACTIVE:
                # A start that is still under way must not interfere with the stop.
                await place.host.runners.kill(place.name, epoch)
            await _ocf_actions.kill_running(place, epoch)
            limit = await self.stop_limit(place)
            # Without a record it was mounted by hand. After a failed start it may not be ours.
            was_mounted = view.epoch is None or judge_start(view)[0] is ResourceState.ACTIVE
            if self.agent.endswith(":Filesystem") and was_mounted:
                await mounts.enter_async_context(
                    releasing_ocf_mount(place, self.parameters, limit, exclusive=self.one_writer)
                )
            said = await place.host.agents.run(self._call(place, "stop", limit * OWN_SHARE))
            # An agent that refused the start because of a missing prerequisite refuses the stop
            # too.
            refused = is_refusal(view.exit_code) and is_refusal(said.exit_code)
            if said.exit_code != SUCCESS and not refused:
                told = explained(said.exit_code, said.output) if said.exit_code else said.reason
                if self.runs not in PROMOTABLE or self.agent not in ONLY_PROCESSES:
                    raise ResourceError(f"the OCF agent could not stop the resource: {told}")
                await self._kill(place, epoch, f"the OCF agent could not stop it: {told}")
            while is_running(await self._ask(place)):
                # The stop timeout limits this wait.
                await place.clock.sleep(RECHECK_S)
            await mounts.aclose()
            await end_outside(place, await self._footprint(place), limit)
            place.host.agents.note(place.name, None)
            plan = StopPlan(grace_s=limit * GRACE_SHARE, settled=True)
            await _ocf_actions.stop_all(place, epoch, plan)
            await stop_runner(place, place.host.runners, epoch, plan)

    async def _kill(self, place: Place, epoch: int, reason: str) -> None:
        """Kill all processes of the instance, whichever action or person has started them."""
        footprint = await self._footprint(place)
        extend(KILL_S + await self._advised(place, "monitor"))
        await track(place, footprint)
        await place.host.runners.kill(place.name, epoch)
        await _ocf_actions.kill_all(place, epoch)
        left = await place.host.processes.remaining(place.name, footprint)
        await end_processes(place, left, 0.0, SIGKILL)
        await place.host.processes.kill_enclosed(place.name)
        # A database that was started by hand may not be tracked, as after a step of the clock.
        if pid := await _ocf_postgres.running_postmaster(place, await self._settings(place)):
            raise ResourceError(f"{reason}; its process {pid} is still running")
        place.events.emit("resource_killed", group=place.group, resource=place.name, reason=reason)
