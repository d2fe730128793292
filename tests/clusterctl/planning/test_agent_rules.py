"""Resource agents describe themselves, and specs are checked and explained by that."""

import asyncio
import random
from collections.abc import Mapping
from typing import Any

import pytest

from reconciler.decide.records.agent_metadata import AgentAction, AgentMetadata, AgentParameter
from reconciler.loops.agent_metadata import AgentMetadataLoop
from reconciler.loops.state import AgentState
from reconciler.ports.host import HostError
from tests.support.cli.fixtures import KEYS, FakeCluster, SteadyClock
from tests.support.loops.act_setup import Machine
from tests.support.memory_store import MemoryStore
from tests.support.resources.places import Recorder
from tests.support.simulator.ports import SimLocalState

SHARE = AgentMetadata(
    name="share",
    summary="Serves a directory",
    text="It serves one directory.\n\nOthers may read it.",
    parameters=(
        AgentParameter(name="directory", required=True, summary="Directory", text="What to serve."),
        AgentParameter(name="port", kind="integer", default="80", summary="Port"),
        AgentParameter(name="secure", kind="boolean", default="false", reloadable=True),
        AgentParameter(name="mode", kind="select", choices=("read", "write")),
        AgentParameter(name="password"),
    ),
    actions=(
        AgentAction(name="start", timeout_s=40.0),
        AgentAction(name="monitor", timeout_s=20.0, interval_s=10.0),
        AgentAction(name="monitor", timeout_s=30.0, interval_s=60.0, depth=10),
    ),
)
DATABASES = {
    f"heartbeat:{name}": AgentMetadata(
        name=name,
        parameters=(
            *(AgentParameter(name=one) for one in ("pgdata", "rep_mode", "two_node_mode")),
        ),
        actions=(AgentAction(name="promote"), AgentAction(name="demote")),
    )
    for name in ("pgsql", "pgsqlms", "galera", "redis")
}


def spec(more: str, agent: str = "heartbeat:share") -> str:
    return f"""apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: share}}
spec:
  group: web
  type: ocf
  agent: {agent}
{more}
"""


@pytest.fixture
def servers(cluster: FakeCluster) -> FakeCluster:
    """n1 and n2 have the agent `share`, n3 has none."""
    installed: dict[str, Mapping[str, AgentMetadata]] = {
        "n1": {"heartbeat:share": SHARE, **DATABASES},
        "n2": {"heartbeat:share": SHARE, **DATABASES},
        "n3": {},
    }

    async def serve(name: str) -> None:
        async def describe(agent: str) -> AgentMetadata:
            if agent not in installed[name]:
                raise HostError(f"agent {agent} is not installed")
            return installed[name][agent]

        clock: Any = SteadyClock()
        state = AgentState(
            me=name,
            keys=KEYS,
            clock=clock,
            store=MemoryStore(cluster.state, clock),
            peers=None,
            machine=Machine(name),
            events=Recorder(),
            local_state=SimLocalState({}, {}),
            rng=random.Random(1),
        )
        await asyncio.gather(state.cache.follow_run(), AgentMetadataLoop(state, describe).run())

    cluster.background += [lambda name=name: serve(name) for name in installed]
    return cluster.online()


def applied(cluster: FakeCluster, more: str, agent: str = "heartbeat:share") -> tuple[int, str]:
    result = cluster.run("apply", "-f", cluster.file("share.yaml", spec(more, agent)))
    lines = [line.partition("share.yaml:")[2] for line in result.err.splitlines()]
    return result.code, "\n".join(line for line in lines if line)


def test_good_parameters_are_taken(servers: FakeCluster) -> None:
    assert applied(servers, "  parameters: {directory: /srv, port: 81, mode: read}") == (0, "")


@pytest.mark.parametrize(
    ("more", "said"),
    [
        (
            "  parameters:\n    directory: /srv\n    prot: 81",
            "10:5  spec.parameters.prot: heartbeat:share has no parameter 'prot', did you mean",
        ),
        ("", "7:3  spec.agent: heartbeat:share needs the parameter 'directory' (Directory)"),
        ("  parameters: {directory: /s, port: x}", "expected a whole number, found 'x' [E0105]"),
        ("  parameters: {directory: /s, secure: no way}", "expected true or false, found 'no way'"),
        ("  parameters: {directory: /s, mode: wirte}", "one of read, write, did you mean 'write'?"),
        (
            "  parameters: {directory: /s}\n  monitorDepth: 5",
            "supports the check depths 0, 10 [E0105]",
        ),
    ],
)
def test_wrong_parameters_are_refused_at_their_line(
    servers: FakeCluster, more: str, said: str
) -> None:
    code, told = applied(servers, more)
    assert code == 2
    assert said in told


