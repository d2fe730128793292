"""Tells which groups another cluster manager, such as Pacemaker, also has in its configuration.

Each server reports the items that its managers control, such as `address 10.0.0.5`. A group that
uses one of them is claimed as a whole, because its other resources belong beside that item.

Invariant: a claim only suspends actions. It gives no right to run a group, and changes no deadline.
"""

import ipaddress
import posixpath
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from reconciler.decide.actions import Advice
from reconciler.decide.memo import memoized
from reconciler.decide.records.readiness import OtherManager
from reconciler.decide.servers.membership import (
    is_heard_in_boot,
    proven_off,
    session_of,
)
from reconciler.decide.snapshot import Snapshot, Specs
from specs.instances import instance_name, plain_name
from specs.resource import Resource

PACEMAKER, KEEPALIVED, EXPRESSCLUSTER = "Pacemaker", "keepalived", "ExpressCluster"

_DISARM = {
    PACEMAKER: "crm_attribute --name maintenance-mode --update true",
    KEEPALIVED: (
        "on the standbys: systemctl disable --now keepalived; then where the group runs: "
        "systemctl kill --signal STOP keepalived; systemctl kill --signal KILL keepalived; "
        "systemctl disable keepalived"
    ),
    EXPRESSCLUSTER: "/opt/nec/clusterpro/bin/clpcl --suspend",
}
"""For each manager, the command that ends its control and leaves the services running."""

_ADDRESS_PARAMETERS = {"IPaddr": "ip", "IPaddr2": "ip", "IPv6addr": "ipv6addr"}
_IDENTIFYING = re.compile(
    r"conf(ig)?_?(file)?|pgdata|datadir|pid(_?file)?|volgrpname|vgname|drbd_resource|iqn|pool|state"
)
"""OCF parameters that tell the instances of an agent apart. None of them holds a secret."""
_USUAL_UNITS = {
    "apache": ("apache2", "httpd"),
    "mysql": ("mariadb", "mysql"),
    "named": ("named",),
    "nfsserver": ("nfs-server", "nfs-kernel-server"),
    "nginx": ("nginx",),
    "pgsql": ("postgresql",),
    "postfix": ("postfix",),
    "redis": ("redis-server",),
}
"""Without identifying parameters, these agents run the same instance as the package's unit."""


@dataclass(frozen=True, slots=True)
class Claim:
    """Another manager on `server` has an item of a group; "" if its configuration is unknown.

    Only a manager that `is_armed` is known to start and stop the item.
    """

    manager: str
    server: str
    item: str
    is_armed: bool

    def __str__(self) -> str:
        if not self.item:
            return f"{self.manager} runs on {self.server}, and what it manages is unknown"
        if self.is_armed:
            return f"{self.manager} on {self.server} manages {self.item}"
        return f"{self.manager} on {self.server} has {self.item}, disabled or in maintenance mode"

    def next_command(self, group: str) -> str:
        if self.is_armed:
            return disarm_command(self.manager)
        return f"clusterctl adopt {plain_name(group)} --dry-run"

    def refusal(self, group: str) -> Advice:
        return Advice(f"{self}, so the cluster leaves the group alone", self.next_command(group))


def disarm_command(manager: str) -> str:
    return _DISARM.get(manager, "clusterctl doctor")


def address_items(text: str) -> Iterator[str]:
    """Yield the item of an address, with or without a prefix length; nothing for other text."""
    with suppress(ValueError):
        yield f"address {ipaddress.ip_address(re.split('[/%]', text)[0])}"


def path_item(path: str) -> str:
    return f"path {posixpath.normpath(path)}"


def unit_item(unit: str) -> str:
    return f"unit {unit.removesuffix('.service')}.service"


def script_item(name: str) -> str:
    """Return the item of a script, which only its name identifies."""
    return f"script {_as_imported(name)}"


