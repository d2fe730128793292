"""Units of systemd over connections that break; the integration tests have a real systemd."""

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.adapters.linux import systemd_bus
from reconciler.adapters.linux.systemd_bus import SystemdBus
from reconciler.adapters.linux.units import LinuxUnits, SystemdPlaces
from reconciler.ports.host import HostError
from reconciler.ports.units import Obstacle, UnitObstacle

UNIT = "web.service"
STOPPED = {
    "ActiveExitTimestampMonotonic": 5_000_000,
    "ExecMainExitTimestampMonotonic": 5_000_100,
    "ExecMainCode": 1,
    "ExecMainStatus": 0,
    "Result": "success",
    "RemainAfterExit": False,
    "ControlGroup": "",
    "Requires": [],
    "BindsTo": [],
}


class Connection:
    """A connection to D-Bus, whose answers are empty. `lose` ends it."""

    made: list["Connection"]

    def __init__(self, **_: object) -> None:
        self.connected = False
        self.asked: list[str] = []
        self._lost = asyncio.Event()
        self.made.append(self)

    async def connect(self) -> None:
        self.connected = True

    def add_message_handler(self, handler: object) -> None:
        self.handler = handler

    async def call(self, message: Any) -> Any:
        self.asked.append(message.member)
        return SimpleNamespace(message_type=None, body=[])

    async def wait_for_disconnect(self) -> None:
        await self._lost.wait()

    def disconnect(self) -> None:
        self.lose()

    def lose(self) -> None:
        self.connected = False
        self._lost.set()


@pytest.fixture
def connections(monkeypatch: pytest.MonkeyPatch) -> list[Connection]:
    Connection.made = []
    monkeypatch.setattr(systemd_bus, "MessageBus", Connection)
    return Connection.made


async def test_a_loss_is_told_although_there_is_a_new_connection(
    connections: list[Connection],
) -> None:
    missed = asyncio.Event()
    bus = SystemdBus("unix:path=/nonexistent", lambda *_: None, missed.set)
    await bus.listen("rule")
    first, number = connections[0], bus.connection
    first.lose()
    await bus.call("Subscribe")  # before anybody was told of the loss
    async with asyncio.timeout(60):
        await missed.wait()
    assert bus.connection == number + 1
    assert connections[1].asked.count("AddMatch") == first.asked.count("AddMatch")
    bus.close()


class Systemd:
    """What systemd answers of one stopped unit. It forgets the end of one that nobody holds."""

    def __init__(self) -> None:
        self.connection = 1
        self.held_on: set[int] = set()

    async def call(self, member: str, *_: object, **__: object) -> list[Any]:
        if member == "RefUnit":
            self.held_on.add(self.connection)
        if member == "ListUnitsByNames":
            return [[(UNIT, "", "loaded", "inactive", "dead", "", "/path", 0, "", "/")]]
        return [""]

    async def get(self, path: str, interface: str) -> dict[str, Any]:
        return STOPPED if self.connection in self.held_on else {**STOPPED, "ExecMainCode": 0}

    async def listen(self, *rules: str) -> None:
        """Hear nothing."""

    def close(self) -> None:
        """Close nothing."""


class Missing(Systemd):
    """What systemd answers of a unit that has no file."""

    def __init__(self) -> None:
        super().__init__()
        self.asked: list[str] = []

    async def call(self, member: str, *_: object, **__: object) -> list[Any]:
        self.asked.append(member)
        return [""]

    async def get(self, path: str, interface: str) -> dict[str, Any]:
        return {"LoadState": "not-found"}


async def test_a_unit_is_held_again_on_each_connection(tmp_path: Path) -> None:
    units, systemd = LinuxUnits(tmp_path, SystemdPlaces(units=tmp_path)), Systemd()
    units._bus = systemd  # type: ignore[assignment]
    await units._hold(UNIT)
    assert (await units.look(UNIT)).by_hand
    systemd.connection = 2
    assert not (await units.look(UNIT)).by_hand  # it is not known any more
    await units._hold(UNIT)
    assert systemd.held_on == {1, 2}
    assert (await units.look(UNIT)).by_hand


async def test_a_claim_that_cannot_be_read_is_no_missing_claim(tmp_path: Path) -> None:
    """Otherwise, the group would be given away while its service runs."""
    units = LinuxUnits(tmp_path, SystemdPlaces(units=tmp_path))
    assert units.claims() == {}
    (tmp_path / "units").mkdir()
    (tmp_path / "units/web.json").write_text("{")
    with pytest.raises(HostError, match="the systemd unit of web is unknown"):
        units.claims()


async def test_without_systemd_nothing_is_asked(tmp_path: Path) -> None:
    nowhere = SystemdPlaces("unix:path=/nonexistent", tmp_path / "none")
    units = LinuxUnits(tmp_path, nowhere)
    await units.stop(UNIT, 1.0)
    found = await units.obstacle(UNIT)
    assert found is not None
    assert found.code == "no-systemd"


async def test_systemd_is_not_asked_for_all_of_its_units(tmp_path: Path) -> None:
    """It would answer nobody else meanwhile, and a stop that takes too long costs the server."""
    places, systemd = SystemdPlaces(units=tmp_path / "run/systemd/system"), Missing()
    places.units.mkdir(parents=True)
    installed = tmp_path / "usr/lib/systemd/system"
    installed.mkdir(parents=True)
    (installed / "nginx.service").touch()
    units = LinuxUnits(tmp_path / "clusterctl", places)
    units._bus = systemd  # type: ignore[assignment]
    found = await units.obstacle("ngnix.service")
    assert found == UnitObstacle(Obstacle.MISSING, "nginx.service")
    assert systemd.asked == ["RefUnit", "UnrefUnit"]


def test_an_umbrella_with_a_running_instance_is_not_absent(tmp_path: Path) -> None:
    units = LinuxUnits(tmp_path / "run", SystemdPlaces(units=tmp_path / "system", cgroups=tmp_path))
    (tmp_path / "units").mkdir()
    assert units.is_absent(UNIT)
    (tmp_path / "units/invocation:web@a.service").symlink_to("0123")
    assert not units.is_absent(UNIT)
