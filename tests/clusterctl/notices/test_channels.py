"""Each channel against a receiver on loopback, also one that misbehaves."""

import asyncio
import json
import os
import re
import socket
import ssl
import time
from pathlib import Path
from typing import Any

import pytest

from clusterctl.notices.channels import LoginRefused, PartlySent, SendError, send
from reconciler.adapters.etcd import TlsFiles
from reconciler.probe import ber
from tests.clusterctl.notices.channels_setup import MAIL, Mailbox
from tests.support.notices.given import notice, notifier, receiver, secret, until

ODD = "ディスク\r\nBcc: x@example.org =?utf-8?q?a=0Ab?= <!channel> \x1b[2J $(id)"
Reader, Writer = asyncio.StreamReader, asyncio.StreamWriter


@pytest.mark.parametrize("tls", ["starttls", "implicit"])
async def test_mail_arrives_and_its_text_stays_text(
    tls: str, pki: TlsFiles, server_tls: ssl.SSLContext
) -> None:
    box = Mailbox()
    async with box.open(**{tls: server_tls}) as port:
        channel = {**MAIL, "port": port, "tls": tls, "caFile": str(pki.ca)}
        assert "queued" in await send(notifier(mail=channel), notice(ODD))
    (mail,) = box.mails
    assert mail["Subject"].startswith("[demo] ERROR group/web: group failed: ディスク Bcc:")
    assert (mail["Bcc"], mail["Subject"].isprintable()) == (None, True)
    assert "Sent by n2." in mail.get_content()


async def test_mail_with_a_wrong_password_recipient_or_certificate(
    pki: TlsFiles, server_tls: ssl.SSLContext, tmp_path: Path
) -> None:
    box = Mailbox()
    async with box.open(starttls=server_tls) as port:
        channel = {**MAIL, "port": port, "caFile": str(pki.ca), "user": "cluster"}
        with pytest.raises(LoginRefused):
            await send(notifier(mail={**channel, "passwordFrom": secret(tmp_path, "no")}), notice())
        assert box.logins == 1
        channel |= {"passwordFrom": secret(tmp_path, "right"), "to": ["a@b.org", "gone@b.org"]}
        with pytest.raises(PartlySent, match=r"gone@b\.org: 550"):
            await send(notifier(mail=channel), notice())
        with pytest.raises(SendError, match="certificate verify failed"):
            await send(notifier(mail={**channel, "caFile": None}), notice())
    async with box.open() as port:
        with pytest.raises(SendError, match="STARTTLS"):
            await send(notifier(mail={**channel, "port": port}), notice())
    assert (len(box.mails), box.logins) == (1, 2)


class Hook:
    def __init__(self, status: int = 200) -> None:
        self.status, self.requests = status, list[tuple[str, Any]]()

    async def __call__(self, reader: Reader, writer: Writer) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        body = await reader.readexactly(int(re.findall(r"Content-Length: (\d+)", head)[0]))
        self.requests.append((head, json.loads(body)))
        writer.write(b"HTTP/1.1 %d X\r\nLocation: /again\r\n\r\n" % self.status)


async def test_webhooks_have_their_shapes(
    pki: TlsFiles, server_tls: ssl.SSLContext, tmp_path: Path
) -> None:
    hook, sent = Hook(), notice(ODD)
    async with receiver(hook, ssl=server_tls) as port:
        channel = {"urlFrom": secret(tmp_path, f"https://127.0.0.1:{port}/"), "caFile": str(pki.ca)}
        for shape in ("json", "slack", "teams"):
            await send(notifier(webhook={**channel, "format": shape}), sent)
        room = {"format": "matrix", "room": "!a:b", "tokenFrom": secret(tmp_path, "t0ken")}
        await send(notifier(webhook=channel | room), sent)
        with pytest.raises(SendError, match="certificate verify failed"):
            await send(notifier(webhook={**channel, "caFile": None}), sent)
    (_, plain), (_, slack), (_, teams), (head, matrix) = hook.requests
    assert (plain["severity"], plain["events"][0]["fields"]["reason"]) == ("error", ODD)
    assert "&lt;!channel&gt;" in slack["text"]
    assert teams["attachments"][0]["content"]["body"][0]["inlines"][0]["text"] == sent.title
    assert head.startswith(f"PUT /_matrix/client/v3/rooms/%21a%3Ab/send/m.room.message/{sent.id} ")
    assert "Bearer t0ken" in head
    assert matrix["body"].startswith(sent.title)


@pytest.mark.parametrize(("status", "kind"), [(307, SendError), (403, LoginRefused)])
async def test_a_refusal_is_one_request_and_names_no_secret(
    status: int, kind: type[SendError], tmp_path: Path
) -> None:
    hook = Hook(status)
    async with receiver(hook) as port:
        spec = notifier(webhook={"urlFrom": secret(tmp_path, f"http://127.0.0.1:{port}/s3cret")})
        with pytest.raises(kind, match=str(status)) as caught:
            await send(spec, notice())
    assert len(hook.requests) == 1
    assert "s3cret" not in str(caught.value)


