"""`logs`, `top` and `topology`, with the real loop and reader of two servers."""

import asyncio
import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from clusterctl.cli.commands.top import _Screen
from clusterctl.client.connection import CliContext, Connection
from clusterctl.client.logs import Answers
from clusterctl.client.settings import Settings
from clusterctl.views.cluster_state import read_cluster_state
from reconciler.decide.records.logs import LogBatch, LogQuery
from reconciler.runner.output import OutputLog
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock, cluster
from tests.support.cli.screens_setup import agent
from tests.support.cli.screens_setup import served as served
from tests.support.forecast.site import spec
from tests.support.memory_store import MemoryStore
from tests.support.notices.given import until

__all__ = ["cluster"]


def test_logs_of_a_resource_include_its_instances(served: FakeCluster) -> None:
    log = OutputLog(served.file("n2/runners/web-server@n2/output.log", ""), 1000)
    log.write(b"ready\n")
    log.close()
    assert served.run("logs", "web-server").out.endswith("n2 web-server  ready\n")


def test_logs_of_a_group_come_from_all_servers_in_order(served: FakeCluster) -> None:
    names = ("n2/runners/web-server/output.log", "n1/scripts/web-ip.log", "n1/scripts/other.log")
    paths = [served.file(name, "") for name in names]
    for number, text in enumerate(("old", "first", "foreign", "\x1b[31msecond\x1b]0;", "third")):
        log = OutputLog(paths[number % 3], 1000)
        log.write(f"{text}\n".encode())
        log.close()
    result = served.run("logs", "web", "-n", "3")
    assert [line.split(maxsplit=2)[2] for line in result.out.splitlines()] == [
        "n1 web-ip  first",
        "n2 web-server  second ]0;",
        "n1 web-ip  third",
    ]
    assert (result.code, result.err) == (0, "n3: the server's agent is unreachable\n")
    assert not [key for key in served.records(KEYS.root) if "/logs/" in key or "inquir" in key]
    assert served.run("logs", "web", "--server", "n3").code == 3
    assert "did you mean 'web'" in served.run("logs", "wbe").err
    assert "did you mean 'web-server'" in served.run("logs", "web-serve").err
    assert served.run("logs", "server/n1", "--server", "n2").code == 2
    served.monkeypatch.setattr("clusterctl.cli.commands.logs.MAX_LINES", 2)
    assert "only the last 2 lines" in served.run("logs", "web", "-n", "2").err


def test_followed_lines_wait_for_earlier_ones_and_come_once() -> None:
    clock = SimpleNamespace(now=lambda: now)
    found, now = Answers(SimpleNamespace(clock=clock), LogQuery()), 0.0
    found.add("n1", LogBatch(lines=[(2, "a", "two")]))
    assert found.take(1.0).lines == []
    now = 1.0
    found.add("n2", LogBatch(lines=[(1, "a", "one"), (3, "a", "three")]))
    assert [line.text for line in found.take(1.0).lines] == ["one", "two"]
    found.add("n1", LogBatch(lines=[(2, "a", "two"), (4, "a", "four")]))
    rest = found.take()
    assert ([line.text for line in rest.lines], list(rest.notes)) == (["three", "four"], ["n1"])


@pytest.mark.long
def test_top_shows_no_numbers_for_a_server_that_is_away(served: FakeCluster) -> None:
    shown = json.loads(served.run("top", "-o", "json").out)
    assert [bool(server["memory"]) for server in shown["servers"]] == [True, True, False]
    assert [row["server"] for row in shown["resources"]] == ["n1", "n1"]


def test_topology_has_the_resources_in_start_order(cluster: FakeCluster) -> None:
    lines = cluster.online().run("topology", "web", "--ascii").out.splitlines()
    assert [" ".join(line.split()) for line in lines[1:]] == [
        "group/web [ok] online on n1 servers n1,n2",
        "|- resource/web-ip [ok] active step 1 type floating-ip addresses 10.77.2.100",
        "`- resource/web-server [ok] active step 2 type application",
    ]
    assert json.loads(cluster.run("topology", "-o", "json").out)["children"][0]["runs"] == ["web"]
    for name, ref in {"n1": "server/n1", "Resource/web-ip": "resource/web-ip"}.items():
        assert json.loads(cluster.run("topology", name, "-o", "json").out)["object"] == ref


async def test_the_live_top_says_why_a_server_has_no_numbers(
    cluster: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    settings = Settings("demo", (), None, 10.0)
    connection = Connection(MemoryStore(cluster.state), KEYS, settings, SteadyClock())
    usage, state = Answers(connection, LogQuery()), await read_cluster_state(connection)
    usage.add("n1", LogBatch(note="its reader failed"))
    await _Screen(connection, state, usage, "cpu", CliContext().style)._draw()
    assert "n1: its reader failed" in capsys.readouterr().out


def test_the_live_top_asks_a_server_that_joins(cluster: FakeCluster) -> None:
    settings = Settings("demo", (), None, 10.0)
    connection = Connection(MemoryStore(cluster.online().state), KEYS, settings, SteadyClock())
    before = asyncio.run(read_cluster_state(connection))
    addresses = "addresses: {private: 10.77.1.14, public: 10.77.2.14}"
    n4 = spec(
        "Server", "n4", f"{{{addresses}, fencing: {{levels: [{{type: test-pdu, outlet: 4}}]}}}}"
    )
    assert cluster.run("apply", "-f", cluster.file("n4.yaml", n4)).code == 0
    cluster.monkeypatch.setattr("clusterctl.cli.commands.top._terminal", nullcontext)
    cluster.monkeypatch.setattr("clusterctl.cli.commands.top.REFRESH_S", 0.05)
    cluster.monkeypatch.setattr("reconciler.loops.logs.AT_ONCE", 0)  # an answer without a reader
    screen = _Screen(connection, before, Answers(connection, LogQuery()), "cpu", CliContext().style)

    async def look() -> None:
        async with asyncio.TaskGroup() as tasks:
            joined = tasks.create_task(agent(cluster, "n4"))
            tasks.create_task(screen.run())
            await until(
                lambda: "n4: the agent is busy with 0 other" in cluster.capsys.readouterr().out
            )
            screen._pressed(b"q")
            joined.cancel()

    asyncio.run(look())
    assert not cluster.records(KEYS.inquiry(""))


def test_followed_logs_say_once_that_a_server_has_gone(cluster: FakeCluster) -> None:
    cluster.online()
    settings = Settings("demo", (), None, 10.0)
    connection = Connection(MemoryStore(cluster.state), KEYS, settings, SteadyClock())
    found = Answers(connection, LogQuery(servers=("n1", "n2")))
    asyncio.run(found.look_for_agents())
    cluster.remove(KEYS.session("n2"))
    for notes in ({"n2": "the server's agent is unreachable"}, {}):
        assert asyncio.run(found.look_for_agents()) == {"n1"}
        assert found.take().notes == notes
