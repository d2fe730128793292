"""A machine that goes from one QEMU to another while it runs, and who is kept out of that."""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from clusterctl.bootstrap import certificates
from reconciler.adapters.linux.host import LinuxHost
from reconciler.binding import BoundDriver
from reconciler.decide.local.circumstances import Circumstances
from reconciler.ports.driver import ResourceState
from reconciler.ports.host import HostError
from reconciler.resources import _live_migration
from tests.support.guests.marks import guest_test
from tests.support.ports import free_port
from tests.support.resources.places import permit
from tests.system.guests.virtual_machine_setup import Machines, tiny

__all__ = ["tiny"]

pytestmark = guest_test

ADDRESSES = {"n1": {"private": "127.0.0.1"}, "n2": {"private": "127.0.0.2"}}


def make_certificates(
    directory: Path, authority: certificates.Authority, server: str
) -> ssl.SSLContext:
    """Make what a server has of the cluster. Return what a program with it connects with."""
    directory.mkdir(exist_ok=True)
    key = certificates.new_key()
    signed = certificates.sign_server(authority, key.public_key(), server, ["127.0.0.1"])
    (directory / "ca.crt").write_bytes(authority.pem)
    (directory / "server.crt").write_bytes(signed)
    (directory / "server.key").write_bytes(certificates.key_to_pem(key))
    context = trusting()
    context.load_cert_chain(directory / "server.crt", directory / "server.key")
    return context


def trusting() -> ssl.SSLContext:
    """Return what connects to anybody, without a certificate of its own."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


@dataclass
class Moving:
    """A machine that runs on n1, and whose group is on its way to n2."""

    authority: certificates.Authority
    directory: Path
    port: int
    sender: BoundDriver
    receiver: BoundDriver
    machines: dict[str, Machines]

    async def status(self, server: str) -> str | None:
        return await self.machines[server].host.virtual_machines.status("mail")

    async def connect(self) -> socket.socket:
        """Connect to the receiver as soon as it listens."""
        async with asyncio.timeout(60):
            while True:
                with suppress(ConnectionRefusedError):
                    found = socket.create_connection((ADDRESSES["n2"]["private"], self.port), 5)
                    found.setblocking(False)
                    return found
                await asyncio.sleep(0.05)

    async def refuses(self, context: ssl.SSLContext | None) -> bool:
        """Return whether the receiver hangs up on somebody who sends a machine this way."""
        name = "n2" if context is not None else None
        connection = await self.connect()
        with suppress(ConnectionError, ssl.SSLError):  # it may end amid the handshake
            reader, writer = await asyncio.open_connection(
                sock=connection, ssl=context, server_hostname=name
            )
            try:
                writer.write(b"QEVM\0\0\0\3")
                async with asyncio.timeout(10):
                    return await reader.read() == b""
            except TimeoutError:
                return False
            finally:
                writer.close()
        return True


@pytest.fixture
async def moving(tiny: Path, tmp_path: Path) -> AsyncIterator[Moving]:
    authority = certificates.make_authority("test")
    port = free_port()
    machines, drivers = {}, []
    for server in ADDRESSES:
        make_certificates(tmp_path / f"{server}-pki", authority, server)
        host = LinuxHost(tmp_path / server, pki=tmp_path / f"{server}-pki")
        machines[server] = Machines(host, tiny)
        driver = machines[server].make(migration={"port": port})
        now = Circumstances(cluster="test", owner="n1", receives=2 if server == "n2" else 0)
        driver.place = replace(
            driver.place,
            server=server,
            servers=lambda: ADDRESSES,
            circumstances=lambda now=now: now,
        )
        drivers.append(driver)
    async with machines["n1"].host, machines["n2"].host:
        await drivers[0].activate(permit(1))
        following = asyncio.create_task(drivers[1].spec.follow(drivers[1].place))
        yield Moving(authority, tmp_path, port, drivers[0], drivers[1], machines)
        following.cancel()
        for driver in drivers:
            await driver.place.host.runners.stop("mail", 2**62, _live_migration.KILL)


async def test_only_the_owner_can_send_a_machine(moving: Moving) -> None:
    await moving.machines["n1"].until_up()
    assert await moving.refuses(None)
    assert await moving.refuses(trusting())
    foreign = certificates.make_authority("test")
    place = moving.directory / "other"
    assert await moving.refuses(make_certificates(place, foreign, "n1"))
    assert await moving.refuses(make_certificates(place, moving.authority, "n3"))
    assert await moving.status("n2") == "inmigrate"

    assert await moving.sender.migrate(1, "n2", lambda _: None)
    assert await moving.status("n1") is None
    now = Circumstances(cluster="test", owner="n2", migrated=True)
    moving.receiver.place = replace(moving.receiver.place, circumstances=lambda: now)
    await moving.receiver.activate(permit(2))
    assert (await moving.receiver.observe()).state is ResourceState.ACTIVE
    assert (await moving.machines["n2"].sample(moving.receiver, "heartbeat", "30s")).healthy
    assert not list(moving.directory.rglob("*.pem"))


async def test_a_machine_is_sent_to_its_next_server_only(
    moving: Moving, monkeypatch: pytest.MonkeyPatch
) -> None:
    make_certificates(moving.directory / "n2-pki", moving.authority, "n3")
    monkeypatch.setattr(_live_migration, "RECEIVER_WAIT_S", 2.0)
    (await moving.connect()).close()
    with pytest.raises(HostError, match="does not match the hostname n2"):
        await moving.sender.spec.migrate(moving.sender.place, 1, "n2", lambda _: None)
    assert await moving.status("n1") == "running"
