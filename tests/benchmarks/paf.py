"""Switchover and failover of PostgreSQL with PAF, under clusterctl and under tuned Pacemaker.

Both run the database, the agent and the parameters of the example.
"""

import asyncio
import shutil
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element

from ruamel.yaml import YAML

from clusterctl.lab import plan
from clusterctl.lab.demo.lab_program import LabProgram
from clusterctl.lab.demo.story import STEP_S, Client, Lab
from tests.benchmarks import committer, faults, pacemaker, place
from tests.benchmarks.faults import Run
from tests.benchmarks.managers import Clusterctl, Manager, Pacemaker

EXAMPLE = Path(__file__).parents[2] / "examples/26-postgres-replication"
ADDRESS = "10.77.2.127"
HOME = "/run/pg"  # in memory, so that the disk's speed does not count
DATA = f"{HOME}/data"
GAP_MS = 100
TIMEOUTS_S = {"start": 60, "stop": 60, "promote": 30, "demote": 120, "notify": 60, "monitor": 10}
"""Those of the agent's metadata, which clusterctl uses."""


class Committer(Client):
    def __init__(self, lab: Lab) -> None:
        super().__init__(lab, GAP_MS)
        program = [committer.__file__, ADDRESS, str(GAP_MS)]
        LabProgram.__init__(self, lab.directory, program, STEP_S)


def measure(runs: int) -> Iterator[Run]:
    if not pacemaker.is_installed():
        raise plan.LabError("Pacemaker is not installed; next: make bench ARGS=paf")
    for profile in ("default", "fast-lan"):
        yield from under_clusterctl(runs, profile)
    yield from under_pacemaker(runs)


def under_clusterctl(runs: int, profile: str) -> list[Run]:
    with place.lab_of(profile, "") as lab:
        manager = Clusterctl(lab, "pg", _specs(), is_whole_between_faults=True)
        found = _measured(manager, runs, "paf")
    return [{**run, "profile": profile} for run in found]


def under_pacemaker(runs: int) -> list[Run]:
    with place.lab_of("default", "", "--bare") as lab:
        manager = Pacemaker(lab, "pg-server-clone", _workload, tuned=True)
        return _measured(manager, runs, "pacemaker-paf")


def _specs() -> str:
    return (EXAMPLE / "pg.yaml").read_text().replace("/var/lib/postgresql/replicated", DATA)


def _server() -> dict[str, Any]:
    """Return the spec of the database."""
    return next(
        each["spec"] for each in YAML(typ="safe").load_all(_specs()) if "agent" in each["spec"]
    )


def _monitor_s() -> int:
    return int(_server()["monitorInterval"].removesuffix("s"))


def _workload(whole: Element) -> None:
    agent, parameters = _server()["agent"], _server()["parameters"]
    pacemaker.add_promotable(
        whole, "pg-server", agent, parameters, TIMEOUTS_S, monitor_s=_monitor_s()
    )
    pacemaker.add_address_of_primary(whole, "pg-server-clone", ADDRESS)


def _measured(manager: Manager, runs: int, name: str) -> list[Run]:
    lab, (first, *others) = manager.lab, place.SERVERS
    shutil.copy(EXAMPLE / "prepare.sh", lab.directory / "shared")
    _prepare(lab, first, "first")
    table = "set synchronous_commit = local; create table commits (n integer)"
    _as_postgres(lab, first, _program("psql"), "-h", "/tmp", "-c", table)
    for server in others:
        _prepare(lab, server, "copy", first)
    _as_postgres(lab, first, _program("pg_ctl"), "stop")
    manager.start()

    async def collect() -> list[Run]:
        return [run async for run in _outages(manager, runs, name)]

    return asyncio.run(collect())


async def _outages(manager: Manager, runs: int, name: str) -> AsyncIterator[Run]:
    lab, primary = manager.lab, place.SERVERS[0]
    _wait_for_replicas(lab)
    async with Committer(lab) as client:
        for number in range(runs):
            told, seen = await _calm(manager), len(client.outages)
            target = next(server for server in place.SERVERS if server != primary)
            await asyncio.to_thread(manager.switch_over, target)
            outage = await client.next_outage(seen)
            if outage.after != target:
                raise plan.LabError(f"the switchover to {target} ended on {outage.after}")
            yield {"benchmark": f"{name}-switchover", "value": outage.ms, **told}

            told, seen = await _calm(manager), len(client.outages)
            await asyncio.to_thread(manager.crash, target)
            outage = await client.next_outage(seen)
            primary = outage.after
            manager.boot(target)
            yield {"benchmark": f"{name}-failover", "value": outage.ms, **told}
            if number + 1 < runs:
                _prepare(lab, target, "copy", ADDRESS)
                manager.rejoin(target)


async def _calm(manager: Manager) -> Run:
    """Wait until both replicas follow, and the primary's monitor has given them scores."""
    await asyncio.to_thread(_wait_for_replicas, manager.lab)
    await asyncio.sleep(_monitor_s() + 2)
    await asyncio.to_thread(manager.settle)
    return await faults.machine_before()


def _wait_for_replicas(lab: Lab) -> None:
    # The division fails until there are two.
    query = "select 1 / (count(*) / 2) from pg_stat_replication where state = 'streaming'"
    psql = (_program("psql"), f"host={ADDRESS} user=postgres connect_timeout=2", "-c", query)
    try:
        place.run_until_success(lab, place.SERVERS[0], *psql)
    except plan.LabError as error:
        states = "; ".join(f"{server}: {_processes(lab, server)}" for server in place.SERVERS)
        raise plan.LabError(f"two replicas do not stream: {error}; {states}") from error


def _processes(lab: Lab, server: str) -> str:
    """Return the titles of PostgreSQL's processes, which show the state of replication."""
    try:
        return ", ".join(place.run_on(lab, server, "ps", "-Cpostgres", "-oargs=").splitlines())
    except (plan.LabError, subprocess.TimeoutExpired) as error:
        return str(error)


def _program(name: str) -> str:
    return f"{_server()['parameters']['bindir']}/{name}"


def _prepare(lab: Lab, server: str, *words: str) -> None:
    place.run_on(lab, server, "install", "-d", "-o", "postgres", HOME)
    place.run_on(lab, server, "install", "-m", "755", "/srv/prepare.sh", HOME)
    _as_postgres(lab, server, f"{HOME}/prepare.sh", *words)


def _as_postgres(lab: Lab, server: str, *argv: str) -> None:
    user = ("setpriv", "--reuid", "postgres", "--regid", "postgres", "--clear-groups")
    place.run_on(lab, server, *user, "env", "--chdir=/", f"PGDATA={DATA}", *argv)
