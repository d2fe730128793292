"""Runs the OCF resource agents of this server (`ports.resource_agents.ResourceAgents`).

An OCF agent is a program that takes its parameters from environment variables and reports its
result by its exit code. It runs unmodified, as under any other cluster manager.
"""

import asyncio
import os
import shlex
import stat
import sys
import time
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path

from reconciler.adapters.linux.agent_copies import keep_copy
from reconciler.adapters.linux.runners import LinuxRunners
from reconciler.agent_metadata import LARGEST_BYTES, NoMetadata, agent_name, read_metadata
from reconciler.crm_tools import client
from reconciler.crm_tools.commands import TOOLS
from reconciler.decide.records.agent_metadata import AgentMetadata
from reconciler.decide.records.readiness import LackCode
from reconciler.files import replace_file
from reconciler.patience import in_turn
from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError, Workload
from reconciler.ports.inventory import Inventory, Need, StartCheck
from reconciler.ports.probes import Probes, ProbeUnavailable, Sample
from reconciler.ports.resource_agents import ROOT, AgentCall, Heard
from reconciler.secret_source import SecretSource, SecretUnavailable
from specs.errors import nearest
from specs.instances import plain_name
from specs.program import DEFAULT_PATH

TEMPORARY = Path("/run/resource-agents")
"""Agents keep their state here.

This is the package's default, so an agent that is called manually sees the same state.
"""

BESIDE_TOOLS = ("clvmd", "sm-notify")
"""System programs that agents expect in the same directory as the cluster tools."""

METADATA_TIMEOUT_S = 10.0
VALID_S = 15.0
PARAMETERS_VALID_S = 600.0
"""How long a successful parameter check is cached."""
FAILURE_VALID_S = 15.0
"""The same for any other result. The next readiness poll must notice a repair."""

LOG_BYTES = 2**20
_CAN_WAIT = ("monitor", "validate-all", "meta-data")
"""Actions with limited concurrency, so that they never delay a start or a stop.

Their timeouts exclude the time in the queue.
"""

_BY_COPY = ("monitor", "stop", "meta-data")
"""Actions that the saved copy of an uninstalled agent may run. It never starts anything."""

FEATURE_SET = "3.16.2"
"""The version of the environment that we offer: that of Pacemaker 2.1.5."""


