"""Real probes in their own process. One that hangs, forks or floods ends with its time-out."""

import asyncio
import os
import signal
import ssl
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from reconciler.adapters.linux import probes as adapter
from reconciler.adapters.linux.probes import LinuxProbes
from reconciler.ports.probes import ProbeUnavailable, Sample
from tests.reconciler.monitors.probes_setup import (
    DEADLINE_S,
    answer_of,
    is_alive,
    self_signed,
    until,
)
from tests.support.lab.veth_pair import Namespace, why_not
from tests.support.manual_timeouts import ManualTimeouts

PATIENCE_S = (0.5, 2.0, 8.0, DEADLINE_S)
"""For probes that use up their timeout: the next one is tried if the machine was too slow."""
PYTHON = sys.executable


@pytest.fixture
async def probes() -> AsyncIterator[LinuxProbes]:
    made = LinuxProbes()
    yield made
    made.close()


async def run(probes: LinuxProbes, *command: str, timeout_s: float = DEADLINE_S) -> Sample:
    return await probes.run("command", {"command": list(command)}, timeout_s)


def numbers(path: Path) -> list[int]:
    return [int(line) for line in path.read_text().split()] if path.exists() else []


async def timed_out(probes: LinuxProbes, script: str, pids: Path, count: int) -> list[int]:
    """Let a script time out after it has listed that many processes, and return them."""
    for seconds in PATIENCE_S:
        pids.unlink(missing_ok=True)  # noqa: ASYNC240 - a local file
        sample = await run(probes, "sh", "-c", script, timeout_s=seconds)
        assert sample.healthy is False
        # On a starved machine, the holder is killed before it can answer.
        has_answered = f"did not finish within {seconds:g} s" in sample.reason
        if has_answered and len(found := numbers(pids)) == count:
            return found
    pytest.fail(f"the script was never timed out with its processes: {sample.reason}")


async def test_the_exit_code_of_a_command_is_its_answer(probes: LinuxProbes) -> None:
    good = await run(probes, "sh", "-c", "echo fine")
    assert (good.healthy, good.output) == (True, "fine\n")
    bad = await run(probes, "sh", "-c", "echo broken >&2; exit 3")
    assert (bad.healthy, bad.reason, bad.output) == (False, "exit code 3", "broken\n")
    killed = await run(probes, "sh", "-c", "kill -9 $$")
    assert (killed.healthy, killed.reason) == (False, "ended by signal 9")


async def test_other_exit_codes_may_be_fine(probes: LinuxProbes) -> None:
    settings = {"command": ["sh", "-c", "exit 3"], "success": [0, 3]}
    assert (await probes.run("command", settings, DEADLINE_S)).healthy


async def test_a_command_that_cannot_be_executed_says_nothing(probes: LinuxProbes) -> None:
    sample = await run(probes, "/nowhere/program")
    assert sample.healthy is None
    assert "No such file" in sample.reason


