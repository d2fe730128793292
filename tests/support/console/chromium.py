"""Debian's Chromium, driven by Playwright, and the checks that hold for every page."""

import os
import shutil
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[3]
WAIT_MS = 60_000
DESK, ZOOMED, PHONE = (1280, 720), (640, 360), (360, 740)
"""At a zoom of 200 %, a page has half the width and height."""
_ARGUMENTS = (
    "--disable-background-networking",
    "--disable-gpu",
    "--font-render-hinting=none",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE *.localhost, EXCLUDE 10.*",
)
_ANONYMISE = r"""host => {
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const user = new RegExp(`[\\w.-]+@${RegExp.escape(host)}\\b`, "g");
  while (texts.nextNode()) {
    const text = texts.currentNode;
    text.data = text.data.replace(user, "alice@desk").replace(`from ${host}`, "from desk");
  }
}"""
"""Replaces the user and the machine that run the tests, which the docs must not show."""


class Chromium:
    """`faults` collects errors of scripts, violations of the CSP and answers 500."""

    def __init__(self, browser: Any) -> None:
        self._browser = browser
        self.faults: list[str] = []

    async def open(self, url: str, **options: Any) -> Any:
        """Return a page with cookies of its own. `options` are those of a Playwright context."""
        usual = {"viewport": _size(DESK), "locale": "en-GB", "ignore_https_errors": True}
        context = await self._browser.new_context(**usual | options)
        context.set_default_timeout(WAIT_MS)
        page, note = await context.new_page(), self.faults.append
        page.on("pageerror", lambda error: note(str(error)))
        page.on("console", lambda said: "Security Policy" in said.text and note(said.text))
        page.on("response", lambda answer: answer.status == 500 and note(answer.url))
        await page.goto(url)
        return page


@asynccontextmanager
async def running_chromium() -> AsyncIterator[Chromium]:
    from playwright.async_api import async_playwright, expect

    expect.set_options(timeout=WAIT_MS)
    async with async_playwright() as playwright:
        path = shutil.which("chromium")
        browser = await playwright.chromium.launch(executable_path=path, args=_ARGUMENTS)
        try:
            yield Chromium(browser)
        finally:
            await browser.close()


def _size(size: tuple[int, int]) -> dict[str, int]:
    return {"width": size[0], "height": size[1]}


async def link_is(page: Any, state: str) -> None:
    """Wait until the page says that it is live, stale, lost or ended."""
    await page.locator(f"body[data-link={state}]").wait_for()


async def findings(page: Any) -> list[str]:
    """Return what axe finds in light and dark, and the sizes at which the page is too wide."""
    from axe_playwright_python.base import AXE_SCRIPT

    found = []
    await page.evaluate(AXE_SCRIPT)
    for scheme, rules in (
        ("dark", {"runOnly": ["color-contrast"]}),
        ("light", {"rules": {"target-size": {"enabled": True}}}),
    ):
        await page.emulate_media(color_scheme=scheme)
        options = {"resultTypes": ["violations"], "preload": False, **rules}
        for one in await page.evaluate("async o => (await axe.run(o)).violations", options):
            found += [f"{page.url} {scheme} {one['id']}: {node['html']}" for node in one["nodes"]]
    for size in (PHONE, ZOOMED, DESK):
        await page.set_viewport_size(_size(size))
        if await page.evaluate("document.documentElement.scrollWidth") > size[0]:
            found.append(f"{page.url} is wider than {size[0]}")
    return found


async def screenshot(page: Any, name: str, size: tuple[int, int] = DESK) -> None:
    """Save the page in build/screenshots; with SCREENSHOTS=docs also those that the docs show."""
    file = f"console-{name}.png"
    await page.set_viewport_size(_size(size))
    await page.evaluate(_ANONYMISE, socket.gethostname())
    image = await page.screenshot(
        path=ROOT / "build/screenshots" / file, full_page=True, caret="initial"
    )
    await page.set_viewport_size(_size(DESK))
    if os.environ.get("SCREENSHOTS") == "docs":
        _keep_if_shown(file, image)


def _keep_if_shown(file: str, image: bytes) -> None:
    if any(f"images/{file}" in page.read_text() for page in ROOT.glob("docs/*/*.md")):
        (ROOT / "docs/images").mkdir(exist_ok=True)
        (ROOT / "docs/images" / file).write_bytes(image)
