"""Wizard step 5: shows the group's resources, their start order, and their prerequisites."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

from clusterctl.web.console.configure.checks import review_edits
from clusterctl.web.console.configure.choices import ask_servers
from clusterctl.web.console.configure.workspace import Workspace
from clusterctl.web.console.wizard.group import group_rows
from reconciler.decide.local.ordering import dependencies
from reconciler.decide.records.logs import MAX_ADDRESSES, LogQuery
from reconciler.loops.start_order import levels, ordered
from reconciler.ports.driver import ResourceError
from specs.resource import Resource


@dataclass(frozen=True)
class Box:
    """One resource in the dependency diagram. `needs` lists only its direct dependencies."""

    column: float
    level: int
    type: str
    needs: list[str]


def boxes_of(resources: Mapping[str, Resource]) -> dict[str, Box]:
    """Return the resources in start order; none if their dependencies form a cycle."""
    try:
        steps = levels(resources)
    except ResourceError:
        return {}
    needs = dependencies({name: ordered(r).within(set(resources)) for name, r in resources.items()})
    widest, boxes = max(map(len, steps), default=0), {}
    for level, names in enumerate(steps):
        for number, name in enumerate(names):
            direct = sorted(needs[name].difference(*(needs[one] for one in needs[name])))
            column = number + (widest - len(names)) / 2
            boxes[name] = Box(column, level, resources[name].spec.type, direct)
    return boxes


async def values(space: Workspace) -> dict[str, Any]:
    resources = {one.metadata.name: one for one in space.specs.resources_of(space.draft.group)}
    asks = space.query("ask")
    return {
        "rows": group_rows(space, "Group", "Resource"),
        "topics": [f"resource/{name}" for name in space.types.names("resource")],
        "boxes": boxes_of(resources),
        "review": await review_edits(space.visit, space.edits, space.stored) if asks else None,
        "addresses": await address_users(space) if asks else {},
    }


async def address_users(space: Workspace) -> dict[str, list[str] | None]:
    """Map each new IP address to the MAC addresses that already answer for it.

    The value is None if no server could probe the address.
    """
    old, new = (
        {address for one in specs.resources.values() for address in one.spec.addresses()}
        for specs in (space.applied, space.specs)
    )
    wanted: list[IPv4Address | IPv6Address] = []
    for text in sorted(new - old):
        with suppress(ValueError):
            wanted.append(ip_address(text))
    if not wanted:
        return {}
    query = LogQuery(topic="neighbours", addresses=tuple(wanted[:MAX_ADDRESSES]))
    scan = await ask_servers(space.connection, space.records.sessions or space.specs.servers, query)
    answers = [one.get("neighbour", {}) for one in scan.answers.values()]
    said = {text: {one[text] for one in answers if text in one} for text in map(str, wanted)}
    return {text: sorted(macs - {""}) if macs else None for text, macs in said.items()}
