"""Base class of resource types that run a dedicated daemon with its state on the group's disk.

The daemon runs under a supervisor process (a runner), so an isolated server can freeze or kill it
like any other program. The daemon's configuration is generated from the spec at each start, under
/run.
"""

import hashlib
import json
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import replace
from typing import Annotated, ClassVar

from pydantic import AfterValidator, Field

from reconciler.decide.records.readiness import LackCode
from reconciler.plugin import Place, ResourceType, Site, StartLevel
from reconciler.ports.driver import Observation, Permit, PermitExpired, ResourceError, ResourceState
from reconciler.ports.host import Host, HostError, RunnerState, RunnerView, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.ports.processes import FoundProcess
from reconciler.ports.strays import Stray
from reconciler.resources._checks import OwnPath, refuse_newer
from reconciler.resources._ports import look_for_with_ports
from reconciler.resources._program import ended, last_words
from reconciler.resources._stopping import (
    end_processes,
    stop_runner,
)
from reconciler.resources._strays import stray_of
from specs.declaration import resource_field
from specs.program import DEFAULT_PATH
from specs.resource import Use
from specs.scalars import Address, Port

TOOL_S = 20.0
CONNECT_EVERY_S = 0.02
MAX_STATE_DIRECTORY = 70
"""The maximum length of the state directory's path.

Daemons create sockets in that directory, and a socket path is limited to 107 bytes.
"""


def _plain_path(text: str) -> str:
    if not all(letter.isascii() and (letter.isalnum() or letter in "/._-+") for letter in text):
        raise ValueError("may contain only letters, digits and / . _ - +")
    if len(text) > MAX_STATE_DIRECTORY:
        raise ValueError(f"may have at most {MAX_STATE_DIRECTORY} characters")
    return text


