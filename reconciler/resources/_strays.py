"""Finds instances of a resource that run outside cluster control (stray instances).

Several resource types share these checks, which search by address or by command line.
"""

from collections.abc import Sequence

from reconciler.decide.records.readiness import ReadinessWarning
from reconciler.plugin import Place
from reconciler.ports.driver import Permit
from reconciler.ports.host import HeldAddress
from reconciler.ports.inventory import StartCheck
from reconciler.ports.processes import Footprint, FoundProcess
from reconciler.ports.strays import Stray
from reconciler.resources._disk_fields import is_stable
from reconciler.resources._release import device_path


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
    """Return a stray instance if the address is configured on this standby server, else None.

    `on_loopback` says whether the loopback interface counts. Behind a load balancer with direct
    routing, every server has the floating address on that interface on purpose.
    """
    found = await _copies(place, address, on_loopback=on_loopback)
    return Stray(f"{address} is on {found[0].interface}") if found else None


async def remove_address(place: Place, address: str, permit: Permit, *, on_loopback: bool) -> None:
    for held in await _copies(place, address, on_loopback=on_loopback):
        permit.check()
        await place.host.network.remove_address(held)


async def find_footprint(place: Place, footprint: Footprint) -> Stray | None:
    """Return a stray instance if a unit, container or domain that a script names runs here.

    Such an instance is only reported. A name in a script is too little evidence to stop something
    on a standby server.
    """
    for unit in footprint.units:
        if parts := await place.host.units.active_parts(unit):
            return Stray(f"active: {', '.join(parts)}", certain=False, named=True)
    if found := await place.host.processes.remaining(place.name, footprint):
        return Stray(
            f"a container or guest runs as process {found[0].pid}", certain=False, named=True
        )
    return None


async def hidden_mount(place: Place, device: str, directory: str) -> Stray | None:
    """Check for a file system that was unmounted manually but is mounted in another namespace.

    Only a mount on the resource's own directory is conclusive, because a local disk may have the
    same name.
    """
    volumes, disk = place.host.volumes, device_path(device)
    if not disk.startswith("/") or await volumes.mounts_of(disk):
        return None
    if not (found := await volumes.hidden_mounts(disk)):
        return None
    own = [one for one in found if one.directory == directory]
    detail = f"process {(own or found)[0].pid} still has access to the file system of {disk}"
    likely = is_stable(disk) and any(one.writable for one in found)
    return Stray(detail, certain=bool(own), likely=likely)


async def find_container(place: Place, footprint: Footprint) -> Stray | None:
    """Return a stray instance if a container named in the workload's command runs here."""
    for program, name in footprint.containers:
        if await place.host.processes.remaining(place.name, Footprint((), ((program, name),))):
            return Stray(f"container {name} is running")
    return None


def stray_of(found: Sequence[FoundProcess], *, certain: bool = True) -> Stray | None:
    return Stray(f"process {found[0].pid} has the same command line", certain) if found else None


def undetected(why: str, alternative: str) -> StartCheck:
    """Return the warning that an instance started by hand on a standby would go undetected."""
    text = f"an instance started by hand on a standby is not detected, because {why}; {alternative}"
    return StartCheck(
        warnings=(ReadinessWarning(code="not-covered", text=text, needs_action=False),)
    )
