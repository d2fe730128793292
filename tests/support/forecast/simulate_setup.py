"""Setup that `test_simulate.py` shares with other tests."""

import json

from reconciler.plugin import Registry
from reconciler.ports.store import MemberHealth
from tests.support.cli.fixtures import FakeCluster
from tests.support.memory_store import MemoryStore


def simulate(cluster: FakeCluster, specs: str, faults: str) -> dict:
    cluster.catalogue = Registry.discover()
    cluster.store_errors.append(AssertionError("files need no store"))
    result = cluster.run("simulate", "-f", "-", "-o", "json", *faults.split(), stdin=specs.encode())
    assert result.out, result.err
    shown = json.loads(result.out)
    assert result.code == (0 if shown["survived"] else 1)
    return shown


def bring_online(cluster: FakeCluster) -> None:
    async def members(_: MemoryStore) -> list[MemberHealth]:
        return [MemberHealth(name, "", True, False, 0.0) for name in ("n1", "n2", "n3")]

    cluster.online().monkeypatch.setattr(MemoryStore, "members", members)
