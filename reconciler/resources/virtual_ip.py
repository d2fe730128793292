"""An address that is routed to the server of its group, for servers in different networks."""

import ipaddress
from collections.abc import Iterator, Sequence
from typing import Annotated, ClassVar, Literal

from pydantic import Field, field_validator

from reconciler.decide.records.readiness import LackCode
from reconciler.first_of import first_of
from reconciler.patience import awake_timeout
from reconciler.plugin import Place, ResourceType, Site, StartLevel, type_field
from reconciler.ports.driver import Observation, Permit, ResourceError, ResourceState
from reconciler.ports.host import HeldAddress, Host, HostError
from reconciler.ports.inventory import Need, StartCheck
from reconciler.ports.probes import Sample
from reconciler.ports.routing import RoutingDaemon
from reconciler.ports.strays import Stray
from reconciler.resources._checks import OwnPath, lacking, refuse_newer
from reconciler.resources._strays import find_address, remove_address
from specs.declaration import live_field, resource_field
from specs.loading.yaml_text import Path
from specs.scalars import Duration, parse_address

SOCKETS = {"bird": "/run/bird/bird.ctl", "frr": "/run/frr"}
FIRST_BACKOFF_S, MAX_BACKOFF_S = 0.005, 0.2
FIRST_PAUSE_S, LONGEST_PAUSE_S = FIRST_BACKOFF_S, MAX_BACKOFF_S  # released names


