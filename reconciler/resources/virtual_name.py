"""A DNS name that points to the group, wherever it runs."""

import asyncio
import re
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, ClassVar, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.patience import awake_timeout
from reconciler.plugin import Place, Site, StartLevel, type_field
from reconciler.ports.claims import ResourceClaim
from reconciler.ports.driver import Permit, PermitExpired
from reconciler.ports.host import Host, HostError, RunnerState, StopPlan, Workload
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.names import HostName, NameServers, NoNameServer
from reconciler.ports.probes import Sample
from reconciler.resources._checks import lacking, refuse_newer
from reconciler.resources._claimed import Claimed, claim_of, note_problem
from reconciler.resources._program import last_line
from reconciler.secret_source import SecretSource
from specs.declaration import live_field, resource_field
from specs.document import Model
from specs.program import DEFAULT_PATH
from specs.resource import ResourceSpec, Use
from specs.scalars import Address, Duration, Name, Port

RETRY_S = 2.0
PUBLISHER = "avahi-publish"
_LABEL = r"[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9])?"


def _domain(text: str) -> str:
    name = text.lower().removesuffix(".")
    if len(name) > 253 or not all(re.fullmatch(_LABEL, label) for label in name.split(".")):
        raise ValueError(f"{text[:60]!r} is not a DNS name of letters, digits, hyphens and dots")
    return name


def _qualified(name: str) -> str:
    if "." not in name:
        raise ValueError(f"write the name with its domain, such as {name}.example.org")
    return name


Domain = Annotated[str, AfterValidator(_domain)]
Addresses = Annotated[tuple[Address, ...], Field(min_length=1, max_length=8)]


class TsigKey(Model):
    """The TSIG key that signs DNS queries and updates."""

    name: Domain = live_field("Name of the key on the name server.", example="cluster")
    algorithm: Literal["hmac-sha256", "hmac-sha384", "hmac-sha512", "hmac-sha1"] = live_field(
        "Algorithm of the key.", default="hmac-sha256"
    )
    secret: SecretSource = live_field(
        "Source of the key's secret, in base64 or in the format of tsig-keygen.",
        example={"file": "/etc/clusterctl/secrets/dns.key"},
    )


