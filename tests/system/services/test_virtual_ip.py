"""`virtual-ip` with BIRD and FRR, as a router sees it."""

import asyncio
import signal

import pytest

from reconciler.binding import BoundDriver
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.pulse.freezer import freeze, thaw
from tests.support.resources.places import permit
from tests.support.services.bed import Bed, lacks, needs, sample, told, until
from tests.support.services.daemons import (
    ADDRESS,
    SIX,
    bird,
    frr,
    routed_address,
)

pytestmark = needs("bird", "/usr/lib/frr/zebra")


def is_routed(bed: Bed, address: str = ADDRESS) -> bool:
    return "via" in bed.client("ip", "route", "get", address)


async def ready(driver: BoundDriver) -> BoundDriver:
    async def lacks_nothing() -> bool:
        return not await lacks(driver)

    await until(lacks_nothing, 0.3)
    return driver


@pytest.mark.parametrize(
    ("daemon", "protocol", "address"),
    [
        *((d, p, ADDRESS) for d in ("bird", "frr") for p in ("bgp", "ospf", "rip")),
        ("bird", "stub", ADDRESS),
        ("bird", "bgp", SIX),
    ],
)
async def test_the_router_has_the_route_while_it_runs(
    bed: Bed, daemon: str, protocol: str, address: str
) -> None:
    bird(bed, protocol, router=True)
    process = bird(bed, protocol) if daemon == "bird" else await frr(bed, protocol)
    driver = await ready(bed.driver(routed_address(bed, daemon, address=address)))
    await driver.activate(permit(1))
    await until(lambda: is_routed(bed, address))
    healthy = await sample(driver, "virtual-ip")
    assert healthy.healthy
    await driver.deactivate(1)
    assert told(driver, "route_not_withdrawn") == []
    await until(lambda: not is_routed(bed, address))

    await driver.activate(permit(2))
    woken = asyncio.ensure_future(bed.host.routing.ended(driver.spec._daemon))
    assert (await sample(driver, "virtual-ip")).healthy
    assert not woken.done()
    process.kill()
    await asyncio.wait_for(woken, 20)
    assert (await sample(driver, "virtual-ip")).healthy is False
    await driver.deactivate(2)
    assert (await driver.observe()).state is ResourceState.INACTIVE


@pytest.mark.parametrize(
    ("daemon", "address"), [("bird", ADDRESS), ("bird", SIX), ("frr", ADDRESS)]
)
async def test_a_freeze_withdraws_the_route_and_a_thaw_brings_it_back(
    bed: Bed, daemon: str, address: str
) -> None:
    bird(bed, "bgp", router=True)
    if daemon == "bird":
        bird(bed, "bgp")
    else:
        await frr(bed, "bgp")
    driver = await ready(bed.driver(routed_address(bed, daemon, address=address)))
    await driver.activate(permit(4))
    await until(lambda: is_routed(bed, address))
    before = await driver.observe()
    entry = {"kind": "address", "address": driver.spec._route, "interface": "lo"}
    assert freeze(entry) == ""
    await until(lambda: not is_routed(bed, address))
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert thaw(entry) == ""
    await until(lambda: is_routed(bed, address))
    assert await driver.observe() == before
    assert (await sample(driver, "virtual-ip")).healthy
    await driver.deactivate(4)
    await until(lambda: not is_routed(bed, address))


async def test_a_start_that_nobody_would_reach_says_why_and_leaves_nothing(bed: Bed) -> None:
    driver = bed.driver(routed_address(bed, routeTimeout="300ms"))
    with pytest.raises(ResourceError, match="is not running"):
        await driver.activate(permit())
    bird(bed, "bgp", export="none")
    await until((bed.directory / "bird").exists)
    assert await lacks(driver) == "bird has no session with a router"
    bird(bed, "bgp", router=True)
    with pytest.raises(ResourceError, match="export the addresses of lo"):
        await (await ready(driver)).activate(permit())
    assert ADDRESS not in bed.here.run("ip", "address")

    bed.here.run("ip", "address", "add", ADDRESS, "dev", "lo")
    with pytest.raises(ResourceError, match="outside the cluster"):
        await driver.activate(permit())
    await driver.deactivate(1)
    assert ADDRESS in bed.here.run("ip", "address")


async def test_a_daemon_that_hangs_fails_the_monitor_but_not_the_stop(bed: Bed) -> None:
    process, driver = bird(bed, "rip"), bed.driver(routed_address(bed))
    await (await ready(driver)).activate(permit())
    process.send_signal(signal.SIGSTOP)
    assert (await sample(driver, "virtual-ip", timeout="200ms")).healthy is False
    await driver.deactivate(1)
    assert "does not answer" in told(driver, "route_not_withdrawn")[0]["reason"]


async def test_the_monitor_asks_the_neighbour(bed: Bed) -> None:
    router, driver = bird(bed, "rip", router=True), bed.driver(routed_address(bed))
    bird(bed, "rip")
    await (await ready(driver)).activate(permit())
    await until(lambda: is_routed(bed))
    ask = [
        "sh",
        "-c",
        f'nsenter -t {bed.there.process.pid} -n ip route | grep "^$CLUSTER_ADDRESS "',
    ]
    found = await sample(driver, "virtual-ip", askNeighbour=ask)
    assert (found.healthy, found.warning) == (True, False)
    router.terminate()
    await until(lambda: not is_routed(bed))
    assert (await sample(driver, "virtual-ip", askNeighbour=ask)).healthy is False
    assert (await sample(driver, "virtual-ip", askNeighbour=["sh", "-c", "exit 255"])).warning


@pytest.mark.parametrize(
    ("said", "reason"),
    [
        (b"0001 BIRD 1.6.8 ready.\n", "1.6.8 is too old"),
        (b"0001 BIRD 2.0.12 ready.\n8007 Access denied\n", "BIRD refuses: Access denied"),
        (b"0001 BIRD 2.0.12 ready.\n9001 syntax error\n", "BIRD refuses: syntax error"),
        (b"0001 BIRD 2.0.12 ready.\n2002-Name", "closed the connection without answering"),
    ],
)
async def test_a_daemon_that_is_too_old_refuses_or_dies(bed: Bed, said: bytes, reason: str) -> None:
    async def play(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(said)
        await reader.readline()
        writer.close()

    async with await asyncio.start_unix_server(play, bed.directory / "bird"):
        with pytest.raises(ResourceError, match=reason):
            await bed.driver(routed_address(bed)).activate(permit())