def _as_imported(name: str) -> str:
    return re.sub("[^a-z0-9]+", "-", name.lower())[:56].strip("-")


def agent_items(agent: str, instance: str, parameters: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield the items that an OCF resource controls."""
    kind, is_usual = agent.partition(":")[2], True
    for name, value in parameters:
        if name == _ADDRESS_PARAMETERS.get(kind):
            yield from address_items(value)
        elif kind == "Filesystem" and name in ("directory", "device") and value.startswith("/"):
            yield path_item(value)
        elif value and _IDENTIFYING.fullmatch(name):
            is_usual = False
            yield f"{agent} with {name}={value}"
    yield from map(unit_item, _USUAL_UNITS.get(kind, ()) if is_usual else ())
    # Two addresses may well both be named `vip`.
    if kind not in (*_ADDRESS_PARAMETERS, "Filesystem"):
        yield f"{agent} resource {_as_imported(instance)}"


def items_of(resource: Resource) -> Iterator[str]:
    """Yield the items that a resource of this cluster controls."""
    spec, name = resource.spec, plain_name(resource.metadata.name)
    for address in spec.used_addresses():
        yield from address_items(address)
    yield from (path_item(use.name) for use in spec.uses())
    if spec.system_unit:
        yield unit_item(spec.system_unit)
    if spec.type == "script":
        yield script_item(name)
    if spec.type == "ocf" and (agent := getattr(spec, "agent", "")):
        given = ((k, v) for k, v in getattr(spec, "parameters", {}).items() if isinstance(v, str))
        yield from agent_items(agent, getattr(spec, "instance_name", None) or name, given)


def find_claim(
    reports: Mapping[str, Sequence[OtherManager]],
    resources: Iterable[Resource],
    servers: Collection[str],
) -> Claim | None:
    """Return the strongest claim on resources that may run on `servers`.

    An address is claimed by any server's manager, because it is the same everywhere on a network.
    """
    items = [item for resource in resources for item in items_of(resource)] if reports else []
    found = [
        Claim(manager.name, server, item, manager.items[item])
        for server, managers in sorted(reports.items())
        for manager in managers
        for item in items
        if item in manager.items and (server in servers or item.startswith("address "))
    ]
    found += (
        Claim(manager.name, server, "", is_armed=False)
        for server in servers
        for manager in reports.get(server, ())
        if manager.problem and items
    )
    return max(found, key=lambda claim: (claim.is_armed, not claim.item), default=None)


def claim_among(
    specs: Specs, reports: Mapping[str, Sequence[OtherManager]], group: str
) -> Claim | None:
    """Return the claim on a group or on its instances, which counts for all of them."""
    if not reports:
        return None
    main = plain_name(group)
    servers = specs.servers_of(main) or specs.servers_of(group)
    groups = (main, *(instance_name(main, server) for server in servers))
    resources = (one for name in groups for one in specs.resources_of(name).values())
    return find_claim(reports, resources, servers)


@memoized
def manager_reports(snapshot: Snapshot) -> dict[str, tuple[OtherManager, ...]]:
    """Return the other managers of each server that is still up, even if its agent is not."""
    found = {}
    for server, said in snapshot.readiness.items():
        if not said.managers or proven_off(snapshot, server, said.boot_id):
            continue
        session = session_of(snapshot, server)
        has_session = session is not None and session.record.boot_id == said.boot_id
        if has_session or is_heard_in_boot(snapshot, server, said.boot_id):
            found[server] = said.managers
    return found


@memoized
def claim_on(snapshot: Snapshot, group: str) -> Claim | None:
    return claim_among(snapshot.specs, manager_reports(snapshot), group)


def armed_claim(snapshot: Snapshot, group: str) -> Claim | None:
    """Return the claim that forbids starting, stopping and repairing the group, or None."""
    claim = claim_on(snapshot, group) if manager_reports(snapshot) else None
    return claim if claim is not None and claim.is_armed else None
