"""`create` takes releases and ports from the servers, and leaves those of a group that exists."""

import json
from collections.abc import Sequence
from typing import Any

import pytest

from clusterctl.planning.rules.readiness_rules import Survey
from reconciler.decide.records.readiness import Lack
from specs.resource import Resource
from tests.support.cli.fixtures import FakeCluster
from tests.support.planning.default_engine_setup import AT, piped, with_monitors
from tests.support.planning.readiness_setup import report
from tests.support.recipes.create_setup import TWO

__all__ = ["with_monitors"]


def servers_have(cluster: FakeCluster, busy: Sequence[str] = (), **releases: Sequence[int]) -> None:
    """These servers answer, with these releases and with listeners on the `busy` addresses."""

    def lacks(server: str, spec: Any) -> tuple[Lack, ...]:
        if served := spec.started_when:
            name = f"{served.address}:{served.port}"
            return (Lack(code="port", name=name),) * (name in busy)
        has_it = any(f"/{release}/" in spec.command[0] for release in releases[server])
        return () if has_it else (Lack(code="program", name=spec.command[0]),)

    async def ask(_: object, resources: Sequence[Resource], __: object) -> Survey:
        asked = [one for one in resources if one.spec.group == "create-check"]
        said = {s: {r.metadata.name: lacks(s, r.spec) for r in asked} for s in releases}
        return Survey(resources, said, ())

    cluster.monkeypatch.setattr("clusterctl.planning.rules.readiness_rules._ask", ask)


def created(cluster: FakeCluster, name: str, *words: str) -> tuple[dict[str, Any], str]:
    result = cluster.run("create", "postgres", name, *TWO, *(words or AT), "-o", "json")
    assert result.code == 0, result.err
    items = json.loads(result.out)["items"]
    return {one["metadata"]["name"].partition("-")[2]: one["spec"] for one in items}, result.err


@pytest.mark.parametrize(
    ("releases", "chosen", "note"),
    [
        ({"n1": [15], "n2": [15], "n3": [16]}, 15, ""),
        ({"n1": [], "n2": [16]}, 16, ""),
        ({"n1": [15]}, 15, "n2 did not report which PostgreSQL is installed"),
        ({"n1": [], "n2": []}, 17, "no PostgreSQL was found"),
    ],
)
def test_the_release_is_that_of_the_servers(
    cluster: FakeCluster, releases: dict[str, Any], chosen: int, note: str
) -> None:
    servers_have(cluster.applied(), **releases)
    specs, said = created(cluster, "db")
    assert specs["server"]["unit"] == f"postgresql@{chosen}-main.service"
    assert note in said if note else not said


def test_nothing_is_guessed_among_several_releases(cluster: FakeCluster) -> None:
    servers_have(cluster.applied(), n1=[15, 17], n2=[17])
    result = cluster.run("create", "postgres", "db", *AT, *TWO)
    assert (result.code, result.out) == (2, "")
    assert "15 on n1, 17 on n1 and n2: choose with --release" in result.err
    assert "@15-" in created(cluster, "db", *AT, "--release", "15")[0]["server"]["unit"]


@pytest.mark.parametrize(("releases", "late"), [({}, "n1 and n2"), ({"n1": []}, "n2")])
def test_nothing_is_guessed_for_servers_that_answer_too_late(
    cluster: FakeCluster, releases: dict[str, Any], late: str
) -> None:
    cluster.online()
    servers_have(cluster, **releases)
    for server in ("n1", "n2"):
        report(cluster, server)
    result = cluster.run("create", "postgres", "db", *AT, *TWO)
    assert (result.code, result.out) == (2, "")
    assert f"{late} did not answer in time: try again, or give --release" in result.err
    assert "@15-" in created(cluster, "db", *AT, "--release", "15")[0]["server"]["unit"]

    servers_have(cluster, n1=[16])
    assert "@16-" in created(cluster, "db")[0]["server"]["unit"]


def test_a_port_is_free_in_the_specs_and_on_the_servers(cluster: FakeCluster) -> None:
    servers_have(cluster.applied(), ["10.77.1.12:7789"], n1=[15], n2=[15])
    assert piped(cluster, cluster.run("create", "nfs", "docs", *AT, *TWO).out).code == 0
    assert created(cluster, "db")[0]["disk"]["port"] == 7790
    assert created(cluster, "db", *AT, "--mirror-port", "7789")[0]["disk"]["port"] == 7789

    servers_have(cluster, [f"10.77.2.11:{port}" for port in range(7788, 7800)], n1=[15], n2=[15])
    assert "give --mirror-port" in cluster.run("create", "postgres", "db", *AT, *TWO).err


def test_a_new_mirror_is_encrypted_and_uses_the_clients_network_last(cluster: FakeCluster) -> None:
    cluster.applied()
    disk = created(cluster, "db")[0]["disk"]
    assert (disk["encryption"], "networks" in disk) == ("tls", False)
    disk = created(cluster, "db", "--address", "10.77.1.9/24", "--engine", "drbd")[0]["disk"]
    assert ("encryption" in disk, disk["networks"]) == (False, ["public", "private"])


def test_a_group_that_exists_keeps_release_port_and_encryption(cluster: FakeCluster) -> None:
    servers_have(cluster.applied(), n1=[15], n2=[15])
    text = cluster.run("create", "postgres", "db", *AT, *TWO, "--mirror-port", "7000").out
    assert piped(cluster, text.replace("encryption: tls", "")).code == 0
    servers_have(cluster, n1=[17], n2=[17])
    specs, _ = created(cluster, "db")
    assert (specs["disk"]["port"], "encryption" in specs["disk"]) == (7000, False)
    assert specs["server"]["unit"] == "postgresql@15-main.service"