async def test_everything_that_a_hanging_command_forked_dies_with_its_time(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    pids = tmp_path / "pids"
    script = f"for own in setsid env setsid; do $own sleep 600 & echo $! >> {pids}; done; wait"
    assert not any(map(is_alive, await timed_out(probes, script, pids, 3)))


async def test_what_a_good_command_left_behind_dies_too(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    pids = tmp_path / "pids"
    sample = await run(probes, "sh", "-c", f"setsid sleep 600 & echo $! > {pids}; exit 0")
    assert sample.healthy
    (pid,) = numbers(pids)
    assert not is_alive(pid)


async def test_a_command_that_ignores_signals_dies_as_well(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    pids = tmp_path / "pids"
    trap = f"trap '' TERM INT HUP; echo $$ > {pids}; while :; do sleep 1; done"
    (pid,) = await timed_out(probes, trap, pids, 1)
    assert not is_alive(pid)


async def test_a_flood_of_output_is_a_failure_and_is_not_kept(probes: LinuxProbes) -> None:
    sample = await run(probes, "sh", "-c", "while :; do echo flood flood flood; done")
    assert sample.healthy is False
    assert "wrote more than" in sample.reason
    assert len(sample.output) <= 2000


async def test_a_hanging_probe_does_not_delay_the_others(probes: LinuxProbes) -> None:
    slow = asyncio.ensure_future(run(probes, "sleep", "600", timeout_s=60.0))
    assert (await run(probes, "true")).healthy
    assert not slow.done()
    slow.cancel()
    await asyncio.wait([slow])


async def test_a_frozen_probe_process_is_replaced_and_leaves_nothing(
    probes: LinuxProbes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert (await run(probes, "true")).healthy
    timeouts = ManualTimeouts(monkeypatch, adapter)
    pids = tmp_path / "pids"
    asked = asyncio.ensure_future(run(probes, "sh", "-c", f"echo $$ > {pids}; sleep 600"))
    await until(lambda: numbers(pids))
    process = probes._process
    assert process is not None
    assert process._pid is not None
    os.kill(process._pid, signal.SIGSTOP)
    assert timeouts.delays == [DEADLINE_S + adapter.ANSWER_MARGIN_S]
    timeouts.expire_latest()
    with pytest.raises(ProbeUnavailable, match="hung and was killed"):
        await asked
    (pid,) = numbers(pids)
    await until(lambda: not is_alive(pid))
    assert (await run(probes, "true")).healthy


async def test_commands_die_with_the_agent(probes: LinuxProbes, tmp_path: Path) -> None:
    pids = tmp_path / "pids"
    asked = asyncio.ensure_future(run(probes, "sh", "-c", f"echo $$ > {pids}; sleep 600"))
    await until(lambda: numbers(pids))
    probes.close()
    with pytest.raises(ProbeUnavailable):
        await asked
    (pid,) = numbers(pids)
    await until(lambda: not is_alive(pid))


# -- http --------------------------------------------------------------------------------------


@asynccontextmanager
async def serving(
    answer: bytes, *, hang: bool = False, tls: ssl.SSLContext | None = None
) -> AsyncIterator[str]:
    """Run a web server that gives one answer to every request, and return its URL."""
    held = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        held.append(writer)
        await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        if not hang:
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls)
    try:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/health?deep=1"
    finally:
        # Before Python 3.12, only a wait that begins before `close` includes the connections.
        closed = asyncio.ensure_future(server.wait_closed())
        await asyncio.sleep(0)
        server.close()
        for writer in held:
            if not writer.is_closing():
                writer.transport.abort()
        await closed


async def ask(probes: LinuxProbes, url: str, timeout_s: float = 60.0, **more: object) -> Sample:
    return await probes.run("http", {"url": url, "status": [[200, 399]], **more}, timeout_s)


async def test_status_and_body_decide(probes: LinuxProbes) -> None:
    async with serving(answer_of("200 OK")) as url:
        assert (await ask(probes, url)).healthy
        assert (await ask(probes, url, body="is well")).healthy
        wrong = await ask(probes, url, body="is bad")
        assert wrong.healthy is False
        assert "does not contain 'is bad'" in wrong.reason
    async with serving(answer_of("503 Busy", b"queue full")) as url:
        busy = await ask(probes, url)
        assert (busy.healthy, busy.reason, busy.output) == (False, "status 503 Busy", "queue full")
        assert (await ask(probes, url, status=[[503, 503]])).healthy


async def test_a_chunked_answer_is_read_as_one_text(probes: LinuxProbes) -> None:
    chunks = (
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nall \r\n4\r\nwell\r\n0\r\n\r\n"
    )
    async with serving(chunks) as url:
        assert (await ask(probes, url, body="all well")).healthy


async def test_an_endless_answer_is_cut(probes: LinuxProbes) -> None:
    head = b"HTTP/1.1 200 OK\r\n\r\n"
    async with serving(head + b"x" * (4 * 1024 * 1024)) as url:
        assert (await ask(probes, url)).healthy


@pytest.mark.parametrize("said", [b"SSH-2.0-OpenSSH\r\n\r\n", b"", b"\0" * 100000])
async def test_what_is_not_http_is_a_failure(probes: LinuxProbes, said: bytes) -> None:
    async with serving(said) as url:
        sample = await ask(probes, url)
        assert sample.healthy is False
        assert "did not answer in HTTP" in sample.reason


async def test_nobody_listens(probes: LinuxProbes) -> None:
    sample = await ask(probes, "http://127.0.0.1:1/")
    assert sample.healthy is False
    assert "no connection to 127.0.0.1:1" in sample.reason


async def test_a_server_that_hangs_has_failed_when_the_time_is_over(probes: LinuxProbes) -> None:
    async with serving(b"", hang=True) as url:
        sample = await ask(probes, url, timeout_s=0.3)
        assert (sample.healthy, sample.reason) == (False, "no answer within 0.3 s")


async def test_tls_is_verified_unless_told_otherwise(probes: LinuxProbes, tmp_path: Path) -> None:
    async with serving(answer_of("200 OK"), tls=self_signed(tmp_path)) as url:
        secure = url.replace("http:", "https:")
        refused = await ask(probes, secure)
        assert refused.healthy is False
        assert "TLS with 127.0.0.1" in refused.reason
        assert (await ask(probes, secure, verify=False)).healthy
        trusted = await ask(probes, secure, ca_file=str(tmp_path / "crt"))
        assert trusted.healthy, trusted.reason


@pytest.mark.parametrize("host", ["shop.example.org", "shop.example.org:8443"])
@pytest.mark.parametrize("verify", [True, False])
async def test_one_of_several_https_sites_is_greeted_and_checked_by_its_name(
    probes: LinuxProbes, tmp_path: Path, host: str, verify: bool
) -> None:
    """The site is reached at a floating address, so `host` names it in TLS and in HTTP."""
    (tmp_path / "default").mkdir()
    front, shop = self_signed(tmp_path / "default"), self_signed(tmp_path, "shop.example.org")
    greeted: list[str | None] = []

    def choose(connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
        greeted.append(name)
        if name == "shop.example.org":
            connection.context = shop

    front.sni_callback = choose
    async with serving(answer_of("200 OK"), tls=front) as url:
        trust = str(tmp_path / "crt") if verify else None
        secure = url.replace("http:", "https:")
        found = await ask(probes, secure, host=host, verify=verify, ca_file=trust)
    assert (found.healthy, found.reason) == (True, "status 200")
    assert greeted == ["shop.example.org"]


async def test_a_certificate_of_another_site_is_refused(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    async with serving(answer_of("200 OK"), tls=self_signed(tmp_path, "blog.example.org")) as url:
        trust, secure = str(tmp_path / "crt"), url.replace("http:", "https:")
        found = await ask(probes, secure, host="shop.example.org", ca_file=trust)
    assert found.healthy is False
    assert "not valid for 'shop.example.org'" in found.reason


async def test_a_certificate_for_the_host_of_the_url_goes_on_to_count(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    """It counted before TLS used `host`, and existing monitors must not fail."""
    async with serving(answer_of("200 OK"), tls=self_signed(tmp_path)) as url:
        trust, secure = str(tmp_path / "crt"), url.replace("http:", "https:")
        assert (await ask(probes, secure, host="shop.example.org", ca_file=trust)).healthy


# -- ping and process --------------------------------------------------------------------------


@pytest.fixture
def own_network() -> Iterator[None]:
    """Enter a network whose cable leads nowhere, so that no echo leaves this machine."""
    if reason := why_not():
        pytest.skip(reason)
    with closing(Namespace()) as network, network.entered():
        network.run("ip", "link", "add", "here", "type", "veth", "peer", "name", "nobody")
        network.run("ip", "address", "add", "203.0.113.1/24", "dev", "here")
        for link in ("lo", "here", "nobody"):
            network.run("ip", "link", "set", link, "up")
        yield


@pytest.mark.usefixtures("own_network")
async def test_ping(probes: LinuxProbes) -> None:
    def settings(*addresses: str, need: str = "any") -> dict[str, object]:
        return {"addresses": addresses, "need": need}

    first = await probes.run("ping", settings("127.0.0.1"), DEADLINE_S)
    if first.healthy is None:
        pytest.skip(first.reason)
    assert first.healthy
    silent = "203.0.113.77"
    for need, healthy in (("any", True), ("all", False)):
        for seconds in PATIENCE_S:
            both = await probes.run("ping", settings("127.0.0.1", silent, need=need), seconds)
            if "127.0.0.1" not in both.reason and "within" not in both.reason:
                break
        assert (both.healthy, both.reason) == (healthy, f"no answer from {silent}")
    assert (await probes.run("ping", settings(silent), 0.5)).healthy is False


async def test_processes_are_found_by_their_command_line(probes: LinuxProbes) -> None:
    process = await asyncio.create_subprocess_exec("sleep", "86399.25")
    try:
        settings = {"pattern": r"^sleep 86399\.25$", "minimum": 1}
        assert (await probes.run("process", settings, DEADLINE_S)).healthy
        more = await probes.run("process", {**settings, "minimum": 2}, DEADLINE_S)
        assert (more.healthy, more.reason) == (False, "1 found, 2 wanted")
    finally:
        process.kill()
        await process.wait()
    assert (await probes.run("process", settings, DEADLINE_S)).healthy is False


async def test_a_probe_that_does_not_exist_says_nothing(probes: LinuxProbes) -> None:
    assert (await probes.run("tea-leaves", {}, DEADLINE_S)).healthy is None


async def test_a_new_probe_process_leaves_the_commands_of_another_alone(
    probes: LinuxProbes, tmp_path: Path
) -> None:
    mark = tmp_path / "runs"
    script = f"touch {mark}; while test -e {mark}; do sleep 0.02; done"
    first = asyncio.create_task(run(probes, "sh", "-c", script))
    await until(mark.exists)
    with closing(LinuxProbes()) as others:
        assert (await run(others, "true")).healthy
    mark.unlink()
    assert (await first).healthy
