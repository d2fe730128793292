"""Runs a program on the group's owner: a long-running process, or a one-shot command."""

import asyncio
import re
import shlex
import signal
from contextlib import suppress
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field, model_validator

from reconciler.decide.records.readiness import Lack, LackCode
from reconciler.plugin import Place, StartLevel, type_field
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HostError, Runners, RunnerState, RunnerView, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.processes import Footprint, FoundProcess
from reconciler.ports.strays import Stray
from reconciler.resources._checks import refuse_newer
from reconciler.resources._footprint import gaps, of_calls, of_scripts
from reconciler.resources._ports import look_for_with_ports
from reconciler.resources._program import Program, ended, last_line
from reconciler.resources._shell_calls import Call
from reconciler.resources._stopping import (
    TRACK_INTERVAL_S,
    end_outside,
    end_processes,
    stop_runner,
    track,
)
from reconciler.resources._strays import find_container, find_footprint, stray_of, undetected
from reconciler.resources._wrappers import Launch, of_clients
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.instances import plain_name
from specs.program import DEFAULT_PATH, Command, ExitCodes
from specs.scalars import Address, Duration, Port

_BACKGROUND = (
    " (if the program goes into the background, keep it in the foreground,"
    ' as with nginx -g "daemon off;",'
    " or use mode: one-shot or type: service)"
)

CONNECT_EVERY_S = 0.02
GRACE_SHARE = 0.6
"""Fraction of `stopTimeout` in which a program may exit by itself. The rest is for killing it."""


def _signal_name(text: str) -> str:
    name = text if text.startswith("SIG") else f"SIG{text}"
    if name not in signal.Signals.__members__:
        raise ValueError(f"{text!r} is not a signal such as SIGTERM")
    return name


_SYSTEM_DIRECTORIES = ("/bin/", "/usr/bin/", "/sbin/", "/usr/sbin/")
_ABSOLUTE_PATH = re.compile(r"(?:^|[\s=>])/(?!dev/)\w")


class Readiness(Model):
    """The condition under which a program counts as started."""

    port: Port = live_field(
        "TCP port that accepts connections once the program is ready.", example=8080
    )
    address: Address = live_field(
        "Local address on which the port is checked.", default="127.0.0.1"
    )


