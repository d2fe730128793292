"""Chooses the port, the networks and the encryption of a recipe's mirrored disk.

An existing mirror keeps its settings, because changing any of them would restart its group.
"""

import ipaddress
from itertools import count, islice
from typing import Any

import click

from clusterctl.planning.rules.engine_rules import engine_of
from clusterctl.recipes._facts import Facts
from clusterctl.recipes._recipe import Basics

_PORTS_TRIED = 4


def has_drbd(facts: Facts, name: str) -> bool:
    """Return whether the existing or deleted mirror with this name uses the DRBD engine."""
    return engine_of(name, facts.specs, facts.mirrors) == "drbd"


def connection(
    basics: Basics, name: str, engine: str | None, port: int | None, first_port: int
) -> dict[str, Any]:
    """Return the mirror's `port` field, plus `networks` and `encryption` if not the default."""
    old = basics.facts().spec_of(name)
    if old is not None and old.mirror() is not None:
        port, networks, encrypts = port or old.port, list(old.networks), old.encryption == "tls"
    else:
        port, networks, encrypts = port or _free_port(basics, first_port), _networks(basics), True
    return {
        "port": port,
        **({"networks": networks} if networks else {}),
        **({"encryption": "tls"} if encrypts and engine != "drbd" else {}),
    }


def _addresses(basics: Basics) -> list[dict[str, str]]:
    servers = basics.facts().specs.servers
    return [dict(servers[name].spec.addresses) for name in basics.servers if name in servers]


def _free_port(basics: Basics, first: int) -> int:
    """Return a port that no spec names, and on which no program of the servers listens."""
    facts = basics.facts()
    specs = [resource.spec for resource in facts.specs.resources.values()]
    named = {mirror.port for spec in specs if (mirror := spec.mirror())}
    named |= {spec.migration_port for spec in specs}
    ports = list(islice((port for port in count(first) if port not in named), _PORTS_TRIED))
    places = [(port, at) for port in ports for own in _addresses(basics) for at in own.values()]
    programs = [
        {"command": ["true"], "startedWhen": {"address": at, "port": port}} for port, at in places
    ]
    answers = facts.could_start(programs, basics.servers, "which ports are free")
    taken = {
        port
        for said in answers.values()
        for (port, _), is_free in zip(places, said, strict=True)
        if not is_free
    }
    if free := [port for port in ports if port not in taken]:
        return free[0]
    raise click.UsageError(f"ports {ports[0]} to {ports[-1]} are in use: give --mirror-port")


def _networks(basics: Basics) -> list[str]:
    """Return the networks that all servers share, with the client network last.

    Return [] if that is already the default order.
    """
    cluster, addresses = basics.facts().specs.cluster, _addresses(basics)
    if cluster is None or not addresses or not basics.address:
        return []
    host = ipaddress.ip_address(basics.host)
    has_clients = {
        network.name: host in ipaddress.ip_network(network.cidr)
        for network in cluster.spec.networks
        if all(network.name in own for own in addresses)
    }
    by_name = sorted(has_clients)
    best_first = sorted(by_name, key=has_clients.__getitem__)
    return [] if best_first == by_name else best_first
