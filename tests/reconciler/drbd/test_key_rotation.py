"""A running side takes the secret that the other side would get after a reboot."""

from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.linux import drbd_side
from reconciler.adapters.linux.drbd import LinuxDrbd
from reconciler.drbd.state import State
from reconciler.ports.host import HostError
from tests.reconciler.drbd.backing_setup import plan
from tests.reconciler.drbd.world import BOTH, FOLLOWS, World


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> World:
    monkeypatch.setattr(drbd_side, "CONFIGURATION", tmp_path)
    monkeypatch.setattr(drbd_side, "_kernel_says", lambda: "version: 8.4.11 (api:1/proto:86-101)")
    made = World(tmp_path, monkeypatch)
    made.engine = LinuxDrbd(tmp_path, tmp_path / "key", "boot")
    made.side.note(plan=drbd_side._noted(plan(tmp_path)))
    made.side._write(made.side._wanted(plan(tmp_path), "/dev/a", "/dev/b", "0" * 40, (8, 4)))
    (tmp_path / "key").write_text('{"keys": ["new"]}')
    return made


@pytest.mark.parametrize(
    ("state", "command"),
    [
        (BOTH, "net-options"),
        (FOLLOWS, "net-options"),
        (replace(BOTH, connection="StandAlone"), "connect"),
    ],
)
async def test_the_secret_is_applied_once(
    world: World, tmp_path: Path, state: State, command: str
) -> None:
    for now in (state, BOTH):
        world.move(now)
        await world.engine.ensure(plan(tmp_path))
    assert world.kernel.told == [command]
    secret = drbd_side._secret(tmp_path / "key", plan(tmp_path))
    assert command == "connect" or f"--shared-secret={secret}" in world.kernel.arguments
    assert f'shared-secret "{secret}";' in (tmp_path / "clusterctl-data.res").read_text()


async def test_a_failure_is_retried_and_blocks_no_takeover(world: World, tmp_path: Path) -> None:
    world.kernel.failures = ["net-options"] * 2
    await world.engine.ensure(plan(tmp_path))
    world.move(BOTH)
    with pytest.raises(HostError, match="net-options failed"):
        await world.engine.ensure(plan(tmp_path))
    await world.engine.ensure(plan(tmp_path))
    assert world.kernel.told == ["net-options"] * 3


async def test_an_error_does_not_show_the_secret(world: World) -> None:
    with pytest.raises(HostError) as caught:
        await world.side._run("sh", "-c", 'echo "$0"; echo "$0"; false', "--shared-secret=c0ffee")
    assert "c0ffee" not in f"{caught.value} {caught.value.output}"


async def test_a_timeout_names_the_command_without_the_secret(world: World, monkeypatch) -> None:
    monkeypatch.setattr(drbd_side, "COMMAND_TIMEOUT_S", 0.01)
    with pytest.raises(HostError, match=r"exec sleep 600 .* timed out") as caught:
        await world.side._run("sh", "-c", "exec sleep 600", "--shared-secret=c0ffee")
    assert "c0ffee" not in str(caught.value)


async def test_a_closed_gate_replaces_the_secret_and_stops_dialing(
    world: World, tmp_path: Path
) -> None:
    shared, file = drbd_side._secret(tmp_path / "key", plan(tmp_path)), "clusterctl-data.res"
    world.move(replace(FOLLOWS, connection="Connecting"))
    world.engine.gate.is_closed = lambda: True
    await world.engine.renew_keys()
    assert world.kernel.told == ["net-options"]
    assert shared not in (tmp_path / file).read_text() + " ".join(world.kernel.arguments)

    world.move(replace(FOLLOWS, connection="StandAlone"))  # after a refused handshake
    await world.engine.ensure(plan(tmp_path))
    assert world.kernel.told == ["net-options"]

    world.engine.gate.is_closed = lambda: False
    await world.engine.ensure(plan(tmp_path))
    assert world.kernel.told == ["net-options", "connect"]
    assert shared in (tmp_path / file).read_text()
