"""What a server measures of itself, tested on this very machine."""

import errno
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.adapters.linux.gauges import LinuxGauges
from reconciler.adapters.linux.network import LOOPBACK, LinuxNetwork
from reconciler.adapters.linux.watchdog import least_time_out, turns_of
from reconciler.ports.host import HostError


@pytest.fixture
def gauges(tmp_path: Path) -> Iterator[LinuxGauges]:
    network = LinuxNetwork(tmp_path)
    yield LinuxGauges(tmp_path, tmp_path / "boot-id", tmp_path / "pki", network, lambda: True)
    network.close()


async def test_an_own_address_is_found_on_its_interface(gauges: LinuxGauges) -> None:
    assert await gauges.interface_for("127.0.0.1") == LOOPBACK


async def test_an_address_that_is_not_here_is_on_none(gauges: LinuxGauges) -> None:
    assert await gauges.interface_for("127.0.0.77") is None, "its subnet alone does not count"
    assert await gauges.interface_for("192.0.2.77") is None


async def test_a_durable_write_takes_time_and_leaves_nothing(
    gauges: LinuxGauges, tmp_path: Path
) -> None:
    assert await gauges.fsync_ms() > 0
    assert not (tmp_path / ".fsync-probe").exists()


@pytest.mark.parametrize(
    ("identity", "least", "seconds"),
    [("wdat_wdt", "5", 5.0), ("iTCO_wdt", "0", 6.0), ("iTCO_wdt", "4", 8.0), ("softdog", "x", 0.0)],
)
def test_what_a_driver_tells_of_its_watchdog(
    tmp_path: Path, identity: str, least: str, seconds: float
) -> None:
    (tmp_path / "watchdog0").mkdir()
    (tmp_path / "watchdog0/identity").write_text(f"{identity}\n")
    (tmp_path / "watchdog0/min_timeout").write_text(f"{least}\n")
    assert turns_of("/dev/watchdog", tmp_path) == (2 if identity == "iTCO_wdt" else 1)
    assert least_time_out("/dev/watchdog", tmp_path) == seconds
    assert least_time_out("/dev/watchdog0", tmp_path) == seconds
    assert least_time_out("/dev/watchdog1", tmp_path) == 0.0


async def test_who_waits_for_a_closed_network_opens_no_socket(tmp_path: Path) -> None:
    network = LinuxNetwork(tmp_path)
    network.close()
    with pytest.raises(HostError, match="closed"):
        await network.changed()
    assert network._notices is None


def test_certificates_that_cannot_be_listed_do_not_end_the_agent(
    gauges: LinuxGauges, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fails(*_: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(Path, "glob", fails)
    assert gauges.certificates() == {}
