"""Converts a cluster's specs into lab specs that cannot affect the real cluster.

Only timings, group policies, the order of resources, addresses and ports are copied. The user's
commands, scripts, devices, secrets and fence devices are never copied into a lab.
"""

import itertools
import json
import math
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from ruamel.yaml import YAML

from clusterctl.client.failure import UsageError
from clusterctl.forecast.instances import assumed_attributes
from clusterctl.forecast.scenario import Faults, addresses_of, network_of
from clusterctl.lab import handover, plan
from clusterctl.lab.faults import Cut
from clusterctl.views.instances import attributes_on
from clusterctl.views.stored import StoredRecords
from reconciler.decide.local.ordering import dependencies
from reconciler.decide.snapshot import Specs
from reconciler.loops.start_order import ordered
from specs.document import API_VERSION
from specs.instances import EVERYWHERE, is_instance, plain_name
from specs.monitor import MonitorSpec
from specs.placement import number_of

PROGRAM = str(Path(__file__).with_name("in_lab.py"))
SPARE_PORT = 9
"""The port that the client probes on an address for which no spec names a port."""

_Object = tuple[str, str, dict[str, Any]]
_OF_MONITORS = ("target", "interval", "timeout", "retry", "startDelay", "timing", "activeWith")
_OF_RECOVERIES = ("restarts", "failovers", "finalAction")


