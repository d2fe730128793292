"""Reboots, shutdowns, mirror operations and the support archive, in Chromium on a systemd lab."""

import asyncio
import tarfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from clusterctl.lab.demo.console import login_link, open_console
from clusterctl.lab.demo.story import Lab
from tests.support.actions.typed import PATIENCE_S, ctl, events, owners, shown, until_well
from tests.support.console.chromium import Chromium, link_is, screenshot
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_systemd_lab
from tests.support.mirror.mirror_lab_setup import SPECS
from tests.support.mirror.operator_lab_setup import is_in, mirror, online, row, rows

pytestmark = [pytest.mark.timeout(900), *needs_systemd_lab, pytest.mark.long]

SERVERS = ("n1", "n2", "n3")
DISK = "/mirror/data"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("console") / "d"
    with LabUnderTest.running(directory, "--systemd", "--profile", "wan") as made:
        (directory / "specs.yaml").write_text(SPECS)
        ctl("apply", "-f", str(directory / "specs.yaml"))
        open_console(Lab(directory))
        yield made


class Admin:
    """An administrator who is logged in to the console."""

    def __init__(self, page: Any, lab: LabUnderTest) -> None:
        self.page, self.lab = page, lab

    async def go(self, path: str) -> None:
        await self.page.goto("/".join(self.page.url.split("/")[:3]) + path)
        await link_is(self.page, "live")

    async def sees(self, text: str, within: str = "main") -> None:
        await self.page.locator(within).get_by_text(text).first.wait_for()

    async def plans(self, path: str, button: str, card: str = "") -> None:
        """Press a button in the heading of a page, or in the card of one side of the mirror."""
        await self.go(path)
        side = self.page.get_by_role("heading", name=card)
        place = self.page.locator("#sides section", has=side) if card else self.page
        await place.get_by_role("link", name=button, exact=True).first.click()
        await self.page.locator("#plan").wait_for()

    async def confirms(self, plan: str, name: str = "") -> None:
        """Submit the plan that contains the text `plan`, with a new login link if asked for one."""
        await self.sees(plan, "#plan")
        if name:
            await self.page.get_by_label(f"Type {name} to confirm").fill(name)
        async with self.page.expect_navigation():
            await self.page.locator("#plan button").click()
        if await (proof := self.page.get_by_label("The link that this command prints")).count():
            await proof.fill(await asyncio.to_thread(login_link, Lab(self.lab.directory)))
            async with self.page.expect_navigation():
                await self.page.keyboard.press("Enter")
        assert "/act/" not in self.page.url, await self.page.locator("main").inner_text()

    async def chooses(self, label: str, option: str) -> None:
        """Choose an option, and wait for the plan that results from it."""
        old = await self.page.locator("#plan").element_handle()
        await self.page.get_by_label(label).select_option(label=option)
        await old.wait_for_element_state("hidden")

    async def succeeds(self, result: str = "") -> None:
        await self.page.locator("#result.ok", has_text=result).wait_for()


@pytest.fixture
async def admin(
    lab: LabUnderTest, chromium: Chromium, request: pytest.FixtureRequest
) -> AsyncIterator[Admin]:
    await asyncio.to_thread(until_well)
    page = await chromium.open(await asyncio.to_thread(login_link, Lab(lab.directory)))
    await link_is(page, "live")
    yield Admin(page, lab)
    await screenshot(page, request.node.name)
    await asyncio.to_thread(ctl, "events", "--since", "3m")


def boots() -> dict[str, str]:
    return {server["name"]: server["bootId"] for server in shown("status")["servers"]}


def until_off(lab: LabUnderTest, *servers: str) -> None:
    eventually(lambda: all(lab.server(s)["power"] == "off" for s in servers), "off", PATIENCE_S)


def until_rebooted(before: dict[str, str], *servers: str) -> None:
    """Wait until these servers have new boot ids and all is well. The others must keep theirs."""

    def have_booted() -> bool:
        status = ctl("status", "-o", "json", code=None)
        return "bootId" in status and not any(before[name] in status for name in servers)

    eventually(have_booted, "the servers have rebooted", PATIENCE_S)
    until_well()
    assert {name for name, boot in boots().items() if boot != before[name]} == set(servers)


async def test_the_archive_has_the_logs_of_every_server(admin: Admin, tmp_path: Path) -> None:
    await admin.go("/health")
    await admin.page.get_by_role("link", name="Support archive").click()
    async with admin.page.expect_download() as download:
        await admin.page.get_by_role("button", name="Download").click()
    await (await download.value).save_as(tmp_path / "archive")
    with tarfile.open(tmp_path / "archive") as archive:
        files = {one.name.partition("/")[2]: archive.extractfile(one).read() for one in archive}
    assert b"missing:" not in files["README.txt"]
    assert b"group_online" in files["timeline.txt"]
    for server in SERVERS:
        assert files[f"logs/{server}/clusterctl-agent.log"]
        password = admin.lab.plan.password_file(server).read_bytes().strip()
        assert not any(password in text for text in files.values())


