"""Sends signed DNS queries and updates to one name server. `names` chooses the server.

Each name that the cluster manages is marked with a TXT record `clusterctl OWNER EPOCH`. An update
succeeds only if that record is unchanged since it was read, or if the name has no such records at
all. So an update never overwrites records that the cluster did not create. A late update from a
previous owner is refused.
"""

import asyncio
import base64
import os
import re
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rdata
import dns.rdatatype
import dns.reversename
import dns.tsig
import dns.update
from dns.rcode import Rcode

from reconciler.ports.driver import Permit
from reconciler.ports.host import HostError
from reconciler.ports.names import HostName, NameServers, NoNameServer
from reconciler.secret_source import SecretUnavailable

_MARK = re.compile(r'"clusterctl (\S+) (\d+)"')
_KEY_FILE = re.compile(r'secret\s+"([^"]*)"')


@dataclass(frozen=True, slots=True)
class _Records:
    """The DNS records that one name should have, by type, and the resource that owns them."""

    name: dns.name.Name
    values: Mapping[str, frozenset[str]]
    owner: str

    def __str__(self) -> str:
        return self.name.to_text(omit_final_dot=True)


@dataclass(frozen=True, slots=True)
class _Mark:
    """The TXT record that marks a DNS name as managed by the cluster, with its epoch."""

    text: str
    epoch: int


@asynccontextmanager
async def connected(servers: NameServers, address: str) -> AsyncIterator["NameServer"]:
    """Connect over TCP, and turn every error into `NoNameServer` or `HostError`."""
    key, who = _key(servers), f"name server {address}"
    try:
        reader, writer = await asyncio.open_connection(address, servers.port)
        try:
            yield NameServer(who, key, reader, writer)
        finally:
            writer.close()
    except OSError as error:
        raise NoNameServer(f"cannot be reached: {os.strerror(error.errno or 0)}") from error
    except asyncio.IncompleteReadError:
        raise NoNameServer("closed the connection") from None
    except (dns.tsig.PeerBadTime, dns.tsig.BadTime):
        raise HostError(f"the clocks of {who} and this server differ too much for TSIG") from None
    except dns.tsig.PeerBadKey:
        raise HostError(f"{who} has no {servers.algorithm} TSIG key {servers.key_name}") from None
    except (dns.tsig.PeerError, dns.tsig.BadSignature):
        raise HostError(f"{who} has a different secret for key {servers.key_name}") from None
    except dns.exception.DNSException as error:
        raise NoNameServer(f"sent an invalid DNS response: {type(error).__name__}") from None


def _key(servers: NameServers) -> dns.tsig.Key:
    try:
        text = servers.secret.read()
        in_file = _KEY_FILE.search(text)
        secret = base64.b64decode(in_file[1] if in_file else text.strip(), validate=True)
    except SecretUnavailable as error:
        raise HostError(str(error)) from None
    except ValueError:
        where = servers.secret.file or servers.secret.env
        raise HostError(
            f"{where} holds neither a base64 secret nor a key in tsig-keygen format"
        ) from None
    return dns.tsig.Key(servers.key_name, secret, servers.algorithm)


