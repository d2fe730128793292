"""Checks Notifiers and Listeners against the other objects and the catalogue of events.

Without this check, a mistyped name in a route would silently suppress notifications.
"""

import fnmatch
from collections.abc import Collection, Iterator

from clusterctl.host.layout import CLIENT_PORT, PEER_PORT
from reconciler.events import CATALOGUE
from specs.errors import SpecProblem, nearest, suggestion
from specs.loading.yaml_text import Path
from specs.notifier import time_zone_problem
from specs.spec_set import LoadedObject, ObjectRef, SpecSet


def check_notifiers(specs: SpecSet) -> Iterator[SpecProblem]:
    """Yield problems: references to unknown names, and ports used by two Listeners."""
    yield from _listeners(specs)
    for name, notifier in specs.notifiers.items():
        item = specs.objects[ObjectRef("Notifier", name)]
        # Not in the model: a server without time zone data must still be able to read the specs.
        if problem := time_zone_problem(notifier.spec.time_zone):
            yield item.problem(("spec", "timeZone"), problem, "E0105")
        for number, route in enumerate(notifier.spec.routes):
            at = ("spec", "routes", number)
            yield from _known(item, (*at, "groups"), route.groups, "Group", specs.groups)
            if specs.servers:  # `check` may have the files of one service only
                yield from _known(item, (*at, "servers"), route.servers, "Server", specs.servers)
            yield from _known(item, (*at, "events"), route.events, "event", CATALOGUE)
            yield from _known(item, (*at, "exceptEvents"), route.except_events, "event", CATALOGUE)


def _known(
    item: LoadedObject, path: Path, given: tuple[str, ...], kind: str, known: Collection[str]
) -> Iterator[SpecProblem]:
    for number, name in enumerate(given):
        if name not in known and not fnmatch.filter(known, name):
            message = f"there is no {kind} {name[:60]!r}{nearest(name, known)}"
            yield item.problem((*path, number), message, "E0201")


def _listeners(specs: SpecSet) -> Iterator[SpecProblem]:
    networks = [network.name for network in specs.cluster.spec.networks] if specs.cluster else []
    taken: dict[tuple[str | None, int], str] = {}
    for name, listener in specs.listeners.items():
        item, spec = specs.objects[ObjectRef("Listener", name)], listener.spec
        if networks and spec.network is not None and spec.network not in networks:
            message = f"there is no network {spec.network!r}{suggestion(spec.network, networks)}"
            yield item.problem(("spec", "network"), message, "E0201")
        if spec.port in (CLIENT_PORT, PEER_PORT):
            # The Listener would take it at etcd's next restart, on one server after the other.
            message = f"port {spec.port} belongs to the store: choose another, such as 7480"
            yield item.problem(("spec", "port"), message, "E0309")
        if (first := taken.setdefault((spec.network, spec.port), name)) != name:
            message = f"listener/{first} already uses port {spec.port} on that network"
            yield item.problem(("spec", "port"), message, "E0309")
