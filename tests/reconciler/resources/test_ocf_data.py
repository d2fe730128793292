"""Galera and Redis must not replace data that a server had before it became their replica."""

import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from reconciler.adapters.linux.daemons import LinuxDaemons
from reconciler.binding import bind
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.ports.driver import ResourceError
from reconciler.ports.probes import Sample
from reconciler.ports.roles import Siblings
from reconciler.resources._ocf_data import GALERA, MARKER, REDIS
from tests.support.resources.memory_host import DUMMY, MemoryHost
from tests.support.resources.ocf_setup import TEXT
from tests.support.resources.places import permit, place_of, resource_from


def instance(agent, parameters, *, has_primary=False, is_new=True, monitor=7):
    """Return the driver and the readiness check of an instance on n1, with real files."""
    host = MemoryHost()
    host.daemons = LinuxDaemons(Path("/nonexistent"))
    host.agents.installed[agent] = DUMMY
    host.agents.answers["monitor"] = Sample(not monitor, f"exit code {monitor}", "", monitor)
    resource = resource_from(TEXT)
    runs = "all-primary" if agent == GALERA else "primary-replica"
    spec = resource.spec.model_copy(update={"agent": agent, "runs": runs, "parameters": parameters})
    place = replace(
        place_of(resource, host),
        siblings=lambda: Siblings(("n1", "n2"), has_primary=lambda: has_primary),
        elsewhere=lambda: Elsewhere(is_new=is_new),
    )
    return bind(resource.model_copy(update={"spec": spec}), place), lambda: spec.readiness(place)


def galera(datadir, members, *entries, **more):
    for name in ("mysql", "sys", "performance_schema", "#binlog_cache_files", *entries):
        (datadir / name).touch() if "." in name else (datadir / name).mkdir()
    parameters = {"datadir": str(datadir), "wsrep_cluster_address": f"gcomm://{members}"}
    if "node1" in members:
        parameters["cluster_host_map"] = "n1:node1;n2:node2"
    return instance(GALERA, parameters, **more)


async def test_galera_does_not_join_over_a_database(tmp_path):
    driver, readiness = galera(tmp_path, "n1,n2", "shop")
    with pytest.raises(ResourceError, match=r"the database shop in .* list n1 last"):
        await driver.activate(permit())
    assert "would overwrite the database shop" in (await readiness()).lacks[0].detail


async def test_nor_does_the_last_server_once_another_is_primary(tmp_path):
    driver, _ = galera(tmp_path, "n2,n1", "shop", has_primary=True)
    with pytest.raises(ResourceError, match=r"the database shop in .*; move"):
        await driver.run_action("promote", permit())


@pytest.mark.parametrize(
    ("members", "entries"),
    [
        ("n1,n2", ()),
        ("n2,n1", ("shop",)),
        ("node2, node1", ("shop",)),
        ("n1,n2", ("shop", "grastate.dat")),
        ("n1,n2", ("shop", "galera.cache")),
    ],
)
async def test_an_empty_server_the_founder_and_members_start(tmp_path, members, entries):
    driver, readiness = galera(tmp_path, members, *entries)
    assert not (await readiness()).lacks
    await driver.activate(permit())


def redis(directory, **more):
    config = directory / "redis.conf"
    config.write_text(f'# dir /other\ndir "{directory}"\n')
    return instance(REDIS, {"config": str(config)}, **more)


def run_redis(directory, append_only, *commands):
    """Leave the files of a real Redis that has run these commands."""
    if not shutil.which("redis-server"):
        pytest.skip("needs redis-server")
    socket = f"{directory}/s"
    options = ["--port", "0", "--unixsocket", socket, "--appendonly", append_only]
    with subprocess.Popen(["redis-server", *options], cwd=directory, stdout=subprocess.PIPE) as run:
        next(line for line in run.stdout if b"eady to accept" in line)
        text = "\n".join((*commands, "shutdown" if append_only == "yes" else "shutdown save"))
        subprocess.run(["redis-cli", "-s", socket], input=text.encode(), timeout=60, check=False)


@pytest.mark.parametrize("append_only", ["no", "yes"])
async def test_a_stopped_redis_with_keys_is_not_started(tmp_path, append_only):
    run_redis(tmp_path, append_only, "set a 1")
    with pytest.raises(ResourceError, match="Redis would discard the data in"):
        await redis(tmp_path)[0].activate(permit())
    assert not (tmp_path / MARKER).exists()


@pytest.mark.parametrize("append_only", ["no", "yes"])
async def test_the_files_of_an_empty_redis_are_no_data(tmp_path, append_only):
    run_redis(tmp_path, append_only)
    await redis(tmp_path)[0].activate(permit())
    assert (tmp_path / MARKER).exists()


async def test_a_running_redis_is_adopted_and_survives_a_rename(tmp_path):
    (tmp_path / "appendonly.aof").write_text("*1\n")
    await redis(tmp_path, monitor=8)[0].activate(permit())
    assert not (await redis(tmp_path)[1]()).lacks


async def test_a_redis_that_the_cluster_has_run_needs_no_marker(tmp_path):
    (tmp_path / "appendonly.aof").write_text("*1\n")
    assert (await redis(tmp_path)[1]()).lacks
    assert not (await redis(tmp_path, is_new=False)[1]()).lacks


async def test_a_redis_that_is_started_after_the_first_promotion_is_stopped_with_its_keys(tmp_path):
    (tmp_path / "appendonly.aof").write_text("*1\n")
    driver, _ = redis(tmp_path, monitor=8, has_primary=True)
    with pytest.raises(ResourceError, match=r"would discard the data in \S+; move it aside"):
        await driver.activate(permit())
    assert not (tmp_path / MARKER).exists()


async def test_a_new_redis_that_does_not_answer_is_not_started_as_a_replica(tmp_path):
    with pytest.raises(ResourceError, match="may be a primary"):
        await redis(tmp_path, monitor=1)[0].activate(permit())
    assert not (tmp_path / MARKER).exists()
