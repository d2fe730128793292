"""How a real kernel ends a machine: by its watchdog, and by its own reset while a disk hangs."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.guests.guest import Guest, GuestError, why_not
from tests.support.guests.marks import guest_test
from tests.system.guests.machine_setup import python

pytestmark = guest_test

# Feeds the watchdog as the pulse does, for `for_s`; then the machine goes on without.
FEED = """
import sys, time
from pathlib import Path
from reconciler.adapters.linux.watchdog import WatchdogKeeper, least_time_out
from reconciler.pulse.watchdog import Watchdog
asked, for_s = map(float, sys.argv[1:])
print("least", least_time_out("/dev/watchdog"))
watchdog = Watchdog()
watchdog.take(WatchdogKeeper().descriptor(Path("/dev/watchdog")), asked)
print("in force", watchdog.timeout, flush=True)
end = time.monotonic() + for_s
while time.monotonic() < end:
    watchdog.feed(time.monotonic())
    time.sleep(0.05)
"""
RESET = """
import asyncio
from pathlib import Path
from reconciler.adapters.linux.machine import LinuxMachine
asyncio.run(LinuxMachine(Path("/run/boot-id"), allow_reset=True).reset("test"))
"""
# It leaves every command unanswered.
HANGING_DISK = """
modprobe sd_mod
modprobe scsi_debug
while ! test -b /dev/sda; do sleep 0.1; done
blockdev --getsz /dev/sda
cd /sys/bus/pseudo/drivers/scsi_debug
echo 4 >opts
echo 1 >every_nth
"""


@pytest.fixture
def guest() -> Iterator[Guest]:
    """One with the watchdog of Intel's chip sets, which resets it."""
    if reason := why_not():
        pytest.skip(reason)
    with tempfile.TemporaryDirectory(prefix="guests-") as name:
        more = ["-global", "ICH9-LPC.noreboot=false"]
        with Guest(Path(name), 1, more=more) as made:
            yield made.wait()


def ended(guest: Guest, within_s: float) -> None:
    with pytest.raises(GuestError, match="ended"):
        guest.run("sleep", str(within_s), timeout_s=within_s + 5)


def test_a_watchdog_that_refuses_its_time_out_is_fed_and_still_bites(guest: Guest) -> None:
    guest.shell("modprobe -a lpc_ich i2c_i801 iTCO_wdt; test -c /dev/watchdog")
    said = python(guest, FEED, "1", "20")
    assert "least 6.0" in said
    assert "in force 6" in said
    ended(guest, 60)


def test_a_reset_waits_for_no_disk(guest: Guest) -> None:
    """reboot(2) alone would wait for minutes: it flushes a disk that answers nothing."""
    guest.shell(HANGING_DISK)
    with pytest.raises(GuestError, match="ended"):
        python(guest, RESET)
    assert "Resetting" in guest.console()
