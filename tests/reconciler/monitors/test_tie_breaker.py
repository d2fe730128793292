"""A pair's tie-breaker targets, probed by the real probe process."""

import asyncio
import socket

import pytest

from reconciler.adapters import tie_breaker
from reconciler.plugin import MonitorType, Site, installed
from reconciler.ports.probes import Sample
from specs.monitor import Monitor
from tests.support.monitors.watch import Watch
from tests.support.resources.memory_host import MemoryHost


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tie_breaker, "TIMEOUT", "20s")


async def reaches(watch: Watch, *targets: str) -> bool:
    async def sample(monitor: Monitor) -> Sample:
        assert isinstance(monitor.spec, MonitorType)
        return await monitor.spec.sample(Site("m", "n1", MemoryHost(), watch.probes, {}))

    return await tie_breaker.reaches_any(installed(), sample, targets)


@pytest.mark.integration
async def test_an_address_answers_a_ping(watch: Watch) -> None:
    assert await reaches(watch, "127.0.0.1")


@pytest.mark.parametrize("status", [200, 302, 404, 503])
async def test_any_status_of_one_url_is_an_answer(watch: Watch, status: int) -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 %d X\r\nContent-Length: 7\r\n\r\n" % status)
        writer.close()

    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        refusing = f"http://127.0.0.1:{unused.getsockname()[1]}/"
        assert not await reaches(watch, refusing)
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            assert await reaches(watch, refusing, f"http://127.0.0.1:{port}/")
