"""The data of a real member that lacks a majority, opened as a copy, with each Debian's etcd."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from clusterctl.bootstrap import certificates, first_server, store_copy
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.decide.keys import Keys
from reconciler.ports.store import Put, Transaction
from tests.support.lab.etcd_cluster import RELEASES, Release

KEYS = Keys("demo")


def content(folder: Path) -> dict[Path, int]:
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*")}


async def lose_the_majority(layout: Layout) -> None:
    """Store a key, then add a second voter that never starts."""
    client, peer, absent = (f"https://127.0.0.1:{store_copy._free_port()}" for _ in range(3))
    config = json.loads(store_copy._config(layout, layout.etcd_data, client))
    config |= {"listen-peer-urls": peer, "initial-advertise-peer-urls": peer}
    config |= {"initial-cluster": f"copy={peer}", "force-new-cluster": False}
    config["peer-transport-security"] = config["client-transport-security"]
    layout.etcd_config.write_text(json.dumps(config))
    argv = ["etcd", "--config-file", str(layout.etcd_config)]
    store = first_server.open_store(layout, "demo", (client,))
    with subprocess.Popen(argv, stderr=subprocess.DEVNULL) as etcd:  # noqa: ASYNC220
        try:
            assert await store_copy._answers(store, KEYS, etcd, 60)  # type: ignore[arg-type]
            await store.commit(Transaction((), (Put(KEYS.head, b"kept"),)), timeout_s=30)
            files = layout.certificate("ca"), layout.certificate("admin"), layout.key("admin")
            tls = [f"--{o}={f}" for o, f in zip(("cacert", "cert", "key"), files, strict=True)]
            add = ["member", "add", "n2", f"--peer-urls={absent}", "--command-timeout=30s"]
            subprocess.run(["etcdctl", f"--endpoints={client}", *tls, *add], check=True)  # noqa: ASYNC221
        finally:
            etcd.kill()
            await store.close()


@pytest.mark.integration
@pytest.mark.parametrize("release", RELEASES, ids=str)
async def test_a_copy_answers_and_the_original_is_untouched(
    release: Release, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    release.require()
    monkeypatch.setenv("PATH", f"{Path(release.etcd).parent}:{os.environ['PATH']}")
    layout = Layout(tmp_path)
    layout.prepare()
    authority = certificates.make_authority("demo")
    layout.certificate("ca").write_bytes(authority.pem)
    first_server.write_certificates(layout, authority, first_server.Identity("n1", ("127.0.0.1",)))
    await lose_the_majority(layout)
    before = content(layout.etcd_data)
    async with store_copy.opened_copy(layout, "demo", 60) as store:
        found = await store.get(KEYS.head, timeout_s=30)
    assert found is not None
    assert found.value == b"kept"
    assert content(layout.etcd_data) == before
    assert list(layout.state.iterdir()) == [layout.etcd_data]

    (layout.etcd_data / "member/snap/db").write_bytes(b"damaged" * 4096)
    with pytest.raises(BootstrapError, match="cannot open the store's data"):
        async with store_copy.opened_copy(layout, "demo", 60):
            pytest.fail("damaged data were opened")