class Application(Program):
    """A program run by a supervisor that survives agent restarts and tracks all child processes.

    With `mode: resident` the program keeps running. If it exits, the resource fails immediately.
    With `mode: one-shot` the start waits for the program to exit, and the resource is active if the
    exit code means success.

    To stop the program, the cluster runs `stopCommand` (if there is one) and then sends
    `stopSignal`. Everything that still runs after 60 % of `stopTimeout` is killed, with all its
    children. For a one-shot program a failing `stopCommand` is a failed stop.

    The program gets `CLUSTER_GROUP`, `CLUSTER_RESOURCE`, `CLUSTER_SERVER` and `CLUSTER_EPOCH` in
    its environment. The epoch increases with each start in the cluster, so that storage can refuse
    writes of an earlier owner. The program's output is kept in `output.log` in its directory under
    the run directory, or with `runtime: unit` in the journal of `clusterctl-application-NAME`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: web-server}
    spec:
      group: web
      type: application
      command: [python3, -m, http.server, "8080"]
      cwd: /srv
      startedWhen: {port: 8080}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("appli",)
    level: ClassVar[StartLevel] = StartLevel.WORKLOAD
    readiness_only_looks: ClassVar[bool] = True

    type: Literal["application"] = type_field("application", aliases, impact="resource")
    command: Command = resource_field(
        "Program and arguments. They are not passed through a shell.",
        example=["python3", "-m", "http.server", "8080"],
    )
    mode: Literal["resident", "one-shot"] = resource_field(
        "Whether the program keeps running (resident) or runs to completion (one-shot).",
        default="resident",
    )
    runtime: Literal["runner", "unit"] = resource_field(
        "What supervises the program: the cluster itself, or a transient systemd unit. With "
        "a unit, systemctl shows the program and its output goes to the journal.",
        default="runner",
        example="unit",
    )
    user: Annotated[str, Field(min_length=1)] | None = resource_field(
        "User, by name or number, that the program runs as.",
        default=None,
        example="www-data",
        default_text="the agent's user",
    )
    user_group: Annotated[str, Field(min_length=1)] | None = resource_field(
        "Primary group, by name or number, that the program runs as.",
        default=None,
        example="www-data",
        default_text="the user's own primary group",
    )
    success_exit_codes: ExitCodes = live_field(
        "Exit codes of a one-shot program that mean success.", default=(0,)
    )
    stop_command: Command | None = live_field(
        "Program and arguments that stop it, run as the same user.",
        default=None,
        example=["/usr/sbin/apachectl", "graceful-stop"],
        default_text="only the stop signal is sent",
    )
    stop_signal: Annotated[str, AfterValidator(_signal_name)] = live_field(
        "Signal that stops the program. It is sent to the program first, then to its remaining "
        "processes.",
        default="SIGTERM",
    )
    start_grace: Annotated[Duration, Field(le=3600)] = live_field(
        "If a resident program exits within this time, its start has failed. A start takes at "
        "least this long.",
        default=0.0,
        example="1s",
    )
    started_when: Readiness | None = live_field(
        "Condition that a resident program must meet before its start counts as successful.",
        default=None,
        example={"port": 8080},
        default_text="the program counts as started once it is executed",
    )

    @model_validator(mode="after")
    def _mode_fits(self) -> "Application":
        if self.mode == "one-shot" and (self.started_when or self.start_grace):
            raise ValueError("startedWhen and startGrace are for resident programs only")
        if self.start_grace >= self.start_timeout:
            raise ValueError("startGrace must be shorter than startTimeout")
        return self

    @property
    def has_main_process(self) -> bool:
        return self.mode == "resident"

    @property
    def runs_in_unit(self) -> bool:
        return self.runtime == "unit"

    def _runners(self, place: Place) -> Runners:
        return place.host.unit_runners if self.runs_in_unit else place.host.runners

    def why_only_once(self) -> str:
        return ""

    async def observe(self, place: Place) -> Observation:
        view = await self._runners(place).observe(place.name)
        state, reason = self._judge(view)
        details = {"pid": str(view.pid)} if view.pid and state is ResourceState.ACTIVE else {}
        return Observation(state, reason, view.epoch, details)

    async def prepare(self, place: Place) -> None:
        await self._runners(place).prepare()

    async def warm_up(self, place: Place) -> None:
        await self._runners(place).warm_up(place.name, self._workload(place, epoch=0))

    async def readiness(self, place: Place) -> StartCheck:
        commands = [self.command, *([self.stop_command] if self.stop_command else [])]
        needs = [Need(LackCode.DIRECTORY, self.cwd)]
        needs += [self._needs_program(command[0]) for command in commands]
        needs += [Need(LackCode.USER, self.user, compared=True)] if self.user else []
        needs += [Need(LackCode.USER_GROUP, self.user_group)] if self.user_group else []
        served = self.started_when
        ports = [Need(LackCode.PORT, f"{served.address}:{served.port}")] if served else []
        found = await look_for_with_ports(place, self._runners(place), needs, ports)
        found += await self._launch.check(place, gaps(" ".join(self.command)))
        is_undone = self.mode == "one-shot" and self.stop_command
        if is_undone and await self._footprint(place) == Footprint():
            found += undetected("the program is one-shot", "use type: script with a status script")
        try:
            await self._runners(place).prepare()
        except HostError as error:
            found += StartCheck((Lack(code=LackCode.OTHER, name=str(error)),))
        return found

    async def activate(self, place: Place, permit: Permit) -> None:
        view = await self._runners(place).observe(place.name)
        refuse_newer(view.epoch, permit.epoch)
        if self._judge(view)[0] is ResourceState.ACTIVE and view.epoch == permit.epoch:
            return
        if view.state is not RunnerState.ABSENT:
            permit.check()
            await self._end(place, permit.epoch)
        place.host.processes.forget(place.name)
        await self._runners(place).start(place.name, self._workload(place, permit.epoch), permit)
        try:
            await self._wait_until_started(place)
        except ResourceError as error:
            words = last_line(self._runners(place).log_tail(place.name, 1000))
            raise ResourceError(f"{error}{words}", retry=error.retry) from None

    async def deactivate(self, place: Place, epoch: int) -> None:
        runners = self._runners(place)
        view = await runners.observe(place.name)
        if view.epoch is None or view.epoch > epoch:
            return
        if not view.is_held and self.mode == "one-shot" and self.stop_command:
            await self._undo(place, view.epoch)
        await self._end(place, epoch)

    async def _end(self, place: Place, epoch: int) -> None:
        plan, attached = self._plan(), await of_clients(place)
        await stop_runner(place, self._runners(place), epoch, plan)
        # An instance that ran before the cluster's first start may be the only one in service.
        is_ours = place.elsewhere().is_proven
        if is_ours:
            await end_processes(place, await self._instances(place), plan.grace_s, plan.signal)
        named = await self._footprint(place) if is_ours else Footprint()
        await end_outside(place, named | attached, plan.grace_s)

    @property
    def _launch(self) -> Launch:
        stop = shlex.join(self.stop_command) if self.stop_command else None
        start, is_resident = shlex.join(self.command), self.mode == "resident"
        return Launch(start, stop, self.env, self.cwd, self.user, is_resident=is_resident)

    async def _footprint(self, place: Place) -> Footprint:
        stop = " ".join(self.stop_command) if self.stop_command else None
        direct = of_scripts(" ".join(self.command), stop, self.env)
        return await self._launch.footprint(place, direct)

    async def keep(self, place: Place, permit: Permit) -> None:  # noqa: ARG002 - it starts nothing
        """Keep tracking the program's container, even after a manual restart, until cancelled."""
        footprint = await self._footprint(place)
        while True:
            with suppress(HostError):  # `observe` reports it
                view = await self._runners(place).observe(place.name)
                by_hand = [] if view.state is RunnerState.RUNNING else await self._instances(place)
                await track(place, footprint, by_hand)
            await place.clock.sleep(TRACK_INTERVAL_S)

    async def _instances(self, place: Place) -> list[FoundProcess]:
        return list(filter(self._is_instance, await self._unheld(place)))

    async def find_stray(self, place: Place) -> Stray | None:
        if container := await find_container(place, self._own_container):
            return container
        found = await self._unheld(place)
        stray = stray_of(found, certain=any(map(self._is_instance, found)))
        return stray or await find_footprint(place, await self._footprint(place))

    async def stray_check_is_costly(self, place: Place) -> bool:
        return bool((await self._footprint(place)).containers)

    async def stop_stray(self, place: Place, permit: Permit) -> None:
        found = await self._instances(place)
        permit.check()
        plan = self._plan()
        await end_processes(place, found, plan.grace_s, plan.signal)
        if (container := self._own_container).containers:
            permit.check()
            await end_outside(place, container, plan.grace_s)

    @property
    def _own_container(self) -> Footprint:
        """Return the container that the command runs, if the command itself is docker or podman."""
        launch, command = self._launch, Call(tuple(self.command), sure=True)
        return launch.visible(of_calls([command], [], is_resident=launch.is_resident))

    async def _unheld(self, place: Place) -> tuple[FoundProcess, ...]:
        return () if self.mode == "one-shot" else await place.host.processes.running(self.command)

    def _is_instance(self, found: FoundProcess) -> bool:
        """Return whether the process is recognisably an instance of this program.

        A match with a generic command such as `sleep 600` is not enough.
        """
        if (self.user or "0") not in found.user or self.env.items() - found.environment.items():
            return False  # another instance of the same program, such as one for staging
        program, *arguments = self.command
        is_custom = program.startswith("/") and not program.startswith(_SYSTEM_DIRECTORIES)
        names_file = any(_ABSOLUTE_PATH.search(word) for word in arguments)
        served = self.started_when
        names_port = served is not None and any(str(served.port) in word for word in arguments)
        if self.cwd != "/":
            return found.cwd == self.cwd.rstrip("/")
        return names_port or names_file or is_custom

    async def changed(self, place: Place) -> None:
        await self._runners(place).changed(place.name)

    def _judge(self, view: RunnerView) -> tuple[ResourceState, str]:
        once = self.mode == "one-shot"
        match view.state:
            case RunnerState.ABSENT:
                return ResourceState.INACTIVE, ""
            case RunnerState.RUNNING:
                return (
                    (ResourceState.PARTIAL, "the program is still running")
                    if once
                    else (ResourceState.ACTIVE, "")
                )
            case RunnerState.STOPPING:
                return ResourceState.PARTIAL, "the resource is being stopped"
            case RunnerState.EXITED:
                if once and view.exit_code in self.success_exit_codes:
                    return ResourceState.ACTIVE, ""
                hint = _BACKGROUND if view.exit_code == 0 and not once else ""
                return ResourceState.FAILED, f"the program {ended(view.exit_code)}{hint}"
            case RunnerState.LOST if view.left is None:
                return (
                    ResourceState.UNKNOWN,
                    "the supervisor died, and the remaining processes cannot be listed",
                )
            case RunnerState.LOST if view.left:
                return ResourceState.PARTIAL, f"the supervisor died; {view.left} processes remain"
            case _:
                return ResourceState.FAILED, "the supervisor died, and the program with it"

    async def _wait_until_started(self, place: Place) -> None:
        if self.mode == "one-shot":
            await self._wait_for_exit(place)
        if self.started_when is not None:
            while not await self._accepts(place, self.started_when):
                await self._require_running(place)
                await place.clock.sleep(CONNECT_EVERY_S)
        elif self.start_grace:
            with suppress(TimeoutError):
                async with asyncio.timeout(self.start_grace):
                    await self._runners(place).changed(place.name, RunnerState.RUNNING)
        if self.mode == "resident":
            await self._require_running(place)

    async def _wait_for_exit(self, place: Place) -> None:
        while (view := await self._runners(place).observe(place.name)).state is RunnerState.RUNNING:
            await self._runners(place).changed(place.name, RunnerState.RUNNING)
        state, reason = self._judge(view)
        if state is not ResourceState.ACTIVE:
            raise ResourceError(reason or "the program was stopped")

    async def _accepts(self, place: Place, readiness: Readiness) -> bool:
        return await place.host.network.accepts(readiness.address, readiness.port, timeout_s=1.0)

    async def _require_running(self, place: Place) -> None:
        state, reason = self._judge(await self._runners(place).observe(place.name))
        if state is not ResourceState.ACTIVE:
            raise ResourceError(reason or "the program was stopped")

    async def _undo(self, place: Place, epoch: int) -> None:
        """Run the stop command under a new supervisor, because the original one has died."""
        runners = self._runners(place)
        await runners.stop(place.name, epoch, StopPlan(grace_s=0.0))
        undo = self._workload(place, epoch).with_command(self.stop_command or ())
        await runners.start(place.name, undo, Permit(epoch, lambda: True))
        while (view := await runners.observe(place.name)).state is RunnerState.RUNNING:
            await runners.changed(place.name, RunnerState.RUNNING)
        await runners.stop(place.name, epoch, StopPlan(grace_s=0.0))
        if view.exit_code != 0:
            raise HostError(f"stop command {ended(view.exit_code)}")

    def _workload(self, place: Place, epoch: int) -> Workload:
        cluster = {
            "CLUSTER_GROUP": plain_name(place.group),
            "CLUSTER_RESOURCE": plain_name(place.name),
            "CLUSTER_SERVER": place.server,
            "CLUSTER_EPOCH": str(epoch),
        }
        return Workload(
            command=self.command,
            environment={"PATH": DEFAULT_PATH, **self.env, **cluster},
            directory=self.cwd,
            user=self.user,
            group=self.user_group,
            keep_after_exit=self.mode == "one-shot",
            log_limit_bytes=self.log_limit,
        )

    def _plan(self) -> StopPlan:
        return StopPlan(
            command=self.stop_command or (),
            signal=signal.Signals[self.stop_signal].value,
            grace_s=self.stop_timeout * GRACE_SHARE,
            must_succeed=self.mode == "one-shot",
        )