class LinuxResourceAgents:
    """The OCF agents that are installed below `root`."""

    def __init__(
        self,
        runners: LinuxRunners,
        probes: Probes,
        inventory: Inventory,
        run_directory: Path,
        state_directory: Path | None = None,
        root: Path = Path(ROOT),
    ) -> None:
        self._runners, self._probes, self._inventory = runners, probes, inventory
        self._logs, self._root = run_directory / "scripts", root
        self._tools = (state_directory or run_directory) / "crm-tools"  # /run may be `noexec`
        self._are_tools_placed = False
        self._copies = (state_directory or run_directory) / "ocf-copies"
        self._copied: set[str] = set()
        self._copying = asyncio.Lock()
        self.tools_socket = run_directory / "crm-tools.sock"
        self._known: dict[str, tuple[tuple[int, int], AgentMetadata]] = {}
        self._reading: dict[str, asyncio.Lock] = {}
        self._found: dict[str, tuple[float, asyncio.Future[StartCheck]]] = {}
        self._looks: dict[str, tuple[float, asyncio.Future[Sample]]] = {}
        cores = os.cpu_count() or 1
        self._free = asyncio.Semaphore(4 * cores)
        self._turns = {name: asyncio.Semaphore(8 * cores) for name in ("start", "stop")}
        self._heard: dict[str, Heard] = {}
        self._waiting: dict[str, set[asyncio.Future[None]]] = {}

    def _placed_tools(self) -> Path:
        """Return the directory of the helper tools that OCF agents call.

        Only OCF agents have this directory on their PATH. The tools are rewritten after each
        restart of the cluster's agent, because its version may have changed.
        """
        if not self._are_tools_placed:
            try:
                self._write_tools()
            except OSError:  # a full system disk must not fail a stop
                self._tools = self.tools_socket.with_name("crm-tools")
                self._write_tools()
            self._are_tools_placed = True
        return self._tools

    def _write_tools(self) -> None:
        self._tools.mkdir(mode=0o755, parents=True, exist_ok=True)
        for tool in TOOLS:
            words = (sys.executable, "-S", "-E", client.__file__, str(self.tools_socket), tool)
            script, path = (
                f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n'.encode(),
                self._tools / tool,
            )
            if not path.is_file() or path.read_bytes() != script:
                replace_file(path, script, mode=0o755)
        for program in BESIDE_TOOLS:
            with suppress(FileExistsError):
                (self._tools / program).symlink_to(f"/usr/sbin/{program}")

    async def find(self, agent: str) -> StartCheck:
        now, known = time.monotonic(), self._found.get(agent)
        if known is None or now - known[0] >= VALID_S:
            path = f"{self._root}/resource.d/{agent.replace(':', '/')}"
            need = Need(LackCode.AGENT, path, compared=True)
            known = (now, asyncio.ensure_future(self._inventory.check((need,))))
            self._found[agent] = known
        return await asyncio.shield(known[1])

    async def describe(self, agent: str) -> AgentMetadata:
        """Return the metadata of an installed OCF agent. Saved copies of agents are not used."""
        self._program(agent, self._root)
        return await self.metadata(agent)

    async def metadata(self, agent: str) -> AgentMetadata:
        async with self._reading.setdefault(agent, asyncio.Lock()):
            path = self._program(agent, self._root_for(agent))
            found = path.stat()
            version, known = (found.st_ino, found.st_mtime_ns), self._known.get(agent)
            if known is None or known[0] != version:
                known = self._known[agent] = (version, await self._ask(agent))
                self._copied.discard(agent)
            return known[1]

    async def _ask(self, agent: str) -> AgentMetadata:
        call = AgentCall(agent, "meta-data", agent.partition(":")[2], METADATA_TIMEOUT_S)
        said = await self._run(call, {"keep": LARGEST_BYTES})
        if said.exit_code != 0:
            raise HostError(f"agent {agent} returns no valid metadata: {said.reason}")
        try:
            return read_metadata(said.output)
        except NoMetadata as error:
            raise HostError(f"agent {agent} returns no valid metadata: {error}") from None

    def turn(self, action: str) -> AbstractAsyncContextManager[None]:
        return in_turn(self._turns[action])

    async def start(self, call: AgentCall, permit: Permit) -> None:
        path = self._program(call.agent, self._root)
        environment, secrets = self._environment(call, self._root)
        workload = Workload(
            command=(str(path), call.action),
            environment=environment,
            keep_after_exit=True,
            log_limit_bytes=LOG_BYTES,
            secrets=secrets,
            end=() if call.supervisor else (str(path), "stop"),
        )
        await self._runners.start(call.supervisor or call.resource, workload, permit)
        if call.agent not in self._copied:
            self._copied.add(call.agent)
            async with self._copying:
                await asyncio.to_thread(keep_copy, path, self._root, self._copies)

    async def run(self, call: AgentCall) -> Sample:
        log: dict[str, object] = {"log": [str(self._logs / f"{call.resource}.log"), LOG_BYTES, 1]}
        if call.urgent or call.action not in _CAN_WAIT:
            return await self._run(call, log)
        async with self._free:
            return await self._run(call, log)

    async def look(self, call: AgentCall) -> Sample:
        if call.action != "validate-all":
            # Whether a resource runs can change between the plan and the first start.
            return await self._looked(call)
        now = time.monotonic()
        self._looks = {key: seen for key, seen in self._looks.items() if now < seen[0]}
        parameters = sorted(call.parameters.items(), key=lambda item: item[0])
        key = repr((call.agent, parameters, sorted(call.more.items())))
        if key not in self._looks:
            until = now + PARAMETERS_VALID_S
            self._looks[key] = (until, asyncio.ensure_future(self._looked(call)))
        check = self._looks[key][1]
        said = await asyncio.shield(check)
        if said.exit_code != 0 and (seen := self._looks.get(key)) and seen[1] is check:
            self._looks[key] = (min(seen[0], now + FAILURE_VALID_S), check)
        return said

    async def _looked(self, call: AgentCall) -> Sample:
        try:
            return await self.run(call)
        except HostError as error:
            return Sample(None, str(error))

    async def _run(self, call: AgentCall, more: dict[str, object]) -> Sample:
        root = self._root_for(call.agent) if call.action in _BY_COPY else self._root
        path = self._program(call.agent, root)
        environment, secrets = self._environment(call, root)
        settings = {
            "command": [str(path), call.action],
            "environment": environment,
            "secrets": list(secrets),
            **more,
        }
        try:
            return await self._probes.run("command", settings, call.timeout_s)
        except ProbeUnavailable as error:
            return Sample(None, str(error))

    def _root_for(self, agent: str) -> Path:
        """Return the OCF root of the installed agent, or of its saved copy after an uninstall."""
        below = Path("resource.d", *agent.split(":"))
        is_gone = not (self._root / below).exists() and (self._copies / below).exists()
        return self._copies if is_gone else self._root

    def _environment(self, call: AgentCall, root: Path) -> tuple[dict[str, str], tuple[str, ...]]:
        """Return the environment of an action, and the secrets in it. Raises `HostError`."""
        try:
            TEMPORARY.mkdir(mode=0o1755, parents=True, exist_ok=True)
            tools = self._placed_tools()
        except OSError as error:
            raise HostError(f"{error.filename} cannot be written: {error.strerror}") from error
        provider, _, name = call.agent.partition(":")
        parameters, secrets = dict[str, str](), list[str]()
        for key, value in call.parameters.items():
            if isinstance(value, SecretSource):
                secrets.append(_read(key, value))
            parameters[f"OCF_RESKEY_{key}"] = (
                secrets[-1] if isinstance(value, SecretSource) else value
            )
        environment = {
            "PATH": f"{tools}:{DEFAULT_PATH}",
            "LANG": "C.UTF-8",
            "SHELL": "/bin/bash",  # the shell library calls crm_mon with it, in bash's syntax
            "OCF_ROOT": str(root),
            "OCF_RA_VERSION_MAJOR": "1",
            "OCF_RA_VERSION_MINOR": "1",
            "OCF_RESOURCE_PROVIDER": provider,
            "OCF_RESOURCE_TYPE": name,
            "OCF_RESOURCE_INSTANCE": plain_name(call.resource),
            "OCF_EXIT_REASON_PREFIX": "ocf-exit-reason:",
            "OCF_RESKEY_crm_feature_set": FEATURE_SET,
            "OCF_RESKEY_CRM_meta_name": call.action,
            "OCF_RESKEY_CRM_meta_timeout": str(round(call.timeout_s * 1000)),
            "HA_RSCTMP": str(TEMPORARY),
            "HA_SBIN_DIR": str(tools),
            "HA_cluster_type": "corosync",
            "HA_LOGFACILITY": "none",
            "HA_debug": "0",
            "PCMK_logfacility": "none",
            **call.more,
            **parameters,
        }
        return environment, tuple(secrets)

    def _program(self, agent: str, root: Path) -> Path:
        """Return the agent's file. Raises `HostError` if it is missing or writable by non-root."""
        try:
            provider, _, name = agent_name(agent).partition(":")
        except ValueError as error:  # it may come from a command that checks nothing
            raise HostError(str(error)) from None
        path = root / "resource.d" / provider / name
        try:
            found = path.stat()
        except OSError:
            raise HostError(f"agent {agent} is not installed{_hint(path)}") from None
        if not stat.S_ISREG(found.st_mode) or not os.access(path, os.X_OK):
            raise HostError(f"{path} is not a program")
        if found.st_uid != 0 or found.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise HostError(f"{path} must be owned by root, and writable only by root")
        return path

    # -- what monitors said ------------------------------------------------------------------------

    def heard(self, resource: str) -> Heard | None:
        return self._heard.get(resource)

    def note(self, resource: str, heard: Heard | None) -> None:
        before = self._heard.pop(resource, None)
        if heard is not None:
            self._heard[resource] = heard
        if before != heard:
            for waiter in self._waiting.pop(resource, set()):
                if not waiter.done():
                    waiter.set_result(None)

    async def changed(self, resource: str) -> None:
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        waiting = self._waiting.setdefault(resource, set())
        waiting.add(waiter)
        try:
            await waiter
        finally:
            waiting.discard(waiter)


def _hint(path: Path) -> str:
    """Return a hint for a missing OCF agent.

    The hint names the provider's most similar agent, or the package with the standard agents.
    """
    try:
        near = nearest(path.name, [each.name for each in path.parent.iterdir()])
    except OSError:
        return f": {path.parent} does not exist; install the package resource-agents"
    return near or f": {path} does not exist"


def _read(parameter: str, source: SecretSource) -> str:
    try:
        return source.read()
    except SecretUnavailable as error:
        raise HostError(f"parameter {parameter}: {error}") from None
