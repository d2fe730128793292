"""Chromium goes through the wizard, from servers without any spec to a real failover."""

import asyncio
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from clusterctl.lab import plan
from tests.clusterctl.web.configure.browser_setup import field as form_field
from tests.clusterctl.web.configure.browser_setup import press, sees, settled
from tests.support.console.chromium import Chromium, findings, screenshot
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, missing

pytestmark = [
    pytest.mark.long,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(missing()), reason=missing()),
]
ADDRESS = "10.77.2.100"
UP = """\
import sys
from clusterctl import app
from clusterctl.lab import handover
handover.hand_over = lambda lab, _: handover._write_context(lab)  # and apply nothing
sys.exit(app.run(["lab", "up", "--detach", "--profile", "no-realtime", "--dir", sys.argv[1]]))
"""


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LabUnderTest]:
    """Servers as `cluster init` and `join` leave them. They and the console have the passwords."""
    made = LabUnderTest(tmp_path / "lab")
    try:
        subprocess.run([sys.executable, "-c", UP, made.directory], check=True, timeout=200)
        monkeypatch.setenv("CLUSTERCTL_CONTEXT", str(made.directory / "context.yaml"))
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
        files = [f"/etc/clusterctl/secrets/bmc-{node.name}" for node in made.plan.servers]
        for node in made.plan.servers:
            shutil.copy(made.plan.password_file(node.name), tmp_path / f"bmc-{node.name}")
            made.output(node.name, "install", "-D", "-m600", "-t", str(tmp_path), *files)
        yield made
    finally:
        made.down()


@contextmanager
def console() -> Iterator[str]:
    try:
        yield clusterctl("console", "--print-url").stdout.strip()
    finally:
        clusterctl("console", "--stop")


@dataclass
class Walk:
    page: Any
    lab: LabUnderTest
    found: list[str] = field(default_factory=list)

    async def look(self, name: str, text: str) -> None:
        await sees(self.page, text)
        self.found += await findings(self.page)
        await screenshot(self.page, f"wizard-{name}")

    async def press(self, *names: str) -> None:
        for name in names:
            await press(self.page, name)

    def input(self, name: str) -> Any:
        return form_field(self.page, f"spec.{name}")

    async def servers_and_networks(self) -> None:
        await self.press("Wizard", "Add them with their addresses")
        await self.look("servers", self.lab.plan.server("n3").addresses["public"] + "/24")
        await self.press("Continue", "Change networks and timing")
        await self.input("timing.profile").select_option("wan")  # the browser takes its share
        await self.press("Save to the draft", "Review and apply it now", "Apply")
        await self.page.get_by_text("private: heard").nth(5).wait_for()
        await self.look("networks", "heartbeats arrive from every live server")

    async def fencing(self) -> None:
        await self.press("Continue", "Continue")
        await self.look("no-fencing", "to continue anyway")
        for node in self.lab.plan.servers:
            await self.press(f"server/{node.name}", "Add fencing", "Add an entry to levels")
            await self.input("fencing.levels[0].type").select_option("ipmi")
            for name, value in {
                "address": node.bmc_address,
                "user": plan.BMC_USER,
                "passwordFrom.file": str(self.lab.directory.with_name(f"bmc-{node.name}")),
            }.items():
                await self.input(f"fencing.levels[0].{name}").fill(value)
            await self.input("fencing.levels[0].cipherSuite").select_option("3")
            await settled(self.page)
            await self.press("Save to the draft")
        await self.press("Test now")
        await self.look("fencing", "Test now")
        assert await self.page.locator("#fencing .mark.ok").count() == 3

    async def group(self) -> None:
        await self.press("Continue", "program")
        taken = self.lab.plan.node("client").addresses["public"]
        program = "python3 -m http.server -d /proc/sys/kernel 8080"
        for name, value in {"name": "web", "address": f"{taken}/24", "line": program}.items():
            await self.page.locator(f"#recipe [name={name}]").fill(value)
        await self.look("group", "found on n1, n2, n3")
        await self.press("Create the group")
        await sees(self.page, f"{taken} is already in use")

    async def resources_and_monitors(self) -> None:
        await self.press("Wizard", "resource/web-address")
        await self.page.locator("#choices-interface option").first.wait_for(state="attached")
        await self.input("address").fill(f"{ADDRESS}/24")
        await self.press("Save to the draft")
        await self.look("resources", f"No machine answers on {ADDRESS}")
        await self.an_agent_offers_its_parameters()
        await self.press("Continue")
        await self.look("monitors", "Suggestions")
        await self.press("Continue")
        await sees(self.page, "+ monitor/web-program-check")

    async def an_agent_offers_its_parameters(self) -> None:
        await self.page.locator("[name=topic]").select_option("resource/ocf")
        await self.press("Add")
        await self.input("agent").fill("heartbeat:Dummy")
        for choice in ('agent [value="heartbeat:Dummy"]', "parameter [value=state]"):
            await self.page.locator(f"#choices-{choice}").wait_for(state="attached")
        await self.press("Cancel")

    async def confirm(self, button: str, typed: str = "") -> None:
        await self.press(button)
        if typed:
            await self.page.locator("#plan input[required]").fill(typed)
        await self.page.locator("#plan button").click()
        await self.page.locator("#plan").wait_for(state="detached")
        await self.press("Wizard")

    async def clients_reach(self, server: str) -> None:
        retries = ("--retry", "30", "--retry-all-errors", "--retry-delay", "1")
        ask = ("curl", "-s", "--ignore-content-length", *retries, f"http://{ADDRESS}:8080/hostname")
        assert await asyncio.to_thread(self.lab.output, "client", *ask) == f"{server}\n"

    async def failover(self) -> None:
        await self.look("review", "web starts on n2")
        await self.press("Apply")
        await self.clients_reach("n1")
        await self.confirm("Move the group")
        await sees(self.page, "web moved from n1 to n2", "#move")
        await sees(self.page, "not tested", "#power")
        await self.confirm("Power off n2", typed="n2")
        await self.look("failover", "web moved from n2 to n1")
        assert self.lab.bmc("n2", "status").endswith("off")
        await self.clients_reach("n1")
        await self.confirm("Power on n2")
        assert self.lab.bmc("n2", "status").endswith("on")
        await self.press("Finish")


async def test_from_an_empty_cluster_to_a_failover(lab: LabUnderTest, chromium: Chromium) -> None:
    assert "no specs were ever applied" in clusterctl("history").stderr
    with console() as url:
        walk = Walk(await chromium.open(url), lab)
        await walk.servers_and_networks()
        await walk.fencing()
        await walk.group()
        await walk.page.close()
    with console() as url:  # another process and another session
        walk.page = await chromium.open(url)
        await walk.resources_and_monitors()
        await walk.failover()
    assert walk.found == []
