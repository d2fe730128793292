"""Power control through an installed fence agent: `fence_…` programs of other cluster suites."""

import asyncio
import contextlib
import os
import re
import signal
import stat
import time
from collections.abc import Callable
from pathlib import Path
from secrets import token_hex
from typing import Annotated, Any, Literal, Self

from pydantic import ConfigDict, Field, model_validator

from reconciler.fences._secret import PasswordSource
from reconciler.plugin import FenceType, type_field
from reconciler.ports.clock import Clock
from reconciler.ports.power import FenceError, PowerOffReport, PowerState, SelfTest, Wanted, always
from reconciler.procfs import process_directories
from reconciler.runner.tree import below, signal_all
from specs.declaration import live_field
from specs.scalars import Duration

DIRECTORIES = (Path("/usr/sbin"), Path("/etc/clusterctl/fence-agents"))
"""Only programs in these directories are started."""

_KEY = re.compile(r"[a-z][a-z0-9_-]{0,63}")
_SECRET = re.compile(r"pass|secret|token|pwd")
_HOW = re.compile(
    r"(login|user(name)?|.*(timeout|wait|delay|prompt|version)|retry_on|(ssl|tls|snmp|ssh|power_).*"
    r"|secure|notls|method|lanplus|privlvl|cipher|auth|hexadecimal_kg|inet[46]_only|identity_file"
    r"|(verbose|debug|disable).*|quiet|separator)$"
)
"""Matches the options that say how to connect to a device, not which outlet it switches."""
_SAME = {"ipaddr": "ip", "plug": "port"}
_ON, _OFF = 0, 2  # exit status of the action `status`; any other means unknown
_LARGEST_OUTPUT = 64 * 1024
_POLL_S = 0.5
_RETRY_S = 3.0
_LAST_OUTPUT_S = 0.2
NO_POWER_SWITCH = frozenset(
    f"fence_{name}"
    for name in (
        *("brocade", "cisco_mds", "compute", "ifmib", "mpath", "sanbox2", "scsi"),
        *("ack_manual", "crosslink", "evacuate", "heuristics_ping", "kdump"),
    )
)
"""Fence agents that do not power the server off.

The agents in the first row only cut the server off from disks or networks (fabric fencing). Those
in the second row only ask, wait or check. Other fabric agents are recognised by an automatic *on*
action in their metadata.
"""
_ACTION = re.compile(r"<action\b[^>]*>")
_MARK = "CLUSTERCTL_FENCE_CALL"
_WITH_US = ("/usr/bin/setpriv", "--pdeathsig", "KILL", "--")
"""Command prefix that makes a fence program die when the cluster agent exits.

The agent's permission to fence ends when it exits.
"""
_KILL_ROUNDS = 20
_ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LANG": "C.UTF-8"}


