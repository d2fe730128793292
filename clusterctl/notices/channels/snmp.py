"""Sends each event as an SNMP notification, defined in packaging/monitoring/CLUSTERCTL-MIB.txt."""

import asyncio
import socket
import time
from typing import Any

from pysnmp.hlapi.v3arch import asyncio as snmp

from clusterctl.notices.channels import SendError
from clusterctl.notices.notice import RANK, Item, Notice
from reconciler.secret_source import read_secret
from specs.notifier_channels import SnmpChannel

ROOT = "1.3.6.1.4.1.8072.9999.9999.7480"
UPTIME_OID = "1.3.6.1.2.1.1.3.0"
TRAP_OID = "1.3.6.1.6.3.1.1.4.1.0"
TEXT_BYTES = 255
MIN_PASS_PHRASE_LENGTH = 8


async def send(channel: SnmpChannel, notice: Notice) -> str:
    login = _login(channel)
    kind = "inform" if channel.inform or channel.user else "trap"
    loop = asyncio.get_running_loop()
    found = await loop.getaddrinfo(channel.host, channel.port, type=socket.SOCK_DGRAM)
    family, *_, address = min(found)  # IPv4 first: more receivers listen there
    transport = snmp.Udp6TransportTarget if family == socket.AF_INET6 else snmp.UdpTransportTarget
    target = await transport.create(address[:2], timeout=2, retries=2)
    engine = snmp.SnmpEngine()
    try:
        for item, line in notice.lines():
            values = _values(notice, item, line)
            problem, status, *_ = await snmp.send_notification(
                engine, login, target, snmp.ContextData(), kind, *values, lookupMib=False
            )
            if problem or status:
                raise SendError(f"{channel.host}: {problem or status.prettyPrint()}")
    finally:
        engine.close_dispatcher()
    return f"{channel.host} confirmed it" if kind == "inform" else "sent; traps are not confirmed"


def _login(channel: SnmpChannel) -> Any:
    if channel.community_from is not None:
        return snmp.CommunityData("clusterctl", read_secret(channel.community_from).encode())
    places = filter(None, (channel.password_from, channel.privacy_from))
    phrases = [read_secret(place).encode() for place in places]
    if min(map(len, phrases)) < MIN_PASS_PHRASE_LENGTH:
        raise SendError(f"an SNMP passphrase needs at least {MIN_PASS_PHRASE_LENGTH} characters")
    return snmp.UsmUserData(
        channel.user,
        phrases[0],
        phrases[-1],
        authProtocol=snmp.USM_AUTH_HMAC192_SHA256,
        privProtocol=snmp.USM_PRIV_CFB128_AES,
    )


def _values(notice: Notice, item: Item, line: str) -> list[Any]:
    texts = (notice.cluster, item.event.server, item.event.name, item.subject, line, item.advice)
    # The library would give the age of its engine, which looks like a restart before each trap.
    ticks = int(time.clock_gettime(time.CLOCK_BOOTTIME) * 100) % 2**32
    values = [
        (UPTIME_OID, snmp.TimeTicks(ticks)),
        (TRAP_OID, snmp.ObjectIdentifier(f"{ROOT}.0.{RANK[item.severity] + 1}")),
    ]
    for number, text in enumerate(texts, start=1):
        short = text.encode()[:TEXT_BYTES].decode(errors="ignore")
        values.append((f"{ROOT}.1.{number}.0", snmp.OctetString(short.encode())))
    return [snmp.ObjectType(snmp.ObjectIdentity(name), value) for name, value in values]
