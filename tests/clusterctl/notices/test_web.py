"""The HTTP process on loopback, with a stand-in for its agent."""

import asyncio
import shutil
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any

import httpx2
import pytest

from clusterctl.web import events, ports
from clusterctl.web.server import WebService
from reconciler.adapters.etcd import TlsFiles
from tests.support.cli.fixtures import KEYS, FakeCluster
from tests.support.notices.given import FakeAgent, connection, running, secret, until
from tests.support.ports import free_port

TOKEN = "0123456789abcdef"


@pytest.fixture
def online(cluster: FakeCluster) -> FakeCluster:
    return cluster.online()


@asynccontextmanager
async def serving(
    cluster: FakeCluster, pki: TlsFiles, **spec: Any
) -> AsyncIterator[tuple[FakeAgent, httpx2.AsyncClient]]:
    spec = {"port": free_port(), **spec}
    agent = FakeAgent(listeners={"main": spec})
    service = WebService(agent, connection(cluster.state))
    url = f"http{'s' * ('certificate' in spec)}://127.0.0.1:{spec['port']}"
    trust = ssl.create_default_context(cafile=pki.ca)
    async with running(service.run()):
        await until(lambda: agent.events)
        async with httpx2.AsyncClient(base_url=url, verify=trust, timeout=30) as client:
            yield agent, client
        await until(lambda: not any(port.state.connections for port in service._ports.values()))


async def test_each_answer_is_the_agents_newest(online: FakeCluster, pki: TlsFiles) -> None:
    async with serving(online, pki) as (agent, client):
        for said, status in (({"web": None}, 200), ({"web": "no"}, 503), (None, 503), ({}, 404)):
            agent.answers["serving"] = said
            assert (await client.get("/groups/web")).status_code == status
        assert (await client.post("/events")).status_code == 404
        text = (await client.get("/metrics")).text
    assert 'clusterctl_group_phase{cluster="demo",group="web",phase="online"} 1.0' in text
    assert 'clusterctl_agent_up{cluster="demo",server="n1"} 0.0' in text
    assert "group_serving" not in text


async def test_posts_need_the_token_and_have_limits(online: FakeCluster, pki: TlsFiles) -> None:
    online.monkeypatch.setattr(events, "POSTS_A_MINUTE", 1)
    place = secret(online.directory, TOKEN)
    async with serving(online, pki, serve=["events"], tokenFrom=place) as (agent, client):

        async def post(body: str, token: str = TOKEN) -> int:
            headers = {"Authorization": f"Bearer {token}"}
            return (await client.post("/events", content=body, headers=headers)).status_code

        good = '{"message": "hello"}'
        assert (await post(good, "wrong"), agent.events[-1]) == (401, "post_refused")
        bodies = ("{", "[" * 9999, '{"mesage": ""}', " " * 20000, good, good)
        assert [await post(body) for body in bodies] == [400, 400, 400, 413, 202, 429]
        await asyncio.to_thread(Path(place["file"]).write_text, "short")
        assert await post(good, "short") == 503
    assert len(online.records(KEYS.events)) == 1


async def test_a_taken_port_and_a_broken_certificate_are_told_and_pass(
    cluster: FakeCluster, pki: TlsFiles
) -> None:
    file = shutil.copy(pki.cert, cluster.directory)
    certificate = {"file": file, "keyFile": str(pki.key)}
    port = free_port()
    with socket.create_server(("127.0.0.1", port)) as other:
        async with serving(cluster, pki, port=port, certificate=certificate) as (agent, client):
            other.close()
            agent.changed.set()
            await until(lambda: agent.events == ["listener_failed", "listener_opened"])
            shutil.copy2(pki.key, file)
            agent.changed.set()
            await until(lambda: agent.events[2:] == ["listener_failed"])
            assert (await client.get("/groups/web")).status_code == 503


async def test_a_client_that_says_nothing_is_dropped(cluster: FakeCluster, pki: TlsFiles) -> None:
    cluster.monkeypatch.setattr(ports, "REQUEST_S", 0.02)
    async with serving(cluster, pki) as (_, client):
        reader, writer = await asyncio.open_connection("127.0.0.1", client.base_url.port)
        with closing(writer):
            assert await reader.read() == b""