class Agent(FenceType):
    """An installed fence agent, such as those of the Debian package fence-agents.

    This is for PDUs, hypervisors, clouds, and everything that has no type of its own.

    The program is started for each action. It gets its options on standard input, one KEY=VALUE per
    line, as its own manual lists them. It cannot identify the server whose power it controls, so an
    *off* status before the command proves nothing.

    The agent's *off* action must power the server off. Agents that only cut it off from disks or
    networks (fabric fencing: fence_scsi, fence_mpath, fence_brocade, ...) are refused, because the
    server runs on. A server with two power supplies is off only when both outlets are off. For such
    a server, use `port: "7,8"` on one PDU, or the type `all` for two PDUs. Some clouds need a
    longer `timeout`.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Server
    metadata: {name: n1}
    spec:
      addresses: {private: 10.77.1.11}
      fencing:
        levels:
          - type: agent
            program: fence_apc_snmp
            options: {ip: 10.77.3.50, port: "7"}
            secrets: {snmp_priv_passwd: {file: /etc/clusterctl/secrets/pdu}}
    ```
    """

    model_config = ConfigDict(hide_input_in_errors=True)

    type: Literal["agent"] = type_field("agent", impact="none")
    program: Annotated[str, Field(pattern=r"^fence_[a-z0-9_]+$")] = live_field(
        "Name of the program. It must be in /usr/sbin or /etc/clusterctl/fence-agents and owned "
        "by root, on every server that may fence.",
        example="fence_apc_snmp",
    )
    options: dict[str, str] = live_field(
        "Options of the program, by the names that its manual gives for standard input. Put "
        "passwords in `secrets`.",
        default_factory=dict,
        example={"ip": "10.77.3.50", "port": "7"},
    )
    secrets: dict[str, PasswordSource] = live_field(
        "Options with secret values, each with the source from which a server reads it.",
        default_factory=dict,
        example={"passwd": {"file": "/etc/clusterctl/secrets/pdu"}},
    )
    timeout: Annotated[Duration, Field(ge=0.5, le=300)] = live_field(
        "Timeout for a whole operation, after which the program and its children are killed.",
        default=60.0,
        example="60s",
    )

    @model_validator(mode="after")
    def _sound_options(self) -> Self:
        for key in (*self.options, *self.secrets):
            if not _KEY.fullmatch(key):
                raise ValueError(f"'{key[:60]}' is not the name of an option")
            if key == "action":
                raise ValueError(
                    "the option 'action' is not allowed, because the cluster sets it for each "
                    "operation"
                )
        for key, value in self.options.items():
            if _SECRET.search(key) and not key.endswith("_script"):
                raise ValueError(
                    f"'{key}' looks like a secret, and everybody can read specs: put it into a "
                    f"file of mode 0600 on each server and write secrets: {{{key}: {{file: PATH}}}}"
                )
            if "\n" in value or "\0" in value:
                raise ValueError(f"the value of '{key}' has a line break")
        if both := set(self.options) & set(self.secrets):
            raise ValueError(f"'{min(both)}' is in both options and secrets")
        return self

    @property
    def tells_whose(self) -> bool:
        return False

    @property
    def spares_the_server(self) -> bool:
        """Whether the fence agent's name shows that its *off* action leaves the server running.

        The agent's metadata is checked separately, when the device is used.
        """
        return self.program in NO_POWER_SWITCH

    @property
    def dies_with_the_server(self) -> bool:
        return any(outlet.startswith("BMC ") for outlet in self.outlets())

    def device(self, clock: Clock) -> "AgentDevice":
        return AgentDevice(self, clock)

    def outlets(self) -> frozenset[str]:
        """Return identifiers of the outlets that this device switches.

        They are built from the options that all fence agents have in common, and from any option
        that may distinguish two devices.
        """
        named = {key.replace("-", "_"): value.strip() for key, value in self.options.items()}
        named = {_SAME.get(key, key): value for key, value in named.items() if not _HOW.match(key)}
        address, ports = named.pop("ip", ""), named.pop("port", "")
        more = [f"{key}={value}" for key, value in sorted(named.items())]
        where = " ".join([address or self.program, *more])
        if ports:
            return frozenset(f"outlet {port.strip()} of {where}" for port in ports.split(","))
        if address and not more:
            return frozenset({f"BMC {address}"})  # it switches the server that it is built into
        return frozenset({where} if address or more else ())


