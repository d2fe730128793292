"""The data of a real member that lacks a majority, opened as a copy, with each Debian's etcd."""

import asyncio
import json
import os
import socket
import subprocess
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from clusterctl.bootstrap import certificates, first_server, store_copy
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.decide.keys import Keys
from reconciler.ports.store import Put, Transaction
from tests.support.lab.etcd_cluster import RELEASES, Release
from tests.support.ports import free_ports

KEYS = Keys("demo")
WAIT_S = 60


def content(folder: Path) -> dict[Path, int]:
    return {path: path.stat().st_mtime_ns for path in folder.rglob("*")}


async def lose_the_majority(layout: Layout) -> None:
    """Store a key, then add a second voter that never starts."""
    client, peer, absent = (f"https://127.0.0.1:{port}" for port in free_ports(3))
    config = json.loads(store_copy._config(layout, layout.etcd_data, client))
    config |= {"listen-peer-urls": peer, "initial-advertise-peer-urls": peer}
    config |= {"initial-cluster": f"copy={peer}", "force-new-cluster": False}
    config["peer-transport-security"] = config["client-transport-security"]
    layout.etcd_config.write_text(json.dumps(config))
    argv = ["etcd", "--config-file", str(layout.etcd_config)]
    store = first_server.open_store(layout, "demo", (client,))
    etcd = await asyncio.create_subprocess_exec(*argv)  # pytest shows its log after a failure
    try:
        answers = await store_copy._answers(store, KEYS, etcd, WAIT_S)
        assert answers, f"etcd does not answer; its exit status: {etcd.returncode}"
        await store.commit(Transaction((), (Put(KEYS.head, b"kept"),)), timeout_s=30)
        files = layout.certificate("ca"), layout.certificate("admin"), layout.key("admin")
        tls = [f"--{o}={f}" for o, f in zip(("cacert", "cert", "key"), files, strict=True)]
        add = ["member", "add", "n2", f"--peer-urls={absent}", "--command-timeout=30s"]
        subprocess.run(["etcdctl", f"--endpoints={client}", *tls, *add], check=True)  # noqa: ASYNC221
    finally:
        with suppress(ProcessLookupError):
            etcd.kill()
        await etcd.wait()
        await store.close()


@pytest.fixture(params=RELEASES, ids=str)
async def layout(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Layout:
    release: Release = request.param
    release.require()
    monkeypatch.setenv("PATH", f"{Path(release.etcd).parent}:{os.environ['PATH']}")
    layout = Layout(tmp_path)
    layout.prepare()
    authority = certificates.make_authority("demo")
    layout.certificate("ca").write_bytes(authority.pem)
    first_server.write_certificates(layout, authority, first_server.Identity("n1", ("127.0.0.1",)))
    await lose_the_majority(layout)
    return layout


@pytest.mark.integration
async def test_the_port_is_reserved_until_etcd_listens(
    layout: Layout, monkeypatch: pytest.MonkeyPatch
) -> None:
    start, attempts = asyncio.create_subprocess_exec, []

    async def start_after_another_program(*argv, cwd, **options):
        url = json.loads((cwd / "etcd.yaml").read_text())["listen-client-urls"]
        with socket.socket() as other, pytest.raises(OSError, match="already in use"):
            other.bind(("127.0.0.1", urlsplit(url).port))
        attempts.append(url)
        return await start(*argv, cwd=cwd, **options)

    monkeypatch.setattr(asyncio, "create_subprocess_exec", start_after_another_program)
    async with store_copy.opened_copy(layout, "demo", WAIT_S) as store:
        assert await store.get(KEYS.head, timeout_s=30) is not None
    assert len(attempts) == 1


@pytest.mark.integration
async def test_a_copy_answers_and_the_original_is_untouched(layout: Layout) -> None:
    before = content(layout.etcd_data)
    async with store_copy.opened_copy(layout, "demo", WAIT_S) as store:
        found = await store.get(KEYS.head, timeout_s=30)
    assert found is not None
    assert found.value == b"kept"
    assert content(layout.etcd_data) == before
    assert list(layout.state.iterdir()) == [layout.etcd_data]

    (layout.etcd_data / "member/snap/db").write_bytes(b"damaged" * 4096)
    with pytest.raises(BootstrapError, match="cannot open the store's data"):
        async with store_copy.opened_copy(layout, "demo", WAIT_S):
            pytest.fail("damaged data were opened")
