"""`make bench ARGS=console`: how fast the console is in Chromium, and what it costs a server.

The 200 browsers are TLS connections that read the stream of the first page, while a group moves
every few seconds. Run it alone: Chromium drops its requests when another lab adds an interface.
"""

import asyncio
import ssl
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any

import httpx2

from clusterctl.client.settings import Choice, resolve
from clusterctl.lab.demo.console import login_link, open_console
from clusterctl.lab.demo.story import Lab, events_since
from clusterctl.lab.plan import load
from tests.benchmarks import machine, place
from tests.support.console.chromium import Chromium, link_is, running_chromium

BROWSERS, SECONDS, MOVE_EVERY_S = 200, 10.0, 3.0
Run = dict[str, Any]

_FIRST_VIEW = """async () => {
  while (!performance.getEntriesByName("first-contentful-paint").length)
    await new Promise(requestAnimationFrame);
  const [page] = performance.getEntriesByType("navigation");
  const files = [page, ...performance.getEntriesByType("resource")];
  const [paint] = performance.getEntriesByName("first-contentful-paint");
  return [page.responseEnd, paint.startTime, files.reduce((sum, f) => sum + f.transferSize, 0)];
}"""
_AWAIT_ONLINE = """cell => { window.seen = new Promise(resolve => new MutationObserver(() => {
  if (document.getElementById(cell).querySelector(".owner.ok"))
    requestAnimationFrame(() => resolve(Date.now()));
}).observe(document.body, {subtree: true, childList: true, attributes: true})); }"""


def measure(runs: int) -> Iterator[Run]:
    found: list[Run] = []

    async def in_browser() -> None:
        async with running_chromium() as chromium:
            async for run in _while_used(lab, chromium, pid, runs):
                found.append(run)  # noqa: PERF401 - kept if a later one fails

    with place.lab_of("default", place.web_specs()) as lab:
        place.settle(lab, "web")
        open_console(lab)
        pid = _http_process(lab)
        cost = machine.cost_of({pid: ""}, SECONDS)[pid]
        yield {"benchmark": "console-idle-cpu", "value": cost.cpu}
        yield {"benchmark": "console-idle-memory", "value": cost.pss, "rss": cost.rss}
        try:
            asyncio.run(in_browser())
        finally:
            yield from found


def _http_process(lab: Lab) -> int:
    for listing in (load(lab.directory).cgroup / "n1").rglob("cgroup.procs"):
        for pid in listing.read_text().split():
            with suppress(OSError):
                if b"clusterctl.web" in Path("/proc", pid, "cmdline").read_bytes():
                    return int(pid)
    raise TimeoutError("n1 has no HTTP process")


async def _move(lab: Lab, number: int) -> None:
    await asyncio.to_thread(lab.clusterctl, "move", "web", "--to", _destination(number))


def _destination(number: int) -> str:
    return ("n2", "n1")[number % 2]


async def _while_used(lab: Lab, chromium: Chromium, pid: int, runs: int) -> AsyncIterator[Run]:
    link = await asyncio.to_thread(login_link, lab)
    page = await chromium.open("about:blank")
    began = time.monotonic()
    await page.goto(link)
    await link_is(page, "live")
    yield {"benchmark": "console-cold", "value": round(1000 * (time.monotonic() - began))}
    cookies = await page.context.storage_state()
    for number in range(runs):
        # As after a login. Without a fresh pass, an unmeasured page would fill the cache first.
        first = await page.evaluate("withKey(location.href)")
        fresh = await chromium.open(first, storage_state=cookies)  # with an empty cache
        await link_is(fresh, "live")
        html, painted, size = await fresh.evaluate(_FIRST_VIEW)
        await fresh.context.close()
        spent = {"TLS and HTML": round(html), "style and paint": round(painted - html)}
        yield {"benchmark": "console-first-view", "value": round(painted), "spent": spent}
        yield {"benchmark": "console-wire", "value": round(size / 1024, 1)}
        await page.evaluate(_AWAIT_ONLINE, f"web@{_destination(number)}")
        await _move(lab, number)
        seen = await asyncio.wait_for(page.evaluate("window.seen"), 60) / 1000
        events = await asyncio.to_thread(events_since, lab, seen - 10)
        online = max(one["at_wall"] for one in events if one["name"] == "group_online")
        yield {"benchmark": "console-change", "value": round(1000 * (seen - online))}
    cost = await _crowd(lab, page.url, _whole_cookies(cookies), pid, runs)
    yield {"benchmark": "console-200-cpu", "value": cost.cpu}
    yield {"benchmark": "console-200-memory", "value": cost.pss}


def _whole_cookies(state: Mapping[str, Any]) -> str:
    """Return a Cookie header. A browser keeps the second half of its session in `localStorage`."""
    items = (item for origin in state["origins"] for item in origin["localStorage"])
    keys = {item["name"]: item["value"] for item in items}
    return "; ".join(f"{c['name']}={c['value']}{keys.get(c['name'], '')}" for c in state["cookies"])


async def _crowd(lab: Lab, url: str, cookie: str, pid: int, moves: int) -> machine.Cost:
    authority = resolve(Choice(context=str(lab.directory / "context.yaml"))).tls.ca
    client = httpx2.AsyncClient(
        verify=ssl.create_default_context(cafile=authority),
        headers={"Accept": "text/event-stream", "Cookie": cookie},
        limits=httpx2.Limits(max_connections=None),
        timeout=30,
        trust_env=False,
    )
    changes = [0] * BROWSERS

    async def read(number: int, answer: httpx2.Response) -> None:
        async for part in answer.raise_for_status().aiter_raw():
            changes[number] += part.count(b"event: parts")

    async with client, AsyncExitStack() as streams, asyncio.TaskGroup() as group:
        answers = [await streams.enter_async_context(client.stream("GET", url)) for _ in changes]
        readers = [group.create_task(read(*one)) for one in enumerate(answers)]
        cost = group.create_task(asyncio.to_thread(machine.cost_of, {pid: ""}, SECONDS))
        while not cost.done():
            await asyncio.gather(_move(lab, moves), asyncio.sleep(MOVE_EVERY_S))
            moves += 1
        if min(changes) < 2:  # a loaded machine may not have sent the last move yet
            await asyncio.wait(readers, timeout=SECONDS)
        ended = sum(reader.done() for reader in readers)
        for reader in readers:
            reader.cancel()
    if (blind := sum(count < 2 for count in changes)) or ended:
        raise TimeoutError(f"{blind} browsers have seen no change; {ended} streams have ended")
    return cost.result()[pid]