class VirtualName(Claimed):
    """A, AAAA and PTR records that follow the group, set by signed updates (RFC 2136, TSIG).

    A TXT record marks the name as belonging to this resource; a name with foreign records is
    refused. During a move the records stay until the next server replaces them atomically, so that
    no resolver caches the name as missing. They are removed when the group is stopped, or the
    resource is deleted while it runs. An unresponsive name server never fails a stop.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: shop-name}
    spec:
      group: shop
      type: virtual-name
      name: shop.example.org
      addresses: [10.77.2.100]
      nameServers: [10.77.2.53]
      key: {name: cluster, secret: {file: /etc/clusterctl/secrets/dns.key}}
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("vcom",)
    level: ClassVar[StartLevel] = StartLevel.NAME

    type: Literal["virtual-name"] = type_field("virtual-name", aliases, impact="resource")
    name: Annotated[Domain, AfterValidator(_qualified)] = resource_field(
        "The fully qualified DNS name.", example="shop.example.org"
    )
    fixed: Addresses | None = live_field(
        "Addresses of the name, such as the group's floating address. Set just one of `addresses`, "
        "`network` and `byServer`.",
        default=None,
        key="addresses",
        example=["10.77.2.100"],
    )
    network: Name | None = live_field(
        "Network of the Cluster: the name gets the address that the group's server has there.",
        default=None,
        example="public",
    )
    by_server: Annotated[dict[Name, Addresses], Field(min_length=1)] | None = live_field(
        "Addresses of the name for each server that may run the group.",
        default=None,
        example={"n1": ["192.0.2.10"], "n2": ["198.51.100.10"]},
    )
    name_servers: Addresses = live_field(
        "DNS servers that accept updates of the zone, tried in this order.", example=["10.77.2.53"]
    )
    port: Port = live_field("TCP port of the name servers.", default=53)
    key: TsigKey = live_field(
        "TSIG key that may update the name's A, AAAA and TXT records.",
        example={"name": "cluster", "secret": {"file": "/etc/clusterctl/secrets/dns.key"}},
    )
    ttl: Annotated[Duration, Field(le=86400)] = live_field(
        "TTL of the records. Resolvers may return the old address for this long after a move.",
        default=10.0,
    )
    reverse: bool = resource_field("Whether the addresses get PTR records.", default=False)
    mdns: bool = live_field(
        "Whether Avahi also announces the first address, under the first label in `.local`.",
        default=False,
    )
    on_stop: Literal["remove", "keep"] = live_field(
        "What happens to the records when the group or the resource is stopped.", default="remove"
    )
    when_unreachable: Literal["fail", "continue"] | None = live_field(
        "What a start does if no name server answers. continue: the group starts, and the update "
        "is tried again until it succeeds.",
        default=None,
        example="continue",
        default_text="continue if `addresses` is set, since a move does not change them; "
        "otherwise fail",
    )
    server_timeout: Annotated[Duration, Field(ge=0.1, le=60)] = live_field(
        "Timeout for one name server, after which the next one is tried.", default=2.0
    )
    check_every: Annotated[Duration, Field(ge=1, le=86400)] = live_field(
        "Interval between checks for manually changed records.", default=30.0
    )

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if [self.fixed, self.network, self.by_server].count(None) != 2:
            raise ValueError("give exactly one of addresses, network and byServer")
        return self

    def uses(self) -> tuple[Use, ...]:
        return (Use("name", self.name, shared=True),)

    async def readiness(self, place: Place) -> StartCheck:
        found = StartCheck(looked=(str(self.key.secret.file),) if self.key.secret.file else ())
        if self.mdns:
            found += await place.look_for(Need(LackCode.PROGRAM, PUBLISHER))
        try:
            await place.host.names.check(self._servers, self._wanted(place))
        except (HostError, NoNameServer) as error:
            found += lacking(error)
        return found

    async def activate(self, place: Place, permit: Permit) -> None:
        claim, wanted = claim_of(place), self._wanted(place)
        refuse_newer(claim.epoch if claim else None, permit.epoch)
        is_adopted = claim is not None and claim.started and claim.epoch == permit.epoch
        new = ResourceClaim(permit.epoch, held=" ".join(wanted.addresses))
        if claim is not None and (claim.held != new.held or not is_adopted or not self.mdns):
            await self._end_mdns(place, permit.epoch)
        place.host.claims.put(place.name, replace(new, started=is_adopted))
        problem = ""
        try:
            await place.host.names.publish(self._servers, wanted, permit)
        except PermitExpired:
            if not is_adopted:
                await place.host.claims.drop(place.name)
            raise
        except (NoNameServer, HostError) as error:
            # A name server fault must not stop a group just because the agent restarted.
            if not is_adopted and not (isinstance(error, NoNameServer) and self._continues):
                await place.host.claims.drop(place.name)
                raise HostError(str(error)) from None
            problem = str(error)
        place.host.claims.put(place.name, replace(new, started=True))
        self._report(place, problem)

    async def adapt(self, place: Place, new: ResourceSpec, permit: Permit) -> bool:
        """Remove the DNS records of the old spec when the spec changes.

        A plain restart would leave them behind. The records of the new spec are published
        separately.
        """
        claim = claim_of(place)
        if claim is None or new.group != self.group:
            return False
        permit.check()
        await self._withdraw(place, claim)
        await self._end_mdns(place, permit.epoch)
        return True

    async def deactivate(self, place: Place, epoch: int) -> None:
        claim = claim_of(place)
        if claim is None or claim.epoch > epoch:
            return
        await self._end_mdns(place, epoch)
        why = place.circumstances()
        if self.on_stop == "remove" and (
            why.deleted or why.factor in ("GROUPSTOP", "RESOURCESTOP")
        ):
            await self._withdraw(place, claim)
        await place.host.claims.drop(place.name)

    async def keep(self, place: Place, permit: Permit) -> None:
        claim = claim_of(place)
        is_owed = failing = bool(claim and claim.problem)
        while True:
            await self._keep_mdns(place, permit)
            await place.clock.sleep(min(RETRY_S, self.check_every) if failing else self.check_every)
            try:
                problem = await self._correct_records(place, permit, is_owed=is_owed)
                is_owed = failing = False
            except PermitExpired:
                continue
            except (NoNameServer, HostError) as error:
                problem, failing = str(error), isinstance(error, NoNameServer)
            self._report(place, problem or await self._mdns_problem(place.host, place.name))

    async def health(self, site: Site, name: str, timeout_s: float) -> Sample:
        claim, changed = site.host.claims.all().get(name), site.host.claims.changed
        if claim is None:
            return Sample(False, f"{name} is not running on this server", changed=changed)
        wanted = HostName(self.name, tuple(claim.held.split()), 0, self.reverse, "")
        try:
            async with asyncio.timeout(timeout_s * 0.8):
                difference = await site.host.names.difference(self._servers, wanted)
        except (NoNameServer, TimeoutError) as error:
            return Sample(None, str(error) or "no name server answers", changed=changed)
        if difference:
            return Sample(False, difference, changed=changed)
        problem = await self._mdns_problem(site.host, name)
        reason = problem or f"{self.name} is {', '.join(wanted.addresses)}"
        return Sample(True, reason, warning=bool(problem), changed=changed)

    async def _correct_records(self, place: Place, permit: Permit, *, is_owed: bool) -> str:
        """Update the DNS records if they differ from the spec.

        Return a description of any difference that is only reported and not corrected.
        """
        names, wanted = place.host.names, self._wanted(place)
        difference = await names.difference(self._servers, wanted)
        if not is_owed and (not difference or self.drift_policy == "report"):
            return difference
        await names.publish(self._servers, replace(wanted, is_correction=not is_owed), permit)
        if (claim := claim_of(place)) is not None:  # the server may have got another address
            place.host.claims.put(place.name, replace(claim, held=" ".join(wanted.addresses)))
        if difference:
            place.events.emit("name_corrected", resource=place.name, reason=difference)
        return ""

    async def _withdraw(self, place: Place, claim: ResourceClaim) -> None:
        held = HostName(self.name, tuple(claim.held.split()), 0, self.reverse, _owner(place))
        try:
            async with awake_timeout(self.stop_timeout / 2):
                await place.host.names.withdraw(self._servers, held, claim.epoch)
        except (NoNameServer, HostError, TimeoutError) as error:
            reason = f"{self.name} stays: {str(error) or 'no name server answers'}"
            place.events.emit("name_not_updated", resource=place.name, reason=reason)

    def _report(self, place: Place, problem: str) -> None:
        if note_problem(place, problem):
            place.events.emit("name_not_updated", resource=place.name, reason=problem)

    async def _keep_mdns(self, place: Place, permit: Permit) -> None:
        """Start the mDNS publisher if it is not running.

        A failure to start it is reported by `_mdns_problem`.
        """
        with suppress(HostError, PermitExpired):
            if await self._mdns_problem(place.host, place.name) and permit.is_valid():
                await self._end_mdns(place, permit.epoch)
                address = self._wanted(place).addresses[0]
                command = (PUBLISHER, "--address", "--no-reverse", self._local_name, address)
                workload = Workload(command, {"PATH": DEFAULT_PATH})
                await place.host.runners.start(place.name, workload, permit)

    async def _mdns_problem(self, host: Host, name: str) -> str:
        if not self.mdns:
            return ""
        is_running = (await host.runners.observe(name)).state is RunnerState.RUNNING
        words = last_line(host.runners.log_tail(name))
        # After a collision the publisher goes on under another name.
        if is_running and (not words or f"'{self._local_name}'" in words):
            return ""
        return f"{PUBLISHER} does not announce {self._local_name}{words}"

    async def _end_mdns(self, place: Place, epoch: int) -> None:
        await place.host.runners.stop(place.name, epoch, StopPlan(grace_s=0.0))

    @property
    def _local_name(self) -> str:
        return f"{self.name.partition('.')[0]}.local"

    @property
    def _continues(self) -> bool:
        return (self.when_unreachable or ("continue" if self.fixed else "fail")) == "continue"

    @property
    def _servers(self) -> NameServers:
        key = self.key
        return NameServers(
            self.name_servers, self.port, self.server_timeout, key.name, key.algorithm, key.secret
        )

    def _wanted(self, place: Place) -> HostName:
        addresses = self.fixed or (self.by_server or {}).get(place.server)
        if self.network is not None:
            own = place.servers().get(place.server, {})
            if self.network not in own:
                raise HostError(f"{place.server} has no address in network {self.network}")
            addresses = (own[self.network],)
        if not addresses:
            raise HostError(f"byServer has no address for {place.server}")
        return HostName(self.name, addresses, int(self.ttl), self.reverse, _owner(place))


def _owner(place: Place) -> str:
    return f"{place.circumstances().cluster}/{place.name}"
