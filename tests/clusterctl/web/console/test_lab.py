"""Chromium on the lab that `demo --console` leaves: a crash, operations, and a lost quorum."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from clusterctl.lab.demo.console import login_link
from clusterctl.lab.demo.story import Lab
from tests.support.console.chromium import PHONE, Chromium, findings, link_is, screenshot
from tests.support.lab.lab_under_test import LabUnderTest, missing

pytestmark = [
    pytest.mark.long,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(missing()), reason=missing()),
]
MAIL = """\
apiVersion: clusterctl/v1
kind: Group
metadata: {name: mail}
spec: {servers: [n3, n2]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: mail-queue}
spec: {group: mail, type: application, command: [sh, -c, "echo '<script>1</script>'; sleep 9999"]}
"""


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[tuple[Lab, str]]:
    lab = Lab(tmp_path / "lab")
    try:
        printed = lab.clusterctl("demo", "--console", "--dir", str(lab.directory), timeout_s=300)
        (tmp_path / "mail.yaml").write_text(MAIL)
        lab.clusterctl("apply", "-f", str(tmp_path / "mail.yaml"))
        # The demo has cost the group two servers. A third within a minute would raise a warning.
        lab.clusterctl("clear", "group/web")
        lab.clusterctl("move", "web", "--to", "n1")  # the server of the console
        yield lab, re.findall(r"https://\S+code=\S+", printed)[0]
    finally:
        LabUnderTest(lab.directory).down()


async def go(page: Any, path: str) -> None:
    await page.goto("/".join(page.url.split("/")[:3]) + path)
    await link_is(page, "live")


async def sees(page: Any, element: str, text: str) -> None:
    await page.locator(f'[id="{element}"]').get_by_text(text).first.wait_for()


async def serving(page: Any) -> str:
    return str((await page.get_by_text("Live from").text_content()).split()[-1])


async def operate(page: Any, path: str, button: str, plan: str) -> None:
    await go(page, path)
    await page.locator(".heading").get_by_role("link", name=button, exact=True).click()
    await sees(page, "plan", plan)
    if button == "Fence":
        await page.get_by_label("Type the server's name").fill(path.rpartition("/")[2])
    await page.locator("#plan button").click()
    await page.locator("#plan").wait_for(state="detached")
    if button not in ("Fence", "Pause", "Resume"):
        await page.locator("#result.ok").wait_for()


async def the_server_of_the_console_dies(page: Any, lab: Lab) -> None:
    assert await serving(page) == "n1"
    await sees(page, "web@n1", "online")
    await asyncio.to_thread(lab.lab, "bmc", "n1", "dead")
    await asyncio.to_thread(lab.lab, "crash", "n1")
    await page.get_by_text(re.compile("Live from n[23]")).wait_for()
    await sees(page, "web@n1", "blocked")
    await sees(page, "attention", "clusterctl fence confirm n1")
    await sees(page, "support", "failed")
    await screenshot(page, "blocked")
    await page.evaluate("window.wasNotReloaded = true")
    await asyncio.to_thread(lab.lab, "bmc", "n1", "ok")
    await sees(page, "web@n2", "online")
    await page.get_by_role("heading", name="The cluster is healthy").wait_for()
    assert await page.evaluate("window.wasNotReloaded")


async def each_operation_works(page: Any, lab: Lab) -> None:
    await page.locator('[id="web@n1"] a').click()
    await sees(page, "plan", "Expect an outage of about")
    await screenshot(page, "plan")
    await page.locator("#plan button").click()
    await page.locator("#result.ok").wait_for()
    await operate(page, "/group/web", "Clear failures", "What will happen")
    await operate(page, "/server/n1", "Fence", "web stops on n1 and starts on n2")
    # A session that came from another server has to prove anew who it is.
    await page.locator("[name=current_password]").fill(await asyncio.to_thread(login_link, lab))
    await page.keyboard.press("Enter")
    await sees(page, "web@n2", "online")
    await sees(page, "server:n1", "fenced")
    await go(page, "/act/fence-on?target=server/n1")
    await page.locator("#plan button").click()
    await page.locator(".heading .mark.ok").wait_for()
    await operate(page, "/group/mail", "Stop", "mail stops on n3 and stays down")
    await operate(page, "/group/mail", "Start", "mail starts on n3")
    await operate(page, "/server/n3", "Drain", "mail stops on n3 and starts on n2")
    await sees(page, "mail@n2", "online")
    await operate(page, "/server/n3", "End the drain", "What will happen")
    await operate(page, "/", "Pause", "nothing is recovered")
    await sees(page, "paused", "has paused the cluster")
    await operate(page, "/", "Resume", "What will happen")
    await page.get_by_role("heading", name="The cluster is healthy").wait_for()


async def the_calm_cluster_is_shown(page: Any) -> None:
    await sees(page, "mail@n3", "online")
    await screenshot(page, "cluster")
    await screenshot(page, "phone", PHONE)
    await page.get_by_role("link", name="web from n2 to").last.click()  # the crash of the demo
    await sees(page, "stages", "Fencing")
    await screenshot(page, "timeline")
    for path in ("/server/n1", "/group/web", "/events", "/health", "/logs/group/mail"):
        await go(page, path)
    assert "<script>1</script>" in await page.locator("pre").inner_text()
    assert await findings(page) == []
    for language, theme in (("ja", "dark"), ("zh-Hans", "light"), ("en", "auto")):
        await go(page, f"/login/preferences?language={language}&theme={theme}")
        await screenshot(page, language)


async def test_a_night_at_the_console(demo: tuple[Lab, str], chromium: Chromium) -> None:
    lab, link = demo
    page = await chromium.open(link)
    try:
        await link_is(page, "live")
        await the_calm_cluster_is_shown(page)
        await the_server_of_the_console_dies(page, lab)
        await each_operation_works(page, lab)
        for server in {"n1", "n2", "n3"} - {await serving(page)}:
            await asyncio.to_thread(lab.lab, "bmc", server, "dead")
            await asyncio.to_thread(lab.lab, "crash", server)
        await link_is(page, "stale")
        await page.reload()
        await sees(page, "stale", "No quorum")
        assert await page.locator("[data-changes]").count() == 0
    except Exception:  # raised again after the screenshot
        with suppress(Exception):  # Playwright's errors would hide the first one
            await screenshot(page, "failure")
        raise
    await screenshot(page, "no-quorum")
