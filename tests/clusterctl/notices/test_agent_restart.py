"""`/groups/NAME` bridges a restart of the agent, but never says yes for a group that has left."""

import asyncio
import socket
import time

import pytest

from clusterctl.web import handover
from clusterctl.web.groups import Grant, GroupsEndpoint
from reconciler.adapters.linux.local_state import FileLocalState
from reconciler.decide.local.serving import AGENT_RESTART_S, is_being_adopted, valid_without_agent
from reconciler.decide.records import Phase
from tests.support.decide.build import Scene
from tests.support.notices.given import FakeAgent, until

LATER = time.monotonic() + 86400


@pytest.fixture
def agent(tmp_path):
    found = FakeAgent()
    folders = {"state_directory": tmp_path, "run_directory": tmp_path}
    config = found.setup.config.model_copy(update=folders)
    found.setup = found.setup.model_copy(update={"config": config})
    FileLocalState(tmp_path, tmp_path).save_started("web", {"epoch": 3})
    return found


async def granted(endpoint, agent, reason, **later):
    agent.answers = {"serving": {"web": reason}, "grants": {"granted": {}, "adopting": [], **later}}
    endpoint._groups.add("web")
    return (await endpoint._ask())[1]


def test_how_long_a_yes_outlives_the_agent():
    scene = Scene().own("n1").local("web", Phase.ONLINE)
    assert valid_without_agent(scene.snapshot(), "web") == scene.now + AGENT_RESTART_S
    snapshot = scene.own("n1", on_store_loss="stop").snapshot()
    assert valid_without_agent(snapshot, "web") == scene.proof_at + snapshot.specs.timing.dead_man
    scene.own("n1").group("web", proofs=["released", "none"])
    assert valid_without_agent(scene.snapshot(), "web") is None
    assert is_being_adopted(scene.local("web", Phase.STARTING).snapshot(), "web")
    assert not is_being_adopted(scene.own("n2", epoch=2).snapshot(), "web")


async def test_the_last_yes_ends_with_the_epoch(agent, tmp_path):
    endpoint = GroupsEndpoint(agent)
    assert not await granted(endpoint, agent, None, granted={"web": (3, LATER)})
    agent.is_gone = True
    assert endpoint.grants() == {"web": (3, LATER)}
    FileLocalState(tmp_path, tmp_path).drop_epoch("web", 3)
    assert endpoint.grants() == {}


async def test_the_last_yes_ends_with_a_stop_that_keeps_the_epoch(agent, tmp_path):
    """An isolated server that has stopped everything is not reset, and its groups expire."""
    endpoint = GroupsEndpoint(agent)
    endpoint.inherit({"web": Grant(3, LATER)})
    assert endpoint.grants()
    FileLocalState(tmp_path, tmp_path).save_started("web", None)
    assert endpoint.grants() == {}


async def test_a_no_or_the_time_ends_it_too(agent):
    endpoint = GroupsEndpoint(agent)
    await granted(endpoint, agent, None, granted={"web": (3, LATER), "old": (1, 0.0)})
    await granted(endpoint, agent, "it is frozen")
    endpoint.inherit({"old": Grant(1, 0.0)})
    agent.is_gone = True
    assert endpoint.grants() == {}


async def test_an_inherited_yes_counts_only_while_the_new_agent_adopts(agent):
    endpoint = GroupsEndpoint(agent)
    endpoint.inherit({"web": Grant(3, LATER)})
    assert await granted(endpoint, agent, "starting", adopting=["web"])
    assert not await granted(endpoint, agent, "stopping")
    assert not await granted(endpoint, agent, "starting", adopting=["web"])


async def test_ports_and_grants_reach_the_successor(tmp_path):
    assert handover.take(tmp_path) == ([], {})
    with socket.create_server(("127.0.0.1", 0)) as port:
        grants = {"web": Grant(3, LATER)}
        offer = asyncio.create_task(handover.offer(tmp_path, [port.fileno()], grants))
        await until((tmp_path / handover.SOCKET).exists)
        (taken,), inherited = await asyncio.to_thread(handover.take, tmp_path)
        await offer
        with taken:
            assert (taken.getsockname(), inherited) == (port.getsockname(), grants)