async def test_a_mirror_is_verified_copied_and_isolated(admin: Admin) -> None:
    await admin.plans(DISK, "Verify")
    await admin.confirms("both copies are compared")
    await admin.succeeds()
    await admin.sees("both sides are identical", "#mirror")
    await admin.plans(DISK, "Limit the copy rate")
    await admin.chooses("Rate limit", "50.0 MiB/s")
    await admin.confirms("the rate limit applies")
    await admin.succeeds("limited to 50MiB/s")
    await admin.plans(DISK, "Resynchronise")
    await admin.chooses("Method", "Copy everything")
    await admin.confirms("n1 copies all blocks")
    await admin.succeeds("all data is being copied")
    await asyncio.to_thread(is_in, "in-sync")
    await admin.plans(DISK, "Isolate", "n2")
    await admin.confirms("n2 becomes a snapshot")
    await admin.succeeds()
    await asyncio.to_thread(is_in, "alone")
    await admin.plans(DISK, "End the isolation", "n2")
    await screenshot(admin.page, "mirror-isolated")
    await admin.confirms("the snapshot on n2 is overwritten")
    await admin.succeeds()
    await asyncio.to_thread(is_in, "in-sync")


async def test_an_outdated_side_is_promoted_and_the_other_discarded(admin: Admin) -> None:
    lab = admin.lab
    await asyncio.to_thread(row, lab, "n1", "kept")
    await asyncio.to_thread(ctl, "mirror", "isolate", "data")
    await asyncio.to_thread(is_in, "alone")
    await asyncio.to_thread(row, lab, "n1", "lost")
    await asyncio.to_thread(ctl, "fence", "n1", "--yes-i-mean", "n1")
    await (
        admin.page.get_by_text("Live from n2")
        .or_(admin.page.get_by_text("Live from n3"))
        .wait_for()
    )
    await admin.plans(DISK, "Force-promote", "n2")
    await admin.sees("This would be refused", "#plan")
    await admin.page.get_by_label("I accept that acknowledged data may be lost").check()
    await admin.sees("What will happen", "#plan")
    await screenshot(admin.page, "mirror-promote")
    await admin.confirms("the copy on n2 becomes the valid one", "n2")
    await admin.succeeds()
    await asyncio.to_thread(online, "n2")
    assert await asyncio.to_thread(rows, lab, "n2") == {"kept"}
    await admin.plans("/server/n1", "Power on")
    await admin.confirms("through its fence device")
    await asyncio.to_thread(is_in, "split-brain")
    await admin.plans(DISK, "Discard its data", "n1")
    await screenshot(admin.page, "mirror-discard")
    await admin.confirms("n1 is overwritten", "n1")
    await admin.succeeds()
    await asyncio.to_thread(is_in, "in-sync")
    assert (await asyncio.to_thread(mirror))["forcedBy"] is None
    await asyncio.to_thread(ctl, "move", "db", "--to", "n1")
    assert await asyncio.to_thread(rows, lab, "n1") == {"kept"}


async def test_the_server_of_the_console_is_rebooted(admin: Admin) -> None:
    await admin.sees("Live from n1", "header")
    before = await asyncio.to_thread(boots)
    fences = await asyncio.to_thread(events, "fence_requested")
    await admin.plans("/server/n1", "Reboot")
    await screenshot(admin.page, "reboot")
    await admin.confirms("db", "n1")
    await admin.sees("server reboot")
    await screenshot(admin.page, "rebooting")
    await asyncio.to_thread(until_rebooted, before, "n1")
    assert await asyncio.to_thread(owners) == {"db": "n2"}
    assert await asyncio.to_thread(events, "fence_requested") == fences
    await link_is(admin.page, "live")
    await admin.sees("online", ".heading")


async def test_a_server_is_shut_down_but_not_a_second_one(admin: Admin) -> None:
    fences = await asyncio.to_thread(events, "fence_requested")
    await admin.plans("/server/n3", "Shut down")
    await admin.confirms("What will happen", "n3")
    await asyncio.to_thread(until_off, admin.lab, "n3")
    await admin.sees("offline", ".heading")
    await screenshot(admin.page, "shut-down")
    await admin.plans("/server/n2", "Shut down")
    await admin.sees("This would be refused", "#plan")
    await admin.plans("/server/n3", "Power on")
    await admin.confirms("through its fence device")
    await asyncio.to_thread(until_well)
    assert await asyncio.to_thread(events, "fence_requested") == fences


@pytest.mark.parametrize("button", ["Shut down all", "Reboot all"])
async def test_the_whole_cluster_goes_down_and_returns(admin: Admin, button: str) -> None:
    lab, status = admin.lab, await asyncio.to_thread(shown, "status")
    before = await asyncio.to_thread(boots)
    fences = await asyncio.to_thread(events, "fence_requested")
    placed = await asyncio.to_thread(owners)
    await asyncio.to_thread(row, lab, placed["db"], "saved")
    await admin.plans("/", button)
    await screenshot(admin.page, "shutdown-all")
    await admin.confirms("db", status["cluster"])
    if button == "Shut down all":
        await asyncio.to_thread(until_off, lab, *SERVERS)
        await link_is(admin.page, "lost")
        await screenshot(admin.page, "all-off")
        # Each command waits for a boot, which ends only when the store has a quorum.
        starts = (asyncio.to_thread(clusterctl, "lab", "power", name, "on") for name in SERVERS)
        await asyncio.gather(*starts)
    await asyncio.to_thread(until_rebooted, before, *SERVERS)
    assert await asyncio.to_thread(owners) == placed
    assert "saved" in await asyncio.to_thread(rows, lab, placed["db"])
    assert await asyncio.to_thread(events, "fence_requested") == fences
    await admin.page.get_by_role("heading", name="The cluster is healthy").wait_for()
