"""HTTP beyond the status, and with it what network monitors share: logins, addresses, expiry."""

import asyncio
import os
import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.reconciler.monitors.http_setup import says
from tests.reconciler.monitors.probes_setup import answer_of, self_signed
from tests.support.monitors.watch import Spec, Watch, document, server
from tests.support.resources.places import resource_from


def http(port: int, scheme: str = "http") -> Spec:
    return {"type": "http", "url": f"{scheme}://127.0.0.1:{port}/"}


async def test_headers_and_bodies_are_sent_and_checked(watch: Watch) -> None:
    heard: list[bytes] = []
    answer = b"HTTP/1.1 103 Hints\r\n\r\n" + answer_of(
        "200 OK", b"t0ken is late", "X-Role: primary"
    )
    async with server(says(answer, heard, b"deep")) as port:
        spec = http(port) | {"method": "POST", "body": "deep", "headers": {"accept": "a/b"}}
        echoed = await watch.sees(spec, "ok", "none", token=watch.secret("t0ken"))
        await watch.sees(spec, "ok", "none", expectHeaders={"x-role": "primary"})
        await watch.sees(spec, "unexpected", "restart", expectHeaders={"X-Role": "replica"})
        await watch.sees(spec, "unexpected", "restart", rejectBody="late")
    assert echoed.output == "*** is late"
    sent = set(heard[0].splitlines())
    assert {b"Accept: a/b", b"Content-Length: 4", b"Authorization: Bearer t0ken"} <= sent
    assert b"Accept: */*" not in sent


async def test_a_body_that_is_cut_off_is_a_failure(watch: Watch) -> None:
    async with server(says(answer_of("200 OK")[:-3])) as port:
        await watch.sees(http(port), "bad-answer", "restart")


async def test_a_wrong_password_is_tried_once_until_its_file_is_touched_or_time_passes(
    watch: Watch, monkeypatch: pytest.MonkeyPatch
) -> None:
    heard: list[bytes] = []
    async with server(says(answer_of("401 No"), heard)) as port:
        spec = http(port) | {"user": "u", "password": watch.secret("wrong")}

        async def tries() -> int:
            await asyncio.gather(*(watch.sees(spec, "denied", "warn") for _ in range(3)))
            return sum(b"Authorization: Basic dTp3cm9uZw==" in request for request in heard)

        assert (await tries(), await tries()) == (1, 1)
        os.utime(spec["password"]["file"], (1, 1))
        assert await tries() == 2
        later = SimpleNamespace(monotonic=lambda: time.monotonic() + 3601)
        monkeypatch.setattr("reconciler.probe.login.time", later)
        assert await tries() == 3
        later.monotonic = lambda: time.monotonic() + 2 * 3601
        assert await tries() == 3, "the second pause is twice as long"
        later.monotonic = lambda: time.monotonic() + 3 * 3601
        assert await tries() == 4


async def test_an_echoed_secret_is_hidden_also_if_encoded_or_cut(watch: Watch) -> None:
    body = b"Basic dTpsb25nLXMzY3JldA==".ljust(190) + b"long-s3cret"
    async with server(says(answer_of("200 OK", body))) as port:
        login = {"user": "u", "password": watch.secret("long-s3cret")}
        sample = await watch.sees(http(port) | login, "ok", "none")
    assert sample.output.split() == ["Basic", "***", "***"]


async def test_a_secret_that_cannot_be_used_restarts_nothing(watch: Watch, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    files = [{"file": str(tmp_path / name)} for name in ("pipe", "missing")]
    async with server(says(answer_of("200 OK"))) as port:
        for token in (*files, watch.secret(""), watch.secret("a\nb"), {"env": "NO_SUCH_VARIABLE"}):
            await watch.sees(http(port), "misconfigured", "unknown", token=token)


async def test_several_addresses_and_that_of_a_group(watch: Watch) -> None:
    floating = {"group": "web", "type": "floating-ip", "address": "10.77.2.100/24"}
    resource = resource_from(document("Resource", "ip", floating))
    here = resource.spec.model_copy(update={"address": "127.0.0.1/8"})
    watch.resources["ip"] = resource.model_copy(update={"spec": here})
    async with server(says(answer_of("200 OK"))) as port:
        spec = http(port) | {"addresses": ["group/web", "127.0.0.2"]}
        assert "at 127.0.0.2" in (await watch.sees(spec, "down", "restart")).reason
        await watch.sees(spec, "down", "warn", need="any")
        await watch.sees(spec, "down", "restart", need="any", addresses=["127.0.0.2", "127.0.0.3"])
        await watch.sees(spec, "ok", "none", addresses=["resource/ip"])
        await watch.sees(spec, "misconfigured", "unknown", addresses=["group/other"])


async def test_a_certificate_warns_in_the_last_quarter_of_its_life(
    watch: Watch, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with server(says(answer_of("200 OK")), self_signed(tmp_path)) as port:
        spec = http(port, "https") | {"caFile": str(tmp_path / "crt")}
        await watch.sees(spec, "ok", "none")
        await watch.sees(spec, "misconfigured", "unknown", caFile=str(tmp_path / "key"))
        later = SimpleNamespace(time=lambda: time.time() + 2400)
        monkeypatch.setattr("reconciler.probe.tls.time", later)
        await watch.sees(spec, "expiring", "warn")
        await watch.sees(spec, "expiring", "warn", verifyTls=False)
        await watch.sees(spec, "ok", "none", expiryWarning="5m")
        await watch.sees(spec, "expiring", "none", onResult={"expiring": "ignore"})
        await watch.sees(http(port, "https"), "tls", "restart")
