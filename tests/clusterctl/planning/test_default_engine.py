"""A new mirror gets DRBD only on request, and none changes its engine unasked."""

import asyncio
from typing import Any

import pytest

from reconciler.decide.records import MirrorRecord
from reconciler.drbd.state import parse_generations
from reconciler.mirror.engine import Engine
from reconciler.ports.store import Unavailable
from tests.support.cli.fixtures import KEYS, FakeCluster, Result
from tests.support.memory_store import MemoryStore
from tests.support.planning.default_engine_setup import AT, piped
from tests.support.planning.default_engine_setup import with_monitors as with_monitors
from tests.support.planning.device_rules_setup import DATA, tell
from tests.support.recipes.create_setup import TWO

IDS = {"own": "ab" * 8, "drbd": parse_generations(f"{'ab' * 8}:" * 4 + "1:1").current}
both_ways = pytest.mark.parametrize(("was", "now"), [("own", "drbd"), ("drbd", "own")])


def report(cluster: FakeCluster, engine: str) -> None:
    for server in ("n1", "n2"):
        tell(cluster, server, drbd="8.4.11" if engine == "drbd" else "")


def create(cluster: FakeCluster, *words: str) -> Result:
    result = cluster.run("create", "postgres", "db", *AT, *TWO, "--release", "17", *words)
    assert result.code == 0, result.err
    return result


def served(cluster: FakeCluster, generation: str, name: str = "db-disk") -> None:
    record = MirrorRecord(resource=name, servers=("n1",), generation=generation, epoch=1)
    cluster.put(KEYS.mirror(name), record)


def test_the_case_of_an_id_tells_its_engine() -> None:
    nobody: Any = None
    assert "".join(Engine.new_id(nobody) for _ in range(10)).islower()
    assert IDS["drbd"].isupper()


@pytest.mark.parametrize("recipe", ["postgres", "mariadb", "nfs", "iscsi", "vm"])
def test_drbd_is_written_with_what_it_gives_up(cluster: FakeCluster, recipe: str) -> None:
    report(cluster.applied(), "drbd")
    more = ("--image", "/root/a.qcow2") if recipe == "vm" else AT
    result = cluster.run("create", recipe, "db", *TWO, *more, "--engine", "drbd")
    assert (result.code, "could not be queried" in result.err) == (0, False)
    for words in ("engine: drbd", "enlarging", "standby loses its disk", "--engine own"):
        assert words in result.out.replace("\n  # ", " ")


def test_an_installed_drbd_is_not_chosen(cluster: FakeCluster) -> None:
    report(cluster.applied(), "drbd")
    result = create(cluster, "--mirror-port", "7788")
    assert ("engine:" in result.out, result.err) == (False, "")


def test_nobody_is_asked_without_need(cluster: FakeCluster) -> None:
    cluster.store_errors.append(Unavailable("away"))
    assert create(cluster, "--shared", "/dev/disk/by-id/wwn-0x60").err == ""


def test_a_silent_store_is_not_waited_for(cluster: FakeCluster) -> None:
    cluster.monkeypatch.setattr("clusterctl.recipes._facts.ASK_S", 0.01)
    cluster.monkeypatch.setattr(MemoryStore, "list", lambda *_, **__: asyncio.Event().wait())
    assert "(no answer within 0.01 s), so the defaults are used" in create(cluster).err


@both_ways
def test_a_second_create_prints_the_same(cluster: FakeCluster, was: str, now: str) -> None:
    report(cluster.applied(), was)
    first = create(cluster, *(("--engine", was) if was == "drbd" else ())).out
    assert piped(cluster, first).code == 0
    report(cluster, now)
    assert create(cluster).out == first


@pytest.mark.parametrize("generation", [IDS["drbd"], "12" * 8])
def test_what_was_created_without_the_store_is_refused(
    cluster: FakeCluster, generation: str
) -> None:
    report(cluster.applied(), "drbd")
    assert piped(cluster, create(cluster, "--engine", "drbd").out).code == 0
    served(cluster, generation)
    cluster.store_errors.append(Unavailable("away"))
    blind = create(cluster)
    assert "could not be queried (away)" in blind.err
    cluster.store_errors.clear()
    for command in ("diff", "apply"):
        result = piped(cluster, blind.out, command)
        assert (result.code, "set `engine: drbd`" in result.err) == (2, True)


@both_ways
def test_a_deleted_mirror_keeps_its_engine(cluster: FakeCluster, was: str, now: str) -> None:
    report(cluster.applied(), now)
    served(cluster, IDS[was])
    meant = piped(cluster, create(cluster, "--engine", now).out)
    assert (meant.code, "[W0319]" in meant.err) == (0, True)
    assert piped(cluster, create(cluster).out).code == 0


def test_a_rollback_does_not_drop_the_engine_of_the_data(cluster: FakeCluster) -> None:
    cluster.applied()
    for engine in ("  engine: drbd\n", ""):  # allowed, because it was never served
        assert piped(cluster, f"{DATA}{engine}").code == 0
    served(cluster, IDS["drbd"], "data")
    assert cluster.run("rollback", "--to", "2").code == 0
    assert "[E0319]" in cluster.run("rollback", "--to", "3").err
