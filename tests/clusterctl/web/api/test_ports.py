"""Streams, slow clients and certificates, on real ports."""

import re
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import aclosing, closing
from typing import Any

import httpx2
import pytest

from clusterctl.access.accounts import NewToken, NewUser
from clusterctl.bootstrap import certificates
from clusterctl.web import ports, server
from clusterctl.web.api import visit
from reconciler.adapters.etcd import TlsFiles
from tests.clusterctl.web.api.fixtures import V1, World
from tests.support.api.given import PASSWORD, app_of, served
from tests.support.cli.fixtures import KEYS
from tests.support.notices.given import FakeAgent, event, running, until
from tests.support.ports import free_port


async def batches(url: str, headers: Any) -> AsyncIterator[str]:
    client = httpx2.AsyncClient(
        headers=headers, timeout=30, verify=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    )
    async with client, client.stream("GET", f"{url}{V1}/watch") as answer:
        text = ""
        async for line in answer.aiter_lines():
            text += f"{line}\n"
            if line.startswith("id: "):
                yield text
                text = ""


def happen(world: World, group: str, reason: str) -> None:
    record = event("group_failed", group=group, reason=reason)
    world.cluster.put(KEYS.event(record.id), record)


async def test_a_watch_resumes_on_another_server_and_ends_with_its_token(world: World) -> None:
    world.cluster.monkeypatch.setattr(visit, "RECHECK_S", 0.0)
    headers = (await world.program("viewer", "web")).headers
    async with served(world.site) as url, aclosing(batches(url, headers)) as stream:
        first = await anext(stream)
        assert re.findall("snapshot|payroll|http.server", first) == ["snapshot"]
        happen(world, "web", "mark-1")
        world.cluster.remove(KEYS.group_status("n1", "web"))
        second = await anext(stream)
        assert set(re.findall(r"event: changed|mark-\d", second)) == {"event: changed", "mark-1"}
    happen(world, "web", "mark-2")
    happen(world, "payroll", "mark-3")
    headers["Last-Event-ID"] = second.split()[-1]
    async with served(world.server("n2")) as url, aclosing(batches(url, headers)) as stream:
        assert re.findall(r"mark-\d", await anext(stream)) == ["mark-2"]
        await world.accounts.remove("token", "viewer")
        happen(world, "web", "mark-4")
        assert await anext(stream, None) is None


async def test_a_client_that_does_not_read_is_dropped(world: World) -> None:
    world.cluster.monkeypatch.setattr(ports, "UNREAD_S", 0.01)
    token = await world.accounts.create_token(NewToken(name="slow"))
    listening = ports.listen("127.0.0.1", 0)
    listening.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    with closing(await ports.serve(app_of(world.site), listening)), socket.socket() as slow:
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.connect(listening.getsockname())
        head = (
            f"GET {V1}/watch?since=1 HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {token}\r\n\r\n"
        )
        slow.sendall(head.encode())
        await until(lambda: world.site.open_requests["token:slow"])
        happen(world, "web", "x" * 300_000)
        await until(lambda: not world.site.open_requests["token:slow"])
    await world.site.live.close()


async def test_a_certificate_logs_in_whom_its_account_allows(world: World, pki: TlsFiles) -> None:
    world.cluster.monkeypatch.setattr(
        server, "connection_of", lambda *_, **__: world.site.connection
    )
    people, other = (certificates.make_authority(name) for name in ("people", "other"))
    await world.accounts.add_user(NewUser(name="ann", login="certificate"))
    await world.accounts.add_user(NewUser(name="bob", password=PASSWORD))
    spec = {
        "port": free_port(),
        "serve": ["api", "groups"],
        "certificate": {"file": str(pki.cert), "keyFile": str(pki.key)},
        "login": {"clientCaFile": world.cluster.file("people.crt", people.pem)},
    }

    async def status(authority: Any, name: str, path: str = f"{V1}/me") -> int:
        key, trust = certificates.new_key(), ssl.create_default_context(cafile=pki.ca)
        pem = certificates.sign_client(authority, key.public_key(), name)
        trust.load_cert_chain(world.cluster.file("me.pem", pem + certificates.key_to_pem(key)))
        async with httpx2.AsyncClient(verify=trust, timeout=30) as client:
            return (await client.get(f"https://127.0.0.1:{spec['port']}{path}")).status_code

    agent = FakeAgent(listeners={"main": spec})
    service = server.WebService(agent, world.site.connection)
    async with running(service.run()):
        await until(lambda: agent.events)
        assert (await status(people, "bob", "/groups/web"), service._api.site) == (503, None)
        assert [await status(people, name) for name in ("ann", "bob", "eve")] == [200, 401, 401]
        with pytest.raises((httpx2.TransportError, ssl.SSLError)):
            await status(other, "ann")
        await until(lambda: not service._ports["main"].state.connections)