def test_short_time_outs_and_plain_secrets_are_warned_of(servers: FakeCluster) -> None:
    code, told = applied(
        servers, "  startTimeout: 5s\n  parameters: {directory: /srv, password: hunter2}"
    )
    assert code == 0
    assert (
        "spec.startTimeout: heartbeat:share recommends a timeout of "
        "at least 40s for its start action" in told
    )
    assert "write {file: PATH} for password" in told
    assert "hunter2" not in told


def test_an_agent_that_no_server_has_is_refused(servers: FakeCluster) -> None:
    code, told = applied(servers, "", "heartbeat:none")
    assert code == 2
    assert "spec.agent: agent heartbeat:none is not installed [E0106]" in told


def test_nothing_is_left_of_an_inquiry(servers: FakeCluster) -> None:
    applied(servers, "  parameters: {directory: /srv}")
    left = [key for key in servers.records(KEYS.root) if "inquiries" in key or "/agents/" in key]
    assert left == []


def test_an_agent_is_explained_by_the_servers(servers: FakeCluster) -> None:
    told = servers.run("explain", "resource/ocf:heartbeat:share").out
    assert "Others may read it." in told
    assert "directory <text, required> Directory" in told
    assert "mode <read | write>" in told
    assert "monitor depth 10 within 30s every 1m" in told
    told = servers.run("explain", "resource/ocf:heartbeat:share.secure").out
    assert "reloads it" in told
    wrong = servers.run("explain", "resource/ocf:heartbeat:share.prot")
    assert (wrong.code, "did you mean 'port'?" in wrong.err) == (2, True)
    missing = servers.run("explain", "resource/ocf:heartbeat:none")
    assert (missing.code, "no server has this OCF agent" in missing.err) == (2, True)


@pytest.mark.parametrize(
    ("agent", "pgdata", "is_refused"),
    [
        ("pgsql", "/srv/pg/", True),
        ("pgsqlms", "/srv/pg", True),
        ("pgsqlms", "/srv/another", False),
        ("redis", "/srv/pg", False),
    ],
)
def test_a_replicated_postgresql_keeps_its_name(
    servers: FakeCluster, agent: str, pgdata: str, is_refused: bool
) -> None:
    more = "  runs: primary-replica\n  parameters: {pgdata: /srv/pg, rep_mode: sync}"
    text = spec(more, f"heartbeat:{agent}")
    options = ("--source", "db", "--prune", "--yes", "--no-wait")
    assert servers.run("apply", "-f", servers.file("db.yaml", text), *options).code == 0
    renamed = text.replace("name: share", "name: db").replace("/srv/pg", pgdata)
    result = servers.run("apply", "-f", servers.file("db.yaml", renamed), *options)
    assert ("keep the name share [E0211]" in result.err) == is_refused, result.err


@pytest.mark.parametrize(("value", "warns"), [("true", True), ("false", False)])
def test_galera_warns_of_two_node_mode(servers: FakeCluster, value: str, warns: bool) -> None:
    more = f"  runs: all-primary\n  parameters: {{two_node_mode: {value}}}"
    path = servers.file("db.yaml", spec(more, "heartbeat:galera"))
    assert ("[W0648]" in servers.run("apply", "-f", path, "--no-wait").err) == warns


def test_an_agent_with_roles_that_is_never_promoted_is_warned_of(servers: FakeCluster) -> None:
    code, told = applied(servers, "", "heartbeat:redis")
    assert (code, "is never promoted" in told) == (0, True)


def test_an_agent_without_roles_cannot_be_promoted(servers: FakeCluster) -> None:
    code, told = applied(servers, "  runs: primary-replica\n  parameters: {directory: /srv}")
    assert (code, "has no actions promote and demote" in told) == (2, True)