class AgentDevice:
    """`ports.power.FenceDevice` that runs a program for each action."""

    def __init__(self, settings: Agent, clock: Clock) -> None:
        self._settings, self._clock = settings, clock
        self._commanded: frozenset[str] = frozenset()
        self._switches_power: tuple[int, int] | None = None

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Power the server off with the fence agent (`FenceDevice.power_off`).

        All processes of the program are killed before the permission to fence expires, so it cannot
        send a late command.
        """
        started, end = time.monotonic(), self._end()

        def may_start() -> float:
            left = valid_until - self._clock.now()
            if left <= 0:
                raise FenceError("the permission to fence expired before the command could be sent")
            wanted()
            self._commanded = frozenset(boots)
            return min(end, time.monotonic() + left)

        await self._check_kind(end)
        before = await self._first_status(end)
        if before is PowerState.ON:
            await self._switch(PowerState.OFF, end, may_start)
        elif await self._status(end) is not PowerState.OFF:
            raise FenceError(f"{self._name()} reported power off and then on, so it is unreliable")
        elif boots and self._commanded.issuperset(boots):
            before = PowerState.ON  # off by an earlier command that took effect late
        took = (time.monotonic() - started) * 1000
        return PowerOffReport(before, PowerState.OFF, None, took)

    async def power_on(self) -> None:
        end = self._end()
        await self._check_kind(end)
        if await self._first_status(end) is PowerState.OFF:
            await self._switch(PowerState.ON, end, lambda: end)

    async def power_cycle(self) -> None:
        """Raise `FenceError`, because a server cannot power-cycle itself with a fence agent.

        The fence agent would die with the server after *off*, and never send *on*.
        """
        raise FenceError(
            f"{self._name()} would stop when this server powers off, so it could not power the "
            "server on again"
        )

    async def status(self) -> PowerState:
        return await self._status(self._end())

    async def identify(self, seconds: int) -> None:
        """Raise `FenceError`, because fence agents cannot light a locator LED."""
        raise FenceError(f"{self._name()} has no locator LED (asked for {seconds} s)")

    async def self_test(self) -> SelfTest:
        """Test the fence agent, and return the result. Never raises.

        The test checks that the agent can cut power, runs its `monitor` action, and reads the power
        state.
        """
        started, end = time.monotonic(), self._end()
        warnings = [w for s in self._settings.secrets.values() if (w := s.warning())]
        try:
            await self._check_kind(end)
            await self._act("monitor", end)
            status, said = await self._call("status", end)
            power = self._power(status, said)
        except FenceError as error:
            took = (time.monotonic() - started) * 1000
            return SelfTest(False, "; ".join([str(error), *warnings]), took)
        parts = [f"{self._name()} answers, power is {power}", *warnings]
        if power is PowerState.OFF and said:
            # Some agents use the same exit status if they do not understand their options.
            parts[0] += f", or its options are wrong{said}"
        took = (time.monotonic() - started) * 1000
        return SelfTest(True, "; ".join(parts), took, None, power)

    async def prepare(self) -> None:
        """Check in advance whether the agent can power off a server."""
        with contextlib.suppress(FenceError):  # the real call reports it
            await self._check_kind(self._end())

    # -- parts ----------------------------------------------------------------------------------

    def _name(self) -> str:
        return self._settings.program

    def _end(self) -> float:
        return time.monotonic() + self._settings.timeout

    async def _check_kind(self, end: float) -> None:
        """Raise `FenceError` for an agent whose *off* leaves the server running.

        Its metadata are read once, and again when the program has changed.
        """
        found = _program(self._settings.program).stat()
        version = found.st_ino, found.st_mtime_ns
        if self._switches_power == version:
            return
        if self._settings.program in NO_POWER_SWITCH or _is_fabric(await self._metadata(end)):
            raise FenceError(
                f"{self._name()} does not control power: at most it disconnects a server, "
                "which then keeps running. Use the agent of its BMC, PDU, hypervisor or cloud"
            )
        self._switches_power = version

    async def _metadata(self, end: float) -> str:
        """Return the fence agent's metadata, or "" if it provides none."""
        status, output, _ = await self._run("action=metadata\n", "metadata", end)
        return output if status == 0 else ""

    async def _first_status(self, end: float) -> PowerState:
        """Return the power state. If the first answer is an error, ask once more.

        Many PDUs allow one login at a time, and an operator may be using it.
        """
        try:
            return await self._status(end)
        except FenceError:
            if time.monotonic() + _POLL_S >= end:
                raise
            await asyncio.sleep(_POLL_S)
            return await self._status(end)

    async def _status(self, end: float) -> PowerState:
        return self._power(*await self._call("status", end))

    def _power(self, status: int, said: str) -> PowerState:
        if status not in (_ON, _OFF):
            raise FenceError(f"{self._name()} status exited with code {status}{said}")
        return PowerState.ON if status == _ON else PowerState.OFF

    async def _act(self, action: str, end: float) -> None:
        status, said = await self._call(action, end)
        if status:
            raise FenceError(f"{self._name()} {action} ended with {status}{said}")

    async def _switch(self, wanted: PowerState, end: float, may_start: Callable[[], float]) -> None:
        """Send the command, and poll until the requested power state is reached.

        The exit status does not matter, because many programs give up before the device is done. A
        program that failed is started again. `may_start` is called right before each start; it
        raises to cancel the start, or returns the program's deadline.
        """
        trouble: FenceError | None = None
        while True:
            try:
                until = may_start()
            except FenceError as error:
                # A program that failed may have sent its command, which can still take effect.
                if trouble and await self._await(wanted, end, end) is None:
                    return
                raise (FenceError(f"{trouble}; {error}") if trouble else error) from None
            try:
                await self._act(wanted, until)
                trouble = None
            except FenceError as error:
                trouble = error
            again_at = time.monotonic() + _RETRY_S if trouble else end
            seen = await self._await(wanted, min(again_at, end), end)
            if seen is None:
                return
            trouble = trouble or seen
            if time.monotonic() + _POLL_S >= end:
                raise trouble

    async def _await(self, wanted: PowerState, until: float, end: float) -> FenceError | None:
        """Poll until the power state is `wanted`, and then return None.

        If that state is not reached by the time `until`, return an error that explains why.
        """
        seen: FenceError | None = None
        while True:
            try:
                if (state := await self._status(end)) is wanted:
                    return None
                seen = FenceError(f"{self._name()} still reports power {state}, not {wanted}")
            except FenceError as error:
                # The previous error is more informative than one caused by the timeout.
                seen = seen if seen and time.monotonic() >= end else error
            if time.monotonic() + _POLL_S >= until:
                return seen
            await asyncio.sleep(_POLL_S)

    async def _call(self, action: str, end: float) -> tuple[int, str]:
        """Run a fence agent action; return its exit status and last output line, without secrets.

        Raises `FenceError` if the action has not finished by the deadline `end`.
        """
        secrets = {key: source.read() for key, source in self._settings.secrets.items()}
        options = {**self._settings.options, **secrets, "action": action}
        text = "".join(_line(key, value) for key, value in options.items())
        status, _, said = await self._run(text, action, end)
        for secret in secrets.values():
            said = said.replace(secret, "***")
        return status, f": {said}" if said else ""

    async def _run(self, text: str, action: str, end: float) -> tuple[int, str, str]:
        """Run the fence agent; return its exit status, its output and its last error line.

        `text` is its standard input. Raises `FenceError` if the agent has not finished by the
        deadline `end`.
        """
        path, mark = _program(self._settings.program), token_hex(16)
        try:
            process = await asyncio.create_subprocess_exec(
                *_WITH_US,
                str(path),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                env={**_ENVIRONMENT, _MARK: mark},
                cwd="/",
                start_new_session=True,
            )
        except OSError as error:
            raise FenceError(f"{path} cannot be started: {error.strerror}") from None
        try:
            if (left_s := end - time.monotonic()) <= 0:
                raise TimeoutError  # an expired `asyncio.timeout` would still send the command
            async with asyncio.timeout(left_s):
                output, errors = await _converse(process, text)
        except TimeoutError:
            raise FenceError(f"{self._name()} {action} took too long and was killed") from None
        finally:
            _kill_tree(process, mark)
            await process.wait()
        lines = errors.strip().splitlines()
        return process.returncode or 0, output, lines[-1][:300] if lines else ""


