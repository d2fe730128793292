"""What a real member shows of the CAs that it trusts, and a client that learns of other members."""

import asyncio
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from clusterctl.bootstrap import certificates, rotation
from clusterctl.host.layout import Layout, write_file
from reconciler.adapters.etcd import EtcdStore, endpoint_file
from reconciler.config import AgentConfig, dump_config
from reconciler.ports.store import StoreError
from tests.support.lab.etcd_cluster import RELEASES, EtcdCluster, LoopClock

pytestmark = pytest.mark.integration


@pytest.fixture(params=RELEASES, ids=str)
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[EtcdCluster]:
    request.param.require()
    cluster = EtcdCluster.start(tmp_path_factory.mktemp("etcd-trust"), 1, release=request.param)
    yield cluster
    cluster.stop()


async def test_a_member_trusts_another_ca_only_after_its_restart(
    cluster: EtcdCluster, tmp_path: Path
) -> None:
    layout, files, (member,) = Layout(tmp_path), cluster.admin.read(), cluster.members
    layout.prepare()
    write_file(layout.certificate("ca"), files.ca)
    write_file(layout.key("agent"), files.key)
    new, probe = certificates.make_authority("demo", "0" * 64), tmp_path / "probe"
    key = certificates.stored_key(layout, "agent").public_key()
    write_file(probe, certificates.sign_client(new, key, rotation.PROBE_USER))
    await cluster.ready()
    write_file(Path(cluster.admin.ca), files.ca + new.pem)
    assert {await rotation.accepts(layout, member.endpoint, probe) for _ in range(20)} == {False}
    member.kill()
    assert await rotation.accepts(layout, member.endpoint, probe) is None
    member.start()
    await cluster.ready()
    assert await rotation.accepts(layout, member.endpoint, probe) is True


async def test_a_running_client_uses_the_endpoints_of_a_changed_file(
    cluster: EtcdCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(endpoint_file, "INTERVAL_S", 0.01)
    await cluster.ready()
    never_started, _ = cluster.prepare()
    config = AgentConfig(cluster="demo", server="n1", endpoints=(never_started.endpoint,))
    path = tmp_path / "agent.yaml"
    store, used = EtcdStore.connect(config.endpoints, cluster.admin, LoopClock()), asyncio.Event()

    def use(endpoints: Sequence[str]) -> None:
        store.use_endpoints(endpoints)
        used.set()

    write_file(path, "damaged: [")
    follower = asyncio.create_task(endpoint_file.follow_endpoints(path, config, use))
    try:
        with pytest.raises(StoreError):
            await store.get("/key", timeout_s=0.3)
        write_file(
            path, dump_config(config.model_copy(update={"endpoints": (cluster.endpoints[0],)}))
        )
        await asyncio.wait_for(used.wait(), 30)
        assert await store.get("/key", timeout_s=30) is None
    finally:
        follower.cancel()
        await store.close()
