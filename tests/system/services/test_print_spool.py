"""`print-spool` with CUPS, as lp sees it."""

import os
import signal

import pytest

from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError, ResourceState
from tests.support.resources.places import permit
from tests.support.services.bed import HERE, Bed, lacks, needs, resource, sample, until

pytestmark = needs("cupsd", "lp", "/usr/lib/cups/filter/gziptoany")


def spool(bed: Bed, *names: str, allow: tuple[str, ...] = (), **more: object) -> BoundDriver:
    printers = [{"name": n, "device": f"file://{bed.directory}/{n}.out", **more} for n in names]
    spec = {"listen": [HERE, "fd77:2::11"], "stateDirectory": f"{bed.directory}/state"}
    return bed.driver(resource("spool", printers=printers, allow=allow, stopTimeout="8s", **spec))


def admin(bed: Bed, tool: str, *words: str) -> str:
    return bed.here.run(tool, "-h", f"{bed.directory}/run-daemons/one/cups.sock", *words)


def lp(bed: Bed, text: str) -> str:
    return bed.client("lp", "-h", HERE, "-d", "Laser", bed.file("job", text))


async def test_a_job_waits_through_the_death_of_cupsd_and_is_printed(bed: Bed) -> None:
    driver, printed = spool(bed, "Laser"), bed.directory / "Laser.out"
    assert await lacks(driver) == ""
    await driver.activate(permit(1))
    assert (await sample(driver, "print-spool")).reason == f"cupsd serves on {HERE}"
    admin(bed, "cupsdisable", "Laser")
    assert "Laser-1" in lp(bed, "invoice\n")
    await bed.host.runners.kill("one", 1)
    assert (await driver.observe()).state is ResourceState.FAILED
    await driver.activate(permit(2))
    assert (await sample(driver, "print-spool")).warning
    admin(bed, "cupsenable", "Laser")
    await until(lambda: printed.exists() and printed.read_text() == "invoice\n")
    assert "Laser-2" in lp(bed, "next\n")


async def test_printers_follow_the_spec_and_those_made_by_hand_stay(bed: Bed) -> None:
    await spool(bed, "Laser", "old", options={"copies-default": "2"}).activate(permit())
    admin(bed, "lpadmin", "-p", "manual", "-v", "file:///dev/null")
    model = "drv:///sample.drv/generic.ppd"
    driver = spool(bed, "Laser", location="-x Room #2 <b>", model=model)
    await driver.activate(permit())
    listed = admin(bed, "lpstat", "-l", "-p")
    assert ("printer manual" in listed, "printer old" in listed) == (True, False)
    assert "-x Room #2 <b>" in listed
    assert "copies=1" in admin(bed, "lpoptions", "-p", "Laser")
    admin(bed, "lpadmin", "-x", "Laser")
    assert (await sample(driver, "print-spool")).healthy is False
    await driver.activate(permit(2))
    assert (await sample(driver, "print-spool")).healthy
    await spool(bed, "Laser", device=f"socket://{HERE}").activate(permit(2))
    assert f"socket://{HERE}" in admin(bed, "lpstat", "-v")
    with pytest.raises(ResourceError, match="printer Laser is refused"):
        await spool(bed, "Laser", device="nothing://here").activate(permit(2))


async def test_clients_may_only_print_and_only_from_allowed_networks(bed: Bed) -> None:
    await spool(bed, "Laser").activate(permit(1))
    assert "Forbidden" in bed.client("setsid", "-w", "lpadmin", "-h", HERE, "-x", "Laser")
    await spool(bed, "Laser", allow=("10.99.0.0/16", "fd99::/64")).activate(permit(2))
    assert "request id" not in lp(bed, "invoice\n")


async def test_a_cupsd_that_hangs_fails_the_monitor_and_is_stopped(bed: Bed) -> None:
    driver = spool(bed, "Laser")
    await driver.activate(permit())
    os.kill(int((await driver.observe()).details["pid"]), signal.SIGSTOP)
    assert (await sample(driver, "print-spool", timeout="1s")).healthy is False
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE


async def test_no_job_is_cancelled_for_waiting_on_its_printer(bed: Bed) -> None:
    await spool(bed, "Laser").activate(permit())
    assert "job-cancel-after=10800" not in admin(bed, "lpoptions", "-p", "Laser")
    assert "\nMaxJobTime 0\n" in (bed.directory / "run-daemons/one/cupsd.conf").read_text()
