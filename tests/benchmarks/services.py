"""How fast a route, a name and a changed file arrive: `python -m tests.benchmarks.services`.

Real drivers with BIRD, BIND and a store of three members, without an agent. Needs root.
"""

import asyncio
import socket
import statistics
import tempfile
import time
from pathlib import Path

from tests.support.config_sync.servers import Servers
from tests.support.lab.etcd_cluster import EtcdCluster
from tests.support.resources.places import permit
from tests.support.services.bed import Bed, made_bed, until
from tests.support.services.daemons import ADDRESS, bind, bird, dns_name, routed_address

RUNS, FILES, IDLE_S = 20, 200, 65.0


def show(what: str, seconds: list[float]) -> None:
    median, worst = statistics.median(seconds) * 1000, max(seconds) * 1000
    print(f"{what}: median {median:.0f} ms, worst {worst:.0f} ms of {len(seconds)}")


async def route(bed: Bed) -> None:
    bird(bed, "bgp", router=True)
    bird(bed, "bgp")
    await until((bed.directory / "bird").exists)
    driver, times = bed.driver(routed_address(bed)), []
    table = Path(f"/proc/{bed.there.process.pid}/net/route").read_text
    entry = socket.inet_aton(ADDRESS)[::-1].hex().upper()
    for epoch in range(1, RUNS + 2):
        began = time.monotonic()
        await driver.activate(permit(epoch))
        await until(lambda: entry in table(), 0.001)
        times.append(time.monotonic() - began)
        await driver.deactivate(epoch)
        await until(lambda: entry not in table())
    show("from the start of a virtual-ip to the router's kernel", times[1:])


async def name(bed: Bed) -> None:
    await bind(bed)
    times = []
    for epoch in range(1, RUNS + 2):
        driver = bed.driver(dns_name(bed, addresses=[f"10.77.2.{100 + epoch}"]))
        spec, began = driver.spec, time.monotonic()
        await driver.activate(permit(epoch))
        assert not await bed.host.names.difference(spec._servers, spec._wanted(driver.place))
        times.append(time.monotonic() - began)
        await driver.deactivate(epoch)
    show("from the start of a virtual-name to BIND's new answer", times[1:])


async def files(servers: Servers) -> None:
    servers.write(**{f"f{number}": f"{number:9}\n" * 200 for number in range(FILES)})
    await servers.start(watching=True)
    archive, times = await servers.archive(), []

    async def has(number: int) -> bool:
        await archive.refresh()
        return archive.head.versions[-1].number == number

    for number in range(2, RUNS + 2):
        await asyncio.sleep(0.513)  # not a multiple of the watcher's step
        began = time.monotonic()
        servers.write(f0=str(number))
        await until(lambda number=number: has(number), 0.01)
        times.append(time.monotonic() - began)
    show(f"from a change of one of {FILES} files to the store", times)
    await asyncio.sleep(1.0)
    used = time.process_time()
    await asyncio.sleep(IDLE_S)
    print(f"idle, with the store's client: {(time.process_time() - used) / IDLE_S:.2%} of a core")


async def main() -> None:
    async with made_bed() as bed:
        await route(bed)
        await name(bed)
    with tempfile.TemporaryDirectory() as directory:
        cluster = EtcdCluster.start(Path(directory))
        servers = Servers(Path(directory), cluster.store())
        try:
            await cluster.ready()
            await files(servers)
        finally:
            await servers.close()
            await servers.store.close()
            cluster.stop()


if __name__ == "__main__":
    asyncio.run(main())
