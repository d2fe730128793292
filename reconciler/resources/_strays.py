"""Stray checks that several types share: by address, and by command line."""

from collections.abc import Sequence

from reconciler.plugin import Place
from reconciler.ports.driver import Permit
from reconciler.ports.host import HeldAddress
from reconciler.ports.processes import FoundProcess
from reconciler.ports.strays import Stray


async def _copies(place: Place, address: str, *, on_loopback: bool) -> list[HeldAddress]:
    if address in place.servers().get(place.server, {}).values():
        return []  # a mistake in a spec must not cost the server its own address
    return [
        held
        for held in await place.host.network.addresses()
        if held.address == address and held.owner in (None, "", place.name)
        if on_loopback or held.interface != "lo"
    ]


async def find_address(place: Place, address: str, *, on_loopback: bool) -> Stray | None:
    """Look for a copy of the address. Behind a load balancer with direct routing, every server has
    a floating address on its loopback interface on purpose."""
    found = await _copies(place, address, on_loopback=on_loopback)
    return Stray(f"{address} is on {found[0].interface}") if found else None


async def remove_address(place: Place, address: str, permit: Permit, *, on_loopback: bool) -> None:
    for held in await _copies(place, address, on_loopback=on_loopback):
        permit.check()
        await place.host.network.remove_address(held)


def stray_of(found: Sequence[FoundProcess], *, certain: bool = True) -> Stray | None:
    return Stray(f"process {found[0].pid} has its command line", certain) if found else None
