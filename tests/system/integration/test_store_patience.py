"""Commands outlast a time in which the store answers nothing."""

import asyncio
import signal
import subprocess
from pathlib import Path
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest

from clusterctl.bootstrap import (
    first_server,
    joining,
    recovery,
    restoring,
    rotation,
    tokens,
    upkeep,
)
from clusterctl.cli.commands.cluster import _token, _TokenRequest
from clusterctl.client.connection import CliContext, connected
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings, Tls
from clusterctl.host.facts import Facts
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.ports.store import Indeterminate
from tests.support.lab.etcd_cluster import OWN_RELEASE, EtcdCluster
from tests.support.ports import free_ports

pytestmark = pytest.mark.integration

SILENCE_S = 5.0
"""As long as an election may take, and longer than the timeout of a single call."""


async def test_a_member_that_is_slow_to_start_is_waited_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    members = AsyncMock(side_effect=[Indeterminate("Deadline Exceeded"), ()])
    monkeypatch.setattr(EtcdAdmin, "members", members)
    await EtcdAdmin((), b"ca", b"certificate", b"key").wait_until_answers(60)
    assert members.await_count == 2


async def view(layout: Layout) -> rotation.View:
    async with rotation.opened(layout) as opened:
        return await opened.view()


async def refuses_to_replace(todo: restoring.Plan) -> None:
    async def restore() -> None:
        with pytest.raises(BootstrapError, match="nothing to restore"):
            await restoring.refuse_living_store(todo)

    async def recover() -> None:
        with pytest.raises(Failure, match="has a quorum"):
            await recovery.export_stopped(todo.layout, ["n2"], 1.0)

    await asyncio.gather(restore(), recover())


async def test_an_election_fails_no_command_and_replaces_no_member(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("clusterctl.bootstrap.units.are_installed", lambda: False)
    monkeypatch.setattr(recovery, "heard_by_pulse", lambda _: set())
    OWN_RELEASE.require()
    layout, (client, peer) = Layout(tmp_path), free_ports(2)
    facts = Facts(
        cluster="demo",
        networks={"private": "127.0.1.0/24"},
        etcd_heartbeat_ms=50,
        etcd_election_ms=500,
        client_port=client,
        peer_port=peer,
    )
    identity = first_server.write_first_server(layout, facts, "n1", ["127.0.1.1"])
    request = _TokenRequest(600, None, replace=False, admin=True)
    todo = restoring.Plan(layout, cast("Any", None), "", facts, identity, restoring.Revival())
    argv = [OWN_RELEASE.etcd, "--config-file", str(layout.etcd_config)]
    with subprocess.Popen(argv) as etcd:  # noqa: ASYNC220
        try:
            await first_server.secure_first_server(layout, facts, identity, 60)
            first = tokens.decode(await _token(layout, request))
            etcd.send_signal(signal.SIGSTOP)
            asyncio.get_running_loop().call_later(SILENCE_S, etcd.send_signal, signal.SIGCONT)
            second, has_joined, refreshed, seen, _ = await asyncio.gather(
                _token(layout, request),
                joining.has_joined(layout, first, identity, discard_store=True),
                upkeep.once(layout),
                view(layout),
                refuses_to_replace(todo),
            )
        finally:
            etcd.kill()
    assert tokens.decode(second).cluster == "demo"
    assert (has_joined, refreshed.problems, seen.servers) == (True, [], ("n1",))


@pytest.fixture
async def member_and_store(tmp_path):
    """The only member of a store, and the client of a command with `--timeout 10m`."""
    OWN_RELEASE.require()
    etcd = EtcdCluster.start(tmp_path, size=1)
    try:
        await etcd.ready()
        tls = Tls(etcd.admin.ca, etcd.admin.cert, etcd.admin.key)
        cli = CliContext(fixed=Settings("demo", tuple(etcd.endpoints), tls, 600.0))
        async with connected(cli) as connection:
            yield etcd.members[0], connection.store
    finally:
        etcd.stop()


async def test_the_timeout_option_applies_to_requests_after_the_first(member_and_store) -> None:
    member, store = member_and_store
    member.freeze()
    asyncio.get_running_loop().call_later(SILENCE_S, member.thaw)
    found, granted = await asyncio.gather(store.get("/none"), store.grant(60))
    assert (found, granted.ttl_s) == (None, 60)


async def test_a_long_timeout_does_not_delay_the_report_of_a_lost_member(
    member_and_store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("reconciler.adapters.etcd.members._REFRESH_S", 0.0)
    member, store = member_and_store
    await store.members()
    member.freeze()
    assert [one.reachable for one in await asyncio.wait_for(store.members(), 60)] == [False]