async def hangs(reader: Reader, writer: Writer) -> None:
    await reader.read()


async def hangs_up(reader: Reader, writer: Writer) -> None:
    writer.write(b"22")


async def drips(reader: Reader, writer: Writer, size: int = 1) -> None:
    while True:
        writer.write(b"2" * size)
        await writer.drain()
        await asyncio.sleep(0.005)


async def floods(reader: Reader, writer: Writer) -> None:
    await drips(reader, writer, 2**20)


@pytest.mark.long
@pytest.mark.parametrize("talk", [hangs, hangs_up, drips, floods])
@pytest.mark.parametrize("channel", ["mail", "webhook", "syslog", "lamp"])
async def test_a_receiver_that_misbehaves_is_left(channel: str, talk: Any) -> None:
    async with receiver(talk) as port:
        fields = {
            "mail": {**MAIL, "port": port, "tls": "none"},
            "webhook": {"url": f"http://127.0.0.1:{port}"},
        }.get(channel, {"host": "127.0.0.1", "port": port})
        with pytest.raises(SendError):
            await send(notifier(**{channel: fields}, timeout=0.5), notice())


@pytest.mark.skipif(os.geteuid() != 0, reason="rsh needs a port below 1024")
async def test_a_lamp_gets_its_command_from_a_reserved_port() -> None:
    got = []

    async def lamp(reader: Reader, writer: Writer) -> None:
        got.extend([(await reader.readuntil(b"\0"))[:-1] for _ in range(4)])
        writer.write(b"\x00100001\n" if writer.get_extra_info("peername")[1] < 1024 else b"\1no")

    async with receiver(lamp) as port:
        said = await send(notifier(lamp={"host": "127.0.0.1", "port": port}), notice())
    assert got == [b"0", b"root", b"root", b"alert 199991"]
    assert said.endswith("100001")


async def test_a_script_reads_the_notice_and_its_children_hold_nothing_up(tmp_path: Path) -> None:
    text = f'#!/bin/sh\ncd {tmp_path}; cat >json; printf %s "$NOTICE_TITLE" >title; sleep 99 &'
    sent = notice(ODD)
    await send(notifier(script={"text": text}), sent)
    assert json.loads((tmp_path / "json").read_text()) == sent.to_json()
    assert (tmp_path / "title").read_text() == sent.title


@pytest.mark.parametrize(
    ("body", "timeout", "said"),
    [
        ("echo no; exit 3", 30, "3: no"),
        ("sleep 99", 0.1, "within 0.1 s"),
        ("yes", 30, "1 MiB"),
        ("echo TOKEN=s3cret; exit 1", 30, "TOKEN=.removed.$"),
    ],
)
async def test_a_script_that_fails_hangs_or_floods(body: str, timeout: float, said: str) -> None:
    with pytest.raises(SendError, match=said):
        await send(notifier(script={"text": f"#!/bin/sh\n{body}"}, timeout=timeout), notice())


async def test_syslog_shows_its_client_certificate(
    pki: TlsFiles, server_tls: ssl.SSLContext, tmp_path: Path
) -> None:
    seen = []

    async def listen(reader: Reader, writer: Writer) -> None:
        seen.append((bool(writer.get_extra_info("peercert")), b"failed" in await reader.read()))

    server_tls.load_verify_locations(pki.ca)
    server_tls.verify_mode = ssl.CERT_REQUIRED
    both = tmp_path / "both.pem"
    async with receiver(listen, ssl=server_tls) as port:
        channel = {"host": "127.0.0.1", "port": port, "caFile": str(pki.ca), "certFile": str(both)}
        with pytest.raises(SendError, match="cannot use certFile"):
            await send(notifier(syslog=channel), notice())
        both.write_bytes(pki.cert.read_bytes() + pki.key.read_bytes())
        await send(notifier(syslog=channel), notice())
        await until(lambda: seen)
    assert seen == [(True, True)]


async def test_a_trap_has_the_uptime_of_the_server(tmp_path: Path) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as sink:
        sink.bind(("127.0.0.1", 0))
        sink.settimeout(30)
        channel = {"host": "127.0.0.1", "port": sink.getsockname()[1], "inform": False}
        before = int(time.clock_gettime(time.CLOCK_BOOTTIME) * 100)
        await send(notifier(snmp=channel | {"communityFrom": secret(tmp_path, "c")}), notice())
        trap = ber.elements(ber.elements(sink.recv(4096))[0][1])[2][1]
    first = ber.elements(ber.elements(trap)[3][1])[0][1]
    assert int.from_bytes(ber.elements(first)[1][1]) >= before