class NameServer:
    """One DNS server. Its public methods are those of `ports.names.Names`."""

    def __init__(
        self,
        who: str,
        key: dns.tsig.Key,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self._who, self._key, self._reader, self._writer = who, key, reader, writer

    async def check(self, wanted: HostName) -> None:
        for records in _all_records(wanted):
            update, _ = await self._begin(records)
            await self._commit(update, records)

    async def difference(self, wanted: HostName) -> str:
        for records in _all_records(wanted):
            found = await self._values(records.name, records.values)
            expected = {value for values in records.values.values() for value in values}
            if found != expected:
                shown = ", ".join(sorted(found)) or "unknown"
                return (
                    f"{self._who} resolves {records} to {shown}, not {', '.join(sorted(expected))}"
                )
        return ""

    async def publish(self, wanted: HostName, permit: Permit) -> None:
        before: set[str] = set()
        if wanted.reverse:
            await self.check(wanted)  # one update cannot span zones, and nothing is done in part
            before = await self._values(dns.name.from_text(wanted.name), ("A", "AAAA"))
        for records in _all_records(wanted):
            update, mark = await self._begin(records)
            if wanted.is_correction and mark is not None and mark.epoch > permit.epoch:
                raise HostError(f"a newer owner (epoch {mark.epoch}) has taken over {records}")
            _delete(update, records, mark)
            own = f'"clusterctl {wanted.owner} {permit.epoch}"'
            for kind, values in {**records.values, "TXT": frozenset([own])}.items():
                for value in sorted(values):
                    update.add(records.name, wanted.ttl, dns.rdata.from_text("IN", kind, value))
            await self._commit(update, records, permit)
        for address in sorted(before - set(wanted.addresses)):
            try:
                await self._remove(_pointer(address, wanted), permit.epoch)
            except HostError:
                continue  # somebody added this address by hand, and its zone is not ours

    async def withdraw(self, wanted: HostName, epoch: int) -> None:
        for records in _all_records(wanted):
            await self._remove(records, epoch)

    async def _remove(self, records: _Records, epoch: int) -> None:
        update, mark = await self._begin(records)
        if mark is not None and mark.epoch <= epoch:
            _delete(update, records, mark)
            await self._commit(update, records)

    async def _begin(self, records: _Records) -> tuple[dns.update.UpdateMessage, _Mark | None]:
        """Return a new DNS update message with its prerequisites, and the name's ownership record.

        The second value is None if the name has no such TXT record from this cluster.
        """
        update = dns.update.UpdateMessage(await self._zone(records))
        texts = sorted(await self._values(records.name, ("TXT",)))
        for text in texts:
            if (found := _MARK.fullmatch(text)) and found[1] == records.owner:
                update.present(records.name, "TXT", *texts)
                return update, _Mark(text, int(found[2]))
        # With two marks, each resource would take the other's addresses for its own.
        if any(_MARK.fullmatch(text) for text in texts):
            raise _taken(records, ', with a TXT record "clusterctl ..."')
        for kind in (*records.values, "CNAME"):
            update.absent(records.name, kind)
        return update, None

    async def _zone(self, records: _Records) -> dns.name.Name:
        reply = await self._query(records.name, "SOA")
        for found in (*reply.answer, *reply.authority):
            if found.rdtype == dns.rdatatype.CNAME:
                raise _taken(records)
            if found.rdtype == dns.rdatatype.SOA:
                return found.name
        raise HostError(f"{self._who} has no zone for {records}")

    async def _values(self, name: dns.name.Name, kinds: Iterable[str]) -> set[str]:
        values: set[str] = set()
        for kind in kinds:
            for found in (await self._query(name, kind)).answer:
                if found.name == name and found.rdtype == dns.rdatatype.from_text(kind):
                    values.update(value.to_text() for value in found)
        return values

    async def _query(self, name: dns.name.Name, kind: str) -> dns.message.Message:
        reply = await self._exchange(dns.message.make_query(name, kind, flags=0))
        if not reply.flags & dns.flags.AA:
            raise HostError(f"{self._who} has no zone for {name.to_text(omit_final_dot=True)}")
        return reply

    async def _commit(
        self, update: dns.update.UpdateMessage, records: _Records, permit: Permit | None = None
    ) -> None:
        code = (await self._exchange(update, permit)).rcode()
        # Another server of ours may have made the records since the mark was looked for.
        if code == Rcode.YXRRSET and (await self._begin(records))[1] is None:
            raise _taken(records)
        if code in (Rcode.YXRRSET, Rcode.NXRRSET):
            raise NoNameServer(f"received a concurrent update of {records}")
        if code != Rcode.NOERROR:
            raise HostError(
                f"{self._who} does not let this key change {', '.join(records.values)} and TXT "
                f"of {records} ({Rcode.to_text(code)})"
            )

    async def _exchange(
        self, message: dns.message.Message, permit: Permit | None = None
    ) -> dns.message.Message:
        message.use_tsig(self._key)
        wire = message.to_wire(prepend_length=True)
        if permit is not None:
            permit.check()
        self._writer.write(wire)
        length = int.from_bytes(await self._reader.readexactly(2))
        wire = await self._reader.readexactly(length)
        reply = dns.message.from_wire(wire, keyring=self._key, request_mac=message.mac)
        if reply.rcode() == Rcode.SERVFAIL:
            raise NoNameServer("has a failure (SERVFAIL)")
        if not reply.had_tsig:
            raise HostError(f"{self._who} does not sign its answers")
        return reply


def _taken(records: _Records, detail: str = "") -> HostError:
    return HostError(
        f"{records} has DNS records of another owner{detail}: delete them if they are not needed"
    )


def _delete(update: dns.update.UpdateMessage, records: _Records, mark: _Mark | None) -> None:
    if mark is not None:
        update.delete(records.name, "TXT", mark.text)
        for kind in records.values:
            update.delete(records.name, kind)


def _all_records(wanted: HostName) -> list[_Records]:
    six = frozenset(address for address in wanted.addresses if ":" in address)
    values = {"A": frozenset(wanted.addresses) - six, "AAAA": six}
    pointers = [_pointer(address, wanted) for address in wanted.addresses if wanted.reverse]
    return [_Records(dns.name.from_text(wanted.name), values, wanted.owner), *pointers]


def _pointer(address: str, wanted: HostName) -> _Records:
    return _Records(
        dns.reversename.from_address(address), {"PTR": frozenset([f"{wanted.name}."])}, wanted.owner
    )
