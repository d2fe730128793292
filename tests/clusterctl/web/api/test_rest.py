"""The real HTTP process under the agent's loop: it comes on demand, and gives its memory back."""

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import httpx2
import pytest

from reconciler.config import AgentConfig
from reconciler.loops import sidecars
from specs.listener import ListenerSpec
from tests.clusterctl.web.api.fixtures import V1, World
from tests.support.cli.fixtures import KEYS
from tests.support.notices.given import running, until
from tests.support.ports import free_port

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


def process() -> Path | None:
    children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    for folder in (Path("/proc", pid) for pid in children):
        with suppress(OSError):
            if "hasty_web" in (folder / "cmdline").read_text():
                return folder
    return None


async def test_the_process_comes_on_demand_and_rests_with_its_ports_open(world: World) -> None:
    world.cluster.monkeypatch.setattr(sidecars, "WEB", "tests.clusterctl.web.api.hasty_web")
    wakes, said, folder, to = [], [], world.cluster.directory, world.site.connection

    def new_wake() -> asyncio.Event:
        wakes.append(asyncio.Event())
        return wakes[-1]

    events = SimpleNamespace(emit=lambda name, **_: said.append(name))
    state = SimpleNamespace(me="n1", specs=None, keys=KEYS, store=to.store, clock=to.clock)
    vars(state).update(events=events, new_wake=new_wake, new_spec_wake=new_wake)
    events.mark_notified = state.snapshot = lambda: None
    never_asked = (f"http://127.0.0.1:{free_port()}",)
    config = AgentConfig(cluster="demo", server="n1", endpoints=never_asked, run_directory=folder)
    mounts = {"http://socket": httpx2.AsyncHTTPTransport(uds=str(folder / "api.sock"))}
    client = httpx2.AsyncClient(mounts=mounts, timeout=90, headers={"Connection": "close"})
    async with running(sidecars.Sidecars(state, config, events, "0").run()), client:
        await until((folder / "api.sock").exists)
        assert (await client.get(f"http://socket{V1}/me")).json()["name"] == "root@n1"
        await until(lambda: process() is None)

        spec = ListenerSpec(port=free_port(), serve=("api", "groups"))
        state.specs = SimpleNamespace(revision=1, notifiers={}, servers={}, resources={})
        state.specs.witnesses = frozenset()
        state.specs.listeners = {"main": SimpleNamespace(spec=spec)}
        for wake in wakes:
            wake.set()
        await until(lambda: world.cluster.records(KEYS.listener_status("n1", "main")))
        url, first = f"http://127.0.0.1:{spec.port}", process()
        assert (await client.get(f"{url}{V1}/me")).status_code == 401
        await until(lambda: "argon2" not in (first / "maps").read_text())
        assert (await client.get(f"{url}/groups/web")).json()["server"] == "n1"
        assert "grpc" not in (first / "maps").read_text()
        assert (await client.get(f"http://socket{V1}/me")).is_success
        assert (process(), said) == (first, ["listener_opened"])