def _line(key: str, value: str) -> str:
    """Format one option as a line for the fence agent's standard input.

    Fence agents remove trailing blanks and one pair of quotes around a value. A value with such
    blanks or quotes is therefore put in extra quotes. Raises `FenceError` if the value contains a
    line break.
    """
    if "\n" in value or "\r" in value:
        raise FenceError(f"the value of the option {key!r} has a line break")
    quoted = len(value) > 1 and value[0] == value[-1] == '"'
    return f'{key}="{value}"\n' if quoted or value != value.rstrip() else f"{key}={value}\n"


def _is_fabric(metadata: str) -> bool:
    """Return whether the metadata describes a fabric fence agent, which does not cut power.

    Such an agent is recognised by an automatic *on* action at each server start, which restores the
    access that *off* revoked.
    """
    return any(
        'name="on"' in action and 'automatic="1"' in action for action in _ACTION.findall(metadata)
    )


async def _converse(process: asyncio.subprocess.Process, text: str) -> tuple[str, str]:
    """Send `text` to the process, and return its standard output and error after it exits."""
    outputs = [bytearray(), bytearray()]
    streams = (process.stdout, process.stderr)
    readers = [
        asyncio.create_task(_read(stream, output))
        for stream, output in zip(streams, outputs, strict=True)
        if stream is not None
    ]
    try:
        if process.stdin is not None:
            with contextlib.suppress(ConnectionError):
                process.stdin.write(text.encode())
                await process.stdin.drain()
            process.stdin.close()
        await process.wait()
        # A process that it left behind may keep them open.
        await asyncio.wait(readers, timeout=_LAST_OUTPUT_S)
    finally:
        for reader in readers:
            reader.cancel()
    output, errors = (bytes(one).decode(errors="replace") for one in outputs)
    return output, errors


async def _read(stream: asyncio.StreamReader, output: bytearray) -> None:
    """Read a stream, keeping only its tail in case the program's output is unbounded."""
    while data := await stream.read(_LARGEST_OUTPUT):
        output += data
        del output[:-_LARGEST_OUTPUT]


def _kill_tree(process: asyncio.subprocess.Process, mark: str) -> None:
    """Kill the process and all its descendants, including those in other sessions."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, signal.SIGSTOP)  # so that it starts nothing more
        signal_all(below(process.pid) | {process.pid}, signal.SIGKILL)
    for _ in range(_KILL_ROUNDS):
        left = _marked(f"{_MARK}={mark}".encode())
        if not left:
            return
        signal_all(left, signal.SIGKILL)


def _marked(mark: bytes) -> set[int]:
    found = set()
    for entry in process_directories():
        with contextlib.suppress(OSError):  # the process ended meanwhile
            if mark in (entry / "environ").read_bytes().split(b"\0"):
                found.add(int(entry.name))
    return found


def _program(name: str) -> Path:
    """Return the path of the installed fence agent `name`.

    Raises `FenceError` if it is missing, or if users other than root may change it.
    """
    for directory in DIRECTORIES:
        path = directory / name
        try:
            found: Any = path.stat()
        except OSError:
            continue
        if found.st_uid != 0 or found.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
            raise FenceError(f"{path} must belong to root, and only root may write it")
        return path
    places = " or ".join(str(directory) for directory in DIRECTORIES)
    raise FenceError(f"there is no {name} in {places}")