class VirtualIp(ResourceType):
    """A host address that BIRD or FRR announces from the server that runs the group.

    The cluster adds the address to the loopback interface, and the routing daemon announces it by
    BGP, OSPF or RIP according to its own configuration. The route is therefore also withdrawn when
    an isolated server removes its addresses.

    The start is complete when the daemon passes the route to a neighbour, and the stop when it has
    withdrawn it. A daemon that is gone or hangs does not fail the stop. A crashed server cannot
    withdraw its route, so configure BFD on the routers.

    ```yaml
    apiVersion: clusterctl/v1
    kind: Resource
    metadata: {name: shop-route}
    spec:
      group: shop
      type: virtual-ip
      address: 10.88.0.10
      daemon: bird
    ```
    """

    aliases: ClassVar[tuple[str, ...]] = ("vip",)
    level: ClassVar[StartLevel] = StartLevel.ADDRESS

    type: Literal["virtual-ip"] = type_field("virtual-ip", aliases, impact="resource")
    address: str = resource_field(
        "The IPv4 or IPv6 address, outside the networks of the servers.",
        example="10.88.0.10",
        format="address",
    )
    interface: str = resource_field(
        "Loopback or dummy interface whose addresses the daemon announces.",
        default="lo",
        pattern=r"^[A-Za-z0-9_.-]{1,15}$",
    )
    daemon: Literal["bird", "frr", "other"] = live_field(
        "Routing daemon that is queried for the route. With other, the route is not checked.",
        default="bird",
    )
    socket: OwnPath | None = live_field(
        "Control socket of BIRD, or the directory with the sockets of FRR.",
        default=None,
        example="/run/bird/bird.ctl",
        default_text=" or ".join(SOCKETS.values()),
    )
    route_timeout: Annotated[Duration, Field(ge=0.1, le=600)] = live_field(
        "Timeout for the daemon to announce or withdraw the route.", default=10.0
    )

    @field_validator("address")
    @classmethod
    def _host_address(cls, text: str) -> str:
        address, slash, length = text.partition("/")
        plain = ipaddress.ip_address(parse_address(address))
        if slash and length != str(plain.max_prefixlen):
            raise ValueError(f"only a single address is routed: write {plain}")
        if plain.is_multicast or plain.is_loopback or plain.is_unspecified or plain.is_link_local:
            raise ValueError(f"{text!r} cannot be routed to a server")
        return str(plain)

    def refusals(self, networks: Sequence[str]) -> Iterator[tuple[Path, str]]:
        for network in networks:
            if ipaddress.ip_address(self.address) in ipaddress.ip_network(network):
                text = (
                    f"is inside {network}, where clients do not use a router: use type floating-ip"
                )
                yield ("spec", "address"), f"{self.address} {text}"

    def used_addresses(self) -> tuple[str, ...]:
        return (self.address,)

    @property
    def _route(self) -> str:
        return str(ipaddress.ip_network(self.address))

    @property
    def _daemon(self) -> RoutingDaemon | None:
        if self.daemon == "other":
            return None
        return RoutingDaemon(self.daemon, self.socket or SOCKETS[self.daemon])

    async def observe(self, place: Place) -> Observation:
        ours = await self._ours(place.host, place.name)
        if not ours:
            return Observation(ResourceState.INACTIVE, f"{self.address} is not on {self.interface}")
        if stale := [held for held in ours if not self._is_right(held)]:
            reason = f"{stale[0].address} is still on {stale[0].interface}"
            return Observation(ResourceState.PARTIAL, reason, stale[0].epoch)
        return Observation(ResourceState.ACTIVE, "", ours[0].epoch, {"interface": self.interface})

    async def prepare(self, place: Place) -> None:
        if self._daemon is not None:
            await place.host.routing.sessions(self._daemon)

    async def readiness(self, place: Place) -> StartCheck:
        found = await place.look_for(Need(LackCode.INTERFACE, self.interface))
        if self._daemon is None:
            return found
        found += StartCheck(looked=(self._daemon.path,))
        try:
            sessions = await place.host.routing.sessions(self._daemon)
        except HostError as error:
            return found + lacking(error)
        return found if sessions else found + lacking(self._no_session)

    async def activate(self, place: Place, permit: Permit) -> None:
        network, ours = place.host.network, await self._ours(place.host, place.name)
        for held in await network.addresses():
            if held in ours:
                refuse_newer(held.epoch, permit.epoch)
            elif held.address == self.address:
                text = f"{self.address} on {held.interface} was configured outside the cluster"
                raise ResourceError(text, retry=False)
        for stale in (held for held in ours if not self._is_right(held)):
            permit.check()
            await network.remove_address(stale)
        if any(self._is_right(held) and held.epoch == permit.epoch for held in ours):
            return
        await network.add_address(self._route, self.interface, place.name, permit)
        try:
            await self._until_announced(place)
        except HostError:
            await self._remove(place, permit.epoch)  # or the next try would take it as started
            raise

    async def give_up(self, place: Place, epoch: int) -> str:
        await self._remove(place, epoch)
        return ""

    async def deactivate(self, place: Place, epoch: int) -> None:
        if not await self._remove(place, epoch) or self._daemon is None:
            return
        try:
            async with awake_timeout(min(self.route_timeout, self.stop_timeout / 2)):
                await self._until(place, self._daemon, announced=False)
        except (HostError, TimeoutError) as error:
            # Without the address nothing answers here, so this does not justify a failed stop and a
            # reset.
            reason = str(error) or f"{self.daemon} still announces {self._route}"
            place.events.emit("route_not_withdrawn", resource=place.name, reason=reason)

    async def find_stray(self, place: Place) -> Stray | None:
        return await find_address(place, self.address, on_loopback=self.interface == "lo")

    async def stop_stray(self, place: Place, permit: Permit) -> None:
        await remove_address(place, self.address, permit, on_loopback=self.interface == "lo")

    async def changed(self, place: Place) -> None:
        await place.host.network.changed()

    async def health(self, site: Site, name: str, timeout_s: float) -> Sample:  # noqa: ARG002
        host, daemon = site.host, self._daemon
        if not await self._ours(host, name):
            reason = f"{self.address} is not on {self.interface}"
            return Sample(False, reason, changed=host.network.changed)
        if daemon is None:
            return Sample(True, f"{self.address} is here", changed=host.network.changed)
        try:
            sessions = await host.routing.announced(daemon, self._route, self.interface)
            if not sessions:
                return Sample(False, await self._why_not(host, daemon), skip_restarts=True)
        except HostError as error:
            return Sample(False, str(error), skip_restarts=True)
        return Sample(
            True,
            f"{self._route} is announced to {', '.join(sessions)}",
            changed=lambda: first_of(host.network.changed(), host.routing.ended(daemon)),
        )

    async def _until_announced(self, place: Place) -> None:
        if self._daemon is None:
            return
        try:
            async with awake_timeout(self.route_timeout):
                await self._until(place, self._daemon, announced=True)
        except TimeoutError:
            raise HostError(await self._why_not(place.host, self._daemon)) from None

    async def _until(self, place: Place, daemon: RoutingDaemon, *, announced: bool) -> None:
        routing, pause = place.host.routing, FIRST_BACKOFF_S
        while bool(await routing.announced(daemon, self._route, self.interface)) != announced:
            await place.clock.sleep(pause)
            pause = min(pause * 2, MAX_BACKOFF_S)

    async def _why_not(self, host: Host, daemon: RoutingDaemon) -> str:
        sessions = await host.routing.sessions(daemon)
        if not sessions:
            return self._no_session
        return (
            f"{self.daemon} does not announce {self._route} to {', '.join(sessions)}: "
            f"let its configuration export the addresses of {self.interface}"
        )

    @property
    def _no_session(self) -> str:
        return f"{self.daemon} has no session with a router"

    async def _remove(self, place: Place, epoch: int) -> bool:
        """Remove the addresses of this or an earlier epoch. Return whether there were any."""
        ours = [
            one for one in await self._ours(place.host, place.name) if (one.epoch or 0) <= epoch
        ]
        for held in ours:
            await place.host.network.remove_address(held)
        return bool(ours)

    async def _ours(self, host: Host, name: str) -> list[HeldAddress]:
        """Return the addresses that this resource added.

        This includes addresses added under an older spec, and addresses whose record was lost.
        """
        held = await host.network.addresses()
        return [
            one for one in held if one.owner == name or (one.owner == "" and self._is_right(one))
        ]

    def _is_right(self, held: HeldAddress) -> bool:
        return (held.address, held.interface) == (self.address, self.interface)
