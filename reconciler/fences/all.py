"""A fence type that combines several devices, for example one for each power supply."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress
from typing import Annotated, Any, Literal, Self, TypeVar

from pydantic import ConfigDict, Field, ValidationInfo, field_validator

from reconciler.plugin import FenceType, installed, type_field
from reconciler.ports.clock import Clock
from reconciler.ports.power import (
    FenceDevice,
    FenceError,
    PowerOffReport,
    PowerState,
    SelfTest,
    Wanted,
    always,
)
from specs.declaration import live_field
from specs.guid import same_guid
from specs.scalars import Duration

_Result = TypeVar("_Result")
_LAST_WORDS_S = 1.0


class All(FenceType):
    """Combines several fence devices into one level. The server is off when all report off.

    This is for a server with two power supplies on two PDUs, which keeps running as long as one
    outlet has power.

    All devices get the command at the same time, and all are switched on again. The self-test fails
    if a device does not answer, or if the devices report different power states. A BMC needs no
    second device: it powers the server off however many power supplies there are.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Server
    metadata: {name: n1}
    spec:
      addresses: {private: 10.77.1.11}
      fencing:
        levels:
          - type: all
            devices:
              - {type: agent, program: fence_apc_snmp, options: {ip: 10.77.3.50, port: "7"}}
              - {type: agent, program: fence_apc_snmp, options: {ip: 10.77.3.51, port: "7"}}
    ```
    """

    model_config = ConfigDict(hide_input_in_errors=True)

    type: Literal["all"] = type_field("all", impact="none")
    devices: tuple[dict[str, Any], ...] = live_field(
        "The fence devices, each with its own `type` and fields. Devices that reset the server "
        "instead of cutting its power (poison-pill) are not allowed.",
        min_length=2,
        max_length=8,
        example=[
            {"type": "agent", "program": "fence_apc", "options": {"ip": ip, "port": "7"}}
            for ip in ("10.77.3.50", "10.77.3.51")
        ],
    )
    timeout: Annotated[Duration, Field(ge=0.5, le=300)] | None = live_field(
        "Timeout for a whole operation on all devices.",
        default=None,
        validate_default=True,
        example="60s",
        default_text="the longest timeout of its devices",
    )

    @field_validator("devices")
    @classmethod
    def _read_power(cls, devices: tuple[dict[str, Any], ...]) -> tuple[dict[str, Any], ...]:
        for one in _usable(devices):
            if not one.reads_power:
                kind = one.type
                raise ValueError(
                    f"'{kind}' cannot read the power state: put it in a separate fencing level"
                )
        return devices

    @field_validator("timeout")
    @classmethod
    def _longest(cls, timeout: float | None, info: ValidationInfo) -> float | None:
        if timeout is not None or "devices" not in info.data:
            return timeout
        found = (getattr(one, "timeout", None) for one in _usable(info.data["devices"]))
        return max((float(each or 0.0) for each in found), default=0.0) or None

    @property
    def tells_whose(self) -> bool:
        """Whether at least one of the devices can identify the server, which is sufficient."""
        return any(one.tells_whose for one in self._parts())

    @property
    def spares_the_server(self) -> bool:
        return any(one.spares_the_server for one in self._parts())

    @property
    def dies_with_the_server(self) -> bool:
        """Whether any of the devices loses power together with the server.

        One such device is enough to prevent a confirmation, because all devices must report off.
        """
        return any(one.dies_with_the_server for one in self._parts())

    def device(self, clock: Clock) -> "AllDevices":
        parts = tuple((self._label(one), one.device(clock)) for one in self._parts())
        return AllDevices(parts, self.timeout or 0.0)

    def outlets(self) -> frozenset[str]:
        return frozenset[str]().union(*(one.outlets() for one in self._parts()))

    def bound_to(self, guid: str) -> Self:
        bound = tuple(one.bound_to(guid).to_json() for one in self._parts())
        return self.model_copy(update={"devices": bound})

    def mistake(self, server: str) -> tuple[str, str] | None:
        found = (one.mistake(server) for one in self._parts())
        return next((("devices", wrong[1]) for wrong in found if wrong is not None), None)

    def _parts(self) -> tuple[FenceType, ...]:
        return tuple(_settings(device) for device in self.devices)

    @staticmethod
    def _label(one: FenceType) -> str:
        return ", ".join(sorted(one.outlets())) or one.tag()


def _settings(device: dict[str, Any]) -> FenceType:
    """Return the settings of one device. Raises `FenceError` for a type that is not installed."""
    try:
        return installed().fence_settings(device)
    except KeyError:
        raise FenceError(f"there is no fence type {device.get('type')!r}") from None


def _usable(devices: tuple[dict[str, Any], ...]) -> Iterator[FenceType]:
    """Yield the settings of the devices that this server can use.

    The loader has reported invalid devices already, except where an agent accepts a placeholder
    for a broken extension. The level then fails when it is used.
    """
    for device in devices:
        with suppress(FenceError, ValueError):
            yield _settings(device)


class AllDevices:
    """A fence device that combines several devices, all of which must report power off."""

    def __init__(self, parts: tuple[tuple[str, FenceDevice], ...], timeout_s: float) -> None:
        self._parts, self._timeout_s = parts, timeout_s

    async def power_off(
        self, valid_until: float, boots: tuple[str, ...] = (), wanted: Wanted = always
    ) -> PowerOffReport:
        """Power off all devices. The server is off when each one reports off after its command.

        The server counts as previously on only if every device reported on. A device that was
        already off may belong to another server.
        """
        started = time.monotonic()
        reports = await self._each(lambda device: device.power_off(valid_until, boots, wanted))
        states = {report.before for report in reports}
        before = PowerState.ON if states == {PowerState.ON} else PowerState.OFF
        if any(report.after is not PowerState.OFF for report in reports):
            raise FenceError("not every fence device reports power off after the power-off command")
        guid = _common([report.guid for report in reports])
        took = (time.monotonic() - started) * 1000
        return PowerOffReport(before, PowerState.OFF, guid, took)

    async def power_on(self) -> None:
        await self._each(lambda device: device.power_on())

    async def power_cycle(self) -> None:
        """Power-cycle the server with the first device that can do so alone, such as a BMC."""
        said = []
        for _, device in self._parts:
            try:
                return await device.power_cycle()
            except FenceError as error:
                said.append(str(error))
        raise FenceError("; ".join(said))

    async def status(self) -> PowerState:
        """Return the server's power state, which is off only if all devices report off."""
        states = set(await self._each(lambda device: device.status()))
        return PowerState.OFF if states == {PowerState.OFF} else PowerState.ON

    async def identify(self, seconds: int) -> None:
        """Light the locator LED of the first device that has one."""
        said = []
        for _, device in self._parts:
            try:
                return await device.identify(seconds)
            except FenceError as error:
                said.append(str(error))
        raise FenceError("; ".join(said))

    async def self_test(self) -> SelfTest:
        """Test all devices, and check whether they agree. Never raises."""
        started = time.monotonic()
        tests = await asyncio.gather(*(device.self_test() for _, device in self._parts))
        ok, details = all(test.ok for test in tests), [test.detail for test in tests]
        off = [
            label
            for (label, _), test in zip(self._parts, tests, strict=True)
            if test.power is PowerState.OFF
        ]
        if off and len(off) < len(tests):
            ok = False
            details.insert(
                0, f"{', '.join(off)} already reports power off; check that it supplies this server"
            )
        try:
            guid = _common([test.guid for test in tests])
        except FenceError as error:
            ok, guid = False, None
            details.insert(0, str(error))
        power = PowerState.OFF if len(off) == len(tests) else PowerState.ON
        took = (time.monotonic() - started) * 1000
        return SelfTest(ok, "; ".join(details), took, guid, power if ok else None)

    async def prepare(self) -> None:
        await asyncio.gather(*(device.prepare() for _, device in self._parts))

    async def _each(
        self, work: Callable[[FenceDevice], Coroutine[Any, Any, _Result]]
    ) -> list[_Result]:
        """Run `work` on all devices at the same time, and return the results.

        A device that fails does not delay the others. Raises `FenceError` with the errors of all
        devices that failed.
        """
        tasks = {asyncio.create_task(work(device)): label for label, device in self._parts}
        try:
            # Each device has its own timeout, which gives a better error than this one.
            await asyncio.wait(tasks, timeout=self._timeout_s + _LAST_WORDS_S)
        finally:
            for task in tasks:
                task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        results, said = [], []
        for task, label in tasks.items():
            if task.cancelled():
                said.append(f"{label} did not finish within {self._timeout_s:g} s")
            elif (error := task.exception()) is None:
                results.append(task.result())
            elif isinstance(error, FenceError):
                said.append(str(error))
            else:
                raise error
        if said:
            raise FenceError("; ".join(said))
        return results


def _common(guids: list[str | None]) -> str | None:
    """Return the server GUID that the devices report, or None if none reports a GUID.

    Raises `FenceError` if they report different GUIDs.
    """
    told = [guid for guid in guids if guid is not None]
    if any(not same_guid(guid, told[0]) for guid in told):
        raise FenceError(f"the devices belong to different servers: {', '.join(told)}")
    return told[0] if told else None
