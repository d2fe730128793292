"""Which commands the watchdog's device gets. A socket stands in for the device."""

import os
import signal
import socket
import struct
import time
from collections.abc import Callable, Iterator

import pytest

from reconciler.pulse.watchdog import Watchdog
from tests.reconciler.pulse.watchdog_setup import Kernel, null


@pytest.fixture
def pair() -> Iterator[tuple[socket.socket, int]]:
    device, ours = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
    device.setblocking(False)
    yield device, ours.detach()
    device.close()


def told(device: socket.socket) -> list[str]:
    try:
        return device.recv(4096).decode().splitlines()
    except BlockingIOError:
        return []


def test_taking_it_arms_and_does_not_feed(pair: tuple[socket.socket, int]) -> None:
    device, descriptor = pair
    watchdog = Watchdog()
    watchdog.take(descriptor, 2.0)
    assert watchdog.timeout == 2
    assert told(device) == ["timeout 2"]


def test_it_is_fed_several_times_within_its_time_and_not_more(
    pair: tuple[socket.socket, int],
) -> None:
    device, descriptor = pair
    watchdog = Watchdog()
    watchdog.take(descriptor, 2.0)
    told(device)
    for tick in range(41):
        watchdog.feed(100.0 + tick * 0.05)
    assert 4 <= len(told(device)) <= 6


def test_only_disarming_stops_it(pair: tuple[socket.socket, int]) -> None:
    device, descriptor = pair
    watchdog = Watchdog()
    watchdog.take(descriptor, 2.0)
    assert watchdog.disarm() == ""
    assert told(device) == ["timeout 2", "stop"]
    assert watchdog.timeout == 0
    watchdog.feed(100.0)  # there is no device any more


def test_a_device_that_went_away_is_told_and_never_ends_the_pulse(
    pair: tuple[socket.socket, int],
) -> None:
    device, descriptor = pair
    watchdog = Watchdog()
    watchdog.take(descriptor, 2.0)
    device.close()
    watchdog.feed(100.0)
    assert watchdog.error
    assert watchdog.summary(100.0)["timeout"] == 2


def test_what_is_no_watchdog_is_refused(tmp_path: object) -> None:
    read, write = os.pipe()
    watchdog = Watchdog()
    with pytest.raises(ValueError, match="neither"):
        watchdog.take(write, 2.0)
    os.close(read)
    assert watchdog.timeout == 0


def test_it_is_not_fed_while_ordinary_processes_do_not_run(
    pair: tuple[socket.socket, int],
) -> None:
    device, descriptor = pair
    watchdog = Watchdog()
    now = time.monotonic()
    watchdog.take(descriptor, 2.0, now, 30.0)
    watchdog.feed(now)
    assert told(device) == ["timeout 2", "feed"]
    os.kill(watchdog._canary._pid, signal.SIGSTOP)
    watchdog.feed(now + 29.0)
    watchdog.feed(now + 31.0 + 30.0)  # an answer from before the stop is older than that
    assert told(device) == ["feed"]
    assert watchdog.disarm() == ""


@pytest.fixture
def driver(monkeypatch: pytest.MonkeyPatch) -> Callable[[Kernel], Watchdog]:
    def install(kernel: Kernel) -> Watchdog:
        monkeypatch.setattr("fcntl.ioctl", kernel.ioctl)
        monkeypatch.setattr("reconciler.pulse.watchdog.os.write", kernel.write)
        return Watchdog()

    return install


Driver = Callable[[Kernel], Watchdog]


@pytest.mark.parametrize(
    ("has", "asked"),
    [
        (60, [("get", 0), ("set", 10)]),
        (10, [("get", 0)]),  # a new pulse inherits the deadline, and setting it would feed
    ],
)
def test_a_kernel_device_is_told_by_ioctls(
    driver: Driver, has: int, asked: list[tuple[str, int]]
) -> None:
    kernel = Kernel(has)
    watchdog = driver(kernel)
    watchdog.take(null(), 10.0)
    assert kernel.asked == asked
    assert watchdog.timeout == 10
    watchdog.feed(100.0)
    assert kernel.asked[-1] == ("write", 0)
    assert watchdog.disarm() == ""
    assert kernel.asked[-2:] == [("options", 1), ("write", ord("V"))]


@pytest.mark.parametrize(
    ("kernel", "in_force"),
    [
        (Kernel(30, least=4), 4),
        (Kernel(30, least=None), 30),
        (Kernel(30, least=3, identity=b"iTCO_wdt"), 6),  # the device may count down twice
    ],
    ids=["shortest", "own", "twice"],
)
def test_a_refused_time_out_leaves_it_fed_and_reported_with_what_it_has(
    driver: Driver, kernel: Kernel, in_force: int
) -> None:
    """Opening the device armed it. If nobody fed it, it would reset the server again and again."""
    watchdog = driver(kernel)
    assert watchdog.take(null(), 1.0)
    assert watchdog.timeout == in_force
    for tick in range(61):
        watchdog.feed(100.0 + tick * kernel.timeout / 20)
    assert kernel.count("write") > 12
    assert kernel.count("options") == 0


def test_one_that_may_count_twice_is_set_to_half(driver: Driver) -> None:
    kernel = Kernel(30, least=3, identity=b"iTCO_wdt")
    watchdog = driver(kernel)
    watchdog.take(null(), 8.0)
    assert (kernel.timeout, watchdog.timeout) == (4, 8)


def test_one_that_tells_no_time_out_is_disarmed(driver: Driver) -> None:
    kernel = Kernel(0, least=None)
    watchdog = driver(kernel)
    with pytest.raises(OSError, match="it tells none"):
        watchdog.take(null(), 1.0)
    assert kernel.asked[-2:] == [("options", 1), ("write", ord("V"))]
    assert not watchdog.is_held


def test_one_that_can_not_be_disarmed_either_is_fed_and_promises_nothing(driver: Driver) -> None:
    kernel = Kernel(0, least=None, stubborn=True)
    watchdog = driver(kernel)
    assert watchdog.take(null(), 1.0)
    assert watchdog.is_held
    assert watchdog.timeout == 0
    watchdog.feed(100.0)
    assert kernel.asked[-1] == ("write", 0)


def test_a_device_that_knows_no_such_time_out_is_not_fed_by_asking_again(driver: Driver) -> None:
    kernel = Kernel(60, least=2)
    watchdog = driver(kernel)
    for _ in range(3):
        assert watchdog.take(null(), 1.0)
    assert [what for what, _ in kernel.asked] == ["get", "set", "set"], "setting it feeds it"
    assert watchdog.timeout == 2


def test_a_longer_time_out_does_not_feed_what_is_to_bite(driver: Driver) -> None:
    kernel = Kernel(60)
    watchdog = driver(kernel)
    watchdog.take(null(), 5.0)
    assert not watchdog.take(null(), 9.0, may_feed=False)
    assert watchdog.timeout == 5
    assert kernel.count("set") == 1
    assert watchdog.take(null(), 9.0)
    assert watchdog.timeout == 9


def test_a_driver_that_rounds_up_gets_no_longer_time_out_than_others_know(driver: Driver) -> None:
    class Coarse(Kernel):
        def ioctl(self, descriptor: int, request: int, value: bytes) -> bytes:
            if request == 0xC0045706:
                value = struct.pack("i", -(-struct.unpack("i", value)[0] // 4) * 4)
            return super().ioctl(descriptor, request, value)

    kernel = Coarse(8)
    watchdog = driver(kernel)
    watchdog.take(null(), 8.0)
    watchdog.take(null(), 9.0)
    assert watchdog.timeout == 8