class Daemon(ResourceType):
    """A daemon that listens on addresses of its group."""

    level: ClassVar[StartLevel] = StartLevel.SHARE
    programs: ClassVar[tuple[str, ...]]
    """The daemon's program, followed by its command-line tools."""

    listen: Annotated[tuple[Address, ...], Field(min_length=1, max_length=16)] = resource_field(
        "Addresses of the group that the daemon listens on.", example=["10.77.2.120"]
    )
    port: Port = resource_field("TCP port that the daemon listens on.", example=445)
    state_directory: Annotated[OwnPath, AfterValidator(_plain_path)] = resource_field(
        "Directory on the group's disk for everything that must survive a failover. It is created "
        "if it is missing.",
        example="/var/lib/office/state",
    )

    @abstractmethod
    def _files(self, run: str, name: str) -> Mapping[str, str]:
        """Return the configuration files' contents, keyed by file name in the directory `run`."""

    @abstractmethod
    def _command(self, run: str) -> tuple[str, ...]:
        """Return the command that runs the daemon in the foreground."""

    @abstractmethod
    async def _set_up(self, place: Place, run: str, permit: Permit) -> None:
        """Validate the configuration before it is written, and create the directories it names."""

    @abstractmethod
    async def _configure(self, place: Place, run: str, permit: Permit, *, is_new: bool) -> None:
        """Apply the spec to the running daemon. `is_new` means that it has just started."""

    @abstractmethod
    async def _ask(self, host: Host, name: str, timeout_s: float) -> Sample:
        """Check the running daemon by sending it a client request."""

    async def _close(self, place: Place, run: str) -> None:
        """Disconnect clients before the daemon is stopped. Never raises."""

    @property
    def has_main_process(self) -> bool:
        return True

    def uses(self) -> tuple[Use, ...]:
        ports = (
            Use("listen", f"port {self.port} of {address}", below=(number,))
            for number, address in enumerate(self.listen)
        )
        return (Use("stateDirectory", self.state_directory), *ports)

    def data_directories(self) -> tuple[Use, ...]:
        return (Use("stateDirectory", self.state_directory),)

    @property
    def binds_address(self) -> bool:
        """Return True: the group's addresses must start first, as the daemon listens on them."""
        return True

    async def observe(self, place: Place) -> Observation:
        view = await place.host.runners.observe(place.name)
        if view.state is RunnerState.ABSENT:
            return Observation(ResourceState.INACTIVE)
        if view.state is not RunnerState.RUNNING:
            return Observation(ResourceState.FAILED, self._how_it_ended(view), view.epoch)
        if difference := await self._difference(place):
            return Observation(ResourceState.PARTIAL, difference, view.epoch)
        return Observation(ResourceState.ACTIVE, "", view.epoch, {"pid": str(view.pid)})

    async def prepare(self, place: Place) -> None:
        await place.host.runners.prepare()

    async def readiness(self, place: Place) -> StartCheck:
        needs = [Need(LackCode.PROGRAM, self.programs[0], compared=True)]
        needs += [Need(LackCode.PROGRAM, name) for name in self.programs[1:]]
        return await look_for_with_ports(place, place.host.runners, needs, self._ports())

    async def activate(self, place: Place, permit: Permit) -> None:
        host, run = place.host, place.host.daemons.directory(place.name)
        view = await host.runners.observe(place.name)
        refuse_newer(view.epoch, permit.epoch)
        is_new = (view.state, view.epoch) != (RunnerState.RUNNING, permit.epoch)
        if not is_new and not await self._difference(place):
            return
        permit.check()
        if is_new:
            await self.deactivate(place, permit.epoch)
            await self._require_place(place)
            await host.daemons.remove(run)
        await host.daemons.make_directory(run, 0o755)
        await self._set_up(place, run, permit)
        for name, text in self._files(run, place.name).items():
            await host.daemons.write(f"{run}/{name}", text, 0o644)
        try:
            if is_new:
                workload = Workload(self._command(run), {"PATH": DEFAULT_PATH})
                await host.runners.start(place.name, workload, permit)
            await self._until_it_listens(place)
            await self._configure(place, run, permit, is_new=is_new)
        except PermitExpired:
            if is_new:
                await host.runners.stop(place.name, permit.epoch, StopPlan(grace_s=0.0))
            raise
        await host.daemons.write(f"{run}/applied", self._digest)

    async def deactivate(self, place: Place, epoch: int) -> None:
        view = await place.host.runners.observe(place.name)
        if view.epoch is None or view.epoch > epoch:
            return
        if view.state is RunnerState.RUNNING:
            await self._close(place, place.host.daemons.directory(place.name))
        plan = StopPlan(grace_s=self.stop_timeout * 0.4)
        await stop_runner(place, place.host.runners, epoch, plan)
        await end_processes(place, await self._unheld(place), plan.grace_s)

    async def find_stray(self, place: Place) -> Stray | None:
        return stray_of(await self._unheld(place))

    async def stop_stray(self, place: Place, permit: Permit) -> None:
        found = await self._unheld(place)
        permit.check()
        await end_processes(place, found, self.stop_timeout * 0.4)

    async def _unheld(self, place: Place) -> tuple[FoundProcess, ...]:
        """Return the daemon processes that were started with this resource's configuration file.

        The system's own instance of the daemon is not included.
        """
        command = self._command(place.host.daemons.directory(place.name))
        return await place.host.processes.running(command)

    async def changed(self, place: Place) -> None:
        await place.host.runners.changed(place.name)

    async def health(self, site: Site, name: str, timeout_s: float) -> Sample:
        state = (await site.host.runners.observe(name)).state
        found = Sample(False, f"{self.programs[0]} is not running")
        if state is RunnerState.RUNNING:
            # The monitor's timeout must expire first: it counts as a failure, while a tool's
            # timeout gives the result unknown.
            found = await self._ask(site.host, name, timeout_s + 1.0)
        return replace(found, changed=lambda: site.host.runners.changed(name, state))

    async def _difference(self, place: Place) -> str:
        """Describe how the running daemon's configuration differs from the spec, or return ""."""
        daemons, run = place.host.daemons, place.host.daemons.directory(place.name)
        if await daemons.read(f"{run}/applied") != self._digest:
            return f"{self.programs[0]} is not configured completely"
        for name, text in self._files(run, place.name).items():
            if await daemons.read(f"{run}/{name}") != text:
                return f"{run}/{name} was changed by hand"
        return ""

    async def _require_place(self, place: Place) -> None:
        """Refuse to start if a listen address is not on this server, or its port is in use."""
        held = {one.address for one in await place.host.network.addresses()}
        if missing := [address for address in self.listen if address not in held]:
            raise ResourceError(
                f"{missing[0]} is not an address of {place.server}: give the group a floating-ip "
                "or virtual-ip for it"
            )
        if taken := (await place.look_for(*self._ports())).lacks:
            text = f"another program listens on {taken[0].name}"
            raise ResourceError(f"{text}, possibly the system's {self.programs[0]}", retry=False)

    async def _until_it_listens(self, place: Place) -> None:
        while not await place.host.network.accepts(self.listen[0], self.port, timeout_s=1.0):
            view = await place.host.runners.observe(place.name)
            if view.state is not RunnerState.RUNNING:
                output = place.host.runners.log_tail(place.name)
                raise HostError(f"{self._how_it_ended(view)}{last_words(place)}", output)
            await place.clock.sleep(CONNECT_EVERY_S)

    async def _remembered(self, place: Place) -> dict[str, str]:
        """Return the names, such as users or printers, that the cluster added to the daemon."""
        text = await place.host.daemons.read(f"{self.state_directory}/clusterctl.json")
        try:
            return dict(json.loads(text or "{}"))
        except (ValueError, TypeError):
            return {}

    async def _remember(self, place: Place, made: Mapping[str, str]) -> None:
        path = f"{self.state_directory}/clusterctl.json"
        await place.host.daemons.write(path, json.dumps(made, sort_keys=True))

    def _ports(self) -> list[Need]:
        return [Need(LackCode.PORT, f"{address}:{self.port}") for address in self.listen]

    def _how_it_ended(self, view: RunnerView) -> str:
        return f"{self.programs[0]} {ended(view.exit_code)}"

    @property
    def _digest(self) -> str:
        # Released agents have saved this digest, and did not know `runs`.
        known = {name: value for name, value in self.to_json().items() if name != "runs"}
        return hashlib.sha256(json.dumps(known, sort_keys=True).encode()).hexdigest()


async def run_tool(host: Host, what: str, *command: str, stdin: str = "") -> str:
    """Run a command-line tool and return its output.

    If the tool fails, raise `HostError` with the text `what` and the last line of the output.
    """
    code, output = await host.daemons.run(command, TOOL_S, stdin)
    if code:
        raise HostError(f"{what}: {final_line(output) or f'{command[0]} {ended(code)}'}")
    return output


def final_line(output: str) -> str:
    return output.strip().rpartition("\n")[2].strip()[:200]