class StandIns:
    """The lab's version of a cluster. `names` maps each real server to its lab server.

    `records` supply the attributes and promotion scores that resource agents have set.
    """

    def __init__(self, specs: Specs, records: StoredRecords | None = None) -> None:
        self._specs, self._records = specs, records or StoredRecords()
        self._assumed = assumed_attributes(specs) if records is None else {}
        self.names = {name: f"n{number}" for number, name in enumerate(sorted(specs.servers), 1)}
        following = {name for name, pairing in specs.pairings.items() if pairing.follows}
        self.groups = sorted(g for g in specs.groups.keys() - following if not is_instance(g))
        self._first, *self._others = (one.name for one in specs.cluster.spec.networks)
        self.pings = {n: m.spec for n, m in specs.monitors.items() if m.spec.type == "ping"}

    def in_own_words(self, text: str) -> str:
        """Replace the names of lab servers in a text with those of the real servers."""
        real = {there: name for name, there in self.names.items()}
        return re.sub(r"(?<![\w-])n\d+(?![\w-])", lambda found: real.get(found[0], found[0]), text)

    def cuts(self, faults: Faults) -> list[Cut]:
        """Return the lab's network cuts for the requested faults.

        The lab's second network represents all real networks except the first.
        """
        found = []
        for server, there in self.names.items():
            cut = {network for name, network in faults.cuts if name == server}
            if cut - {self._first} not in (set(), set(self._others)):
                others = " and ".join(self._others) or "nothing else"
                raise UsageError(
                    f"a lab can cut network {self._first} alone, and the other networks "
                    f"({others}) only together; use clusterctl simulate"
                )
            found += [Cut(there, "private")] if self._first in cut else []
            found += [Cut(there, "public")] if cut & set(self._others or [self._first]) else []
        return found

    def _ports(self, group: str) -> dict[tuple[str, int], str]:
        """Map each address and port of the group to the resource that opens it; "" if unknown."""
        addresses, found = addresses_of(self._specs, group), {}
        for monitor in self._specs.monitors.values():
            url = urlsplit(str(getattr(monitor.spec, "url", "")))
            host = url.hostname or getattr(monitor.spec, "address", "")
            usual = {"http": 80, "https": 443}.get(url.scheme)
            port = url.port or usual or getattr(monitor.spec, "port", None)
            if host in addresses and port:
                found[host, port] = ""
        for name, resource in self._specs.resources_of(group).items():
            if port := getattr(getattr(resource.spec, "started_when", None), "port", None):
                found |= {(address, port): name for address in addresses}
        named = {address for address, _ in found}
        return found | {(address, SPARE_PORT): "" for address in addresses if address not in named}

    def endpoints(self) -> dict[str, list[tuple[str, int]]]:
        return {group: sorted(self._ports(group)) for group in self.groups}

    def texts(self, lab: plan.Plan) -> dict[str, str]:
        """Return the specs of the lab by "Kind/name"."""
        objects = [*self._machines(lab), *(o for g in self.groups for o in self._group(lab, g))]
        objects += [("Monitor", name, self._ping(lab, spec)) for name, spec in self.pings.items()]
        labels: dict[tuple[str, str], dict[str, dict[str, str]]] = {}
        for label, _, servers in (one for group in self.groups for one in self._rules(group)):
            for server in servers:
                own = labels.setdefault(("Server", self.names[server]), {"labels": {}})
                own["labels"][label] = "met"
        return {
            f"{kind}/{name}": json.dumps(
                {
                    "apiVersion": API_VERSION,
                    "kind": kind,
                    "metadata": {"name": name, **labels.get((kind, name), {})},
                    "spec": spec,
                }
            )
            for kind, name, spec in objects
        }

    def _machines(self, lab: plan.Plan) -> Iterator[_Object]:
        cluster = self._specs.cluster.spec
        first, *others = (network.heartbeat for network in cluster.networks)
        networks = [
            {"name": name, "cidr": lab.cidr(name), "heartbeat": beats}
            for name, beats in (("private", first), ("public", any(others)))
        ]
        kept = _only(cluster.to_json(), "timing", "rebootLimit", "startupBarrier")
        yield "Cluster", lab.name, kept | {"networks": networks}
        for name, there in self.names.items():
            real = self._specs.servers[name].spec
            spec = YAML(typ="safe").load(handover.server_spec(lab.server(there)))["spec"]
            spec["fencing"]["afterFence"] = "stay-off"
            if real.fencing is None or not real.fencing.levels:
                del spec["fencing"]
            if real.watchdog is not None:
                spec["watchdog"] = real.watchdog.to_json() | {"device": "/run/watchdog"}
            yield "Server", there, spec
        for name, found in self._specs.server_groups.items():
            yield "ServerGroup", name, {"servers": [self.names[s] for s in found.spec.servers]}

    def _group(self, lab: plan.Plan, group: str) -> Iterator[_Object]:
        rules = self._specs.groups[group].spec
        spec = rules.model_dump(mode="json", by_alias=True, exclude_defaults=True)
        if rules.server_groups is None:
            scores = self._scores(group)
            ranked = sorted(self._specs.servers_of(group), key=lambda name: -scores.get(name, 0.0))
            spec["servers"] = [self.names[name] for name in ranked]
        if placement := self._placement(group):
            spec["placement"] = placement
        if (proofs := self._proofs(group)) != list(rules.proofs):
            spec["proofs"] = proofs
        yield "Group", group, spec
        resources, ports = self._specs.resources_of(group), self._ports(group)

        def program(name: str) -> dict[str, Any]:
            own = [endpoint for endpoint, opener in ports.items() if opener == name]
            job = json.dumps(["" if name else group, own])
            listens = [lab.python, "-S", "-P", PROGRAM, "stand-in", job]
            command = listens if own or not name else ["sleep", "infinity"]
            return {"type": "application", "command": command, "startGrace": "0s"}

        needs = dependencies({name: ordered(one) for name, one in resources.items()})
        more = (f"rehearsal-{self.groups.index(group)}-{number}" for number in itertools.count())
        for name, resource in resources.items():
            follows = {"moveIfCutOff": resource.spec.attachment() is not None}
            addresses = resource.spec.used_addresses()
            parts = [_address(one) | follows for one in addresses] or [program(name)]
            for part, called in zip(parts, itertools.chain([name], more), strict=False):
                yield "Resource", called, part | {"group": group, "dependsOn": sorted(needs[name])}
        yield "Resource", next(more), program("") | {"group": group, "dependsOn": sorted(resources)}
        for name in self._specs.cloned[group].resources if group in self._specs.cloned else ():
            called = next(more) if name in resources else name  # its role has the name
            yield "Resource", called, program(name) | {"group": group, "runs": EVERYWHERE}

    def _scores(self, group: str) -> dict[str, float]:
        """Return the promotion scores of a group with one primary, by server."""
        cloned = self._specs.cloned.get(group)
        if cloned is None or not cloned.one_primary:
            return {}
        found = {
            server: number_of(
                attributes_on(server, self._records).get(f"master-{cloned.promotable}", "")
            )
            for server in self._specs.servers_of(group)
        }
        return {server: score for server, score in found.items() if not math.isnan(score)}

    def _rules(self, group: str) -> Iterator[tuple[str, str, set[str]]]:
        """Yield (label, rule, matching servers) for each of the group's conditions on servers.

        No resource agent runs in the lab, so a label tells where each condition holds now.
        """
        specs, prefix = self._specs, f"rehearsal-{self.groups.index(group)}"
        servers = [name for name in specs.servers_of(group) if name in specs.servers]
        for number, rule in enumerate(specs.groups[group].spec.placement):
            matching = {
                name
                for name in servers
                if not rule.mismatch(
                    specs.servers[name].metadata.labels,
                    self._assumed | attributes_on(name, self._records),
                )
            }
            yield f"{prefix}-{number}", rule.rule, matching
        if scores := self._scores(group):
            owned = self._records.groups.get(group)
            owner = owned.owner if owned else None
            promotable = {s for s in servers if scores.get(s, -1.0) >= 0 or s == owner}
            yield f"{prefix}-score", "require", promotable

    def _placement(self, group: str) -> list[dict[str, str]]:
        found, left = [], set(self.names)
        for label, rule, servers in self._rules(group):
            left &= servers if rule == "require" else left
            # Specs are invalid if no server has a required label, unlike with an attribute.
            found.append({"label" if left else "attribute": label, "rule": rule})
        return found

    def _proofs(self, group: str) -> list[str]:
        """Return the proofs that the group accepts as evidence that its old owner has stopped.

        Whether `expired` is accepted depends on the group's disks. The lab lacks those disks, so
        the result is computed from the real specs.
        """
        specs = self._specs
        proofs: list[str] = list(specs.groups[group].spec.proofs)
        expiry = specs.expiries.get(group)
        if expiry is None:
            return [proof for proof in proofs if proof != "expired"] or ["released"]
        is_implied = "expired" not in proofs and any(
            specs.servers[name].spec.watchdog and (name, expiry) in specs.promises_needed
            for name in specs.servers_of(group)
        )
        return [*proofs, "expired"] if is_implied else proofs

    def _ping(self, lab: plan.Plan, real: MonitorSpec) -> dict[str, Any]:
        """Return a monitor that pings an address of the lab in the corresponding network."""
        given = real.to_json()
        client = lab.node(plan.CLIENT).addresses["public"]
        addresses = {
            lab.host_address("private") if network_of(self._specs, one) == self._first else client
            for one in given["addresses"]
        }
        spec = _only(given, "type", "need", *_OF_MONITORS) | {"addresses": sorted(addresses)}
        spec["servers"] = [self.names[name] for name in real.servers or self.names]
        return spec | {"recovery": _only(given["recovery"], *_OF_RECOVERIES)}

    def notes(self) -> Iterator[str]:
        """Yield the features of this cluster that the lab does not reproduce."""
        specs = self._specs
        lacking = {
            "monitors": specs.monitors.keys() - self.pings.keys(),
            "the data of": {
                plain_name(name) for name, one in specs.resources.items() if one.spec.one_writer
            },
            "the promotions of": {c.promotable for c in specs.cloned.values() if c.promotable},
            "heartbeat paths": {path.name for path in specs.cluster.spec.heartbeat_paths},
        }
        for what, names in lacking.items():
            if names:
                yield f"the lab does not reproduce {what} {', '.join(sorted(names))}"
        yield (
            "the lab's placeholder services start immediately; your real programs and fence "
            "devices will take additional time"
        )


def _address(address: str) -> dict[str, Any]:
    # Without its subnet, whose route could hide a network of the lab.
    alone = f"{address}/{128 if ':' in address else 32}"
    return {"type": "floating-ip", "address": alone, "interface": plan.INTERFACES["public"]}


def _only(fields: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: fields[name] for name in names if name in fields}
