"""Tells which floating addresses of a group clients could not reach on a given server."""

from reconciler.decide.memo import memoized
from reconciler.decide.ownership.waits import runs
from reconciler.decide.servers.pause import pause_of_group
from reconciler.decide.servers.reach import Reach, losses, reach_of
from reconciler.decide.snapshot import Snapshot
from specs.resource import Attachment


def own_addresses(snapshot: Snapshot, group: str) -> list[Attachment]:
    """Return the group's addresses whose reachability affects placement, except stopped ones."""
    stored = snapshot.ownerships.get(group)
    stopped = stored.record.stopped_resources if stored else ()
    found = snapshot.specs.attachments.get(group, {})
    return [one for resource, one in found.items() if resource not in stopped]


def moves_by_itself(snapshot: Snapshot, group: str) -> bool:
    is_automatic = snapshot.specs.groups[group].spec.failover.mode in ("auto", "dynamic")
    return is_automatic and pause_of_group(snapshot, group) is None


@memoized
def addresses_of(snapshot: Snapshot, group: str) -> list[Attachment]:
    """Return the floating addresses that affect where the group is placed.

    These include the addresses of the groups that are colocated with it.
    """
    found = own_addresses(snapshot, group)
    for other in snapshot.specs.relations.followers.get(group, ()):
        stored = snapshot.ownerships.get(other)
        if stored and stored.record.owner and moves_by_itself(snapshot, other):
            found += own_addresses(snapshot, other)
    return found


def reach(snapshot: Snapshot, server: str, address: Attachment) -> Reach:
    return reach_of(snapshot, server, address.link, snapshot.specs.heartbeat_network(address))


def cut_off(snapshot: Snapshot, group: str, server: str | None) -> list[Attachment]:
    """Return the group's floating addresses that are known to be unreachable on the server.

    The addresses of its colocated groups are included.
    """
    if not server or not losses(snapshot):
        return []
    return [one for one in addresses_of(snapshot, group) if reach(snapshot, server, one).is_cut_off]


def why_cut_off(snapshot: Snapshot, server: str, address: Attachment) -> str:
    if reach(snapshot, server, address) is Reach.LINK_DOWN:
        return f"the link of {address.address} is down on {server}"
    network = snapshot.specs.heartbeat_network(address)
    return f"{server} is cut off from {network}, the network of {address.address}"


def would_lose(snapshot: Snapshot, group: str, server: str) -> str | None:
    """Explain which address a running group would lose by a move to the server; None if none."""
    there = cut_off(snapshot, group, server)
    if not there or not runs(snapshot, group):
        return None
    record = snapshot.ownerships[group].record
    if record.releasing:
        return None  # it is being stopped, and a server that is cut off is better than none
    here = cut_off(snapshot, group, record.owner)
    return next((why_cut_off(snapshot, server, one) for one in there if one not in here), None)


def restores(snapshot: Snapshot, group: str, owner: str | None, server: str) -> bool:
    """Return whether moving the group from `owner` to `server` would improve its reachability.

    That is the case if at least one floating address becomes reachable and none becomes
    unreachable.
    """
    lost = cut_off(snapshot, group, owner)
    if not lost:
        return False
    unsure = {
        one for one in addresses_of(snapshot, group) if not reach(snapshot, server, one).works
    }
    return unsure < set(lost)


def is_unsteady(snapshot: Snapshot, group: str, server: str) -> bool:
    """Return whether a network link that the group needs has recently failed on the server."""
    found = (reach(snapshot, server, one) for one in addresses_of(snapshot, group))
    return any(one not in (Reach.STEADY, Reach.UNKNOWN) for one in found)
