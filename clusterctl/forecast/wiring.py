"""Says who reaches what, given the servers that are off and the cables that are cut."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Self
from urllib.parse import urlsplit

from clusterctl.forecast.scenario import Faults, Subject, addresses_of, network_of
from clusterctl.views.liveness import HEARD
from clusterctl.views.server import server_view
from reconciler.decide.records import FenceIntent
from reconciler.decide.snapshot import Specs
from specs.server import fence_devices


@dataclass(frozen=True)
class Wiring:
    """The store's members talk on the cluster's first network.

    Two fields hold what is broken already: `lost` are (server, peer, path) without heartbeats, and
    `failed_tests` say by (executor, victim, level) why a fence device fails.
    """

    specs: Specs
    members: Mapping[str, bool]
    off: frozenset[str] = frozenset()
    cuts: frozenset[tuple[str, str]] = frozenset()
    unfenceable: frozenset[str] = frozenset()
    lost: frozenset[tuple[str, str, str]] = frozenset()
    failed_tests: Mapping[tuple[str, str, int], str] = field(default_factory=dict)

    @classmethod
    def of(cls, subject: Subject) -> Self:
        if subject.records is None:
            return cls(subject.specs, subject.members)
        views = [server_view(name, subject.records) for name in subject.specs.servers]
        return cls(
            subject.specs,
            subject.members,
            off=frozenset(one.name for one in views if one.state != "online" and not one.heard_by),
            lost=frozenset(
                (one.name, peer, path)
                for one in views
                for peer, paths in (one.heartbeats or {}).items()
                for path, state in paths.items()
                if state != HEARD
            ),
            failed_tests={
                (seen.by, one.name, seen.test.level): seen.test.detail
                for one in views
                for seen in one.tests
                if not seen.test.ok
            },
        )

    def with_faults(self, faults: Faults) -> Self:
        off, cuts = self.off | faults.killed, self.cuts | faults.cuts
        return replace(self, off=off, cuts=cuts, unfenceable=self.unfenceable | faults.unfenceable)

    def _is_on_store_network(self, server: str) -> bool:
        cut = (server, self.specs.cluster.spec.networks[0].name) in self.cuts
        return server not in self.off and (not cut or list(self.members) == [server])

    @cached_property
    def voters(self) -> frozenset[str]:
        """Return the members of the store that run and reach each other."""
        running = (name for name, runs in self.members.items() if runs)
        return frozenset(filter(self._is_on_store_network, running))

    @property
    def has_quorum(self) -> bool:
        return len(self.voters) * 2 > len(self.members)

    def reaches_store(self, server: str) -> bool:
        return self.has_quorum and self._is_on_store_network(server)

    @cached_property
    def _plugged(self) -> Mapping[str, set[str]]:
        """Map each network and other heartbeat path to the running servers that are on it."""
        cluster, servers = self.specs.cluster.spec, self.specs.servers.items()
        ends = {path.name: set(path.devices) for path in cluster.heartbeat_paths}
        for network in cluster.networks:
            ends[network.name] = {
                name for name, one in servers if network.name in one.spec.addresses
            }
        return {
            path: {name for name in names - self.off if (name, path) not in self.cuts}
            for path, names in ends.items()
        }

    def linked(self, server: str, paths: Iterable[str]) -> set[str]:
        """Return the server and those that it reaches on these paths; without any, on a network."""
        return {server} | {
            peer
            for path in paths or self.specs.servers[server].spec.addresses
            if server in self._plugged[path]
            for peer in self._plugged[path]
            if (server, peer, path) not in self.lost
        }

    @cached_property
    def hearing(self) -> frozenset[tuple[str, str]]:
        """Return each (server, peer whose heartbeats it gets)."""
        quiet = {one.name for one in self.specs.cluster.spec.networks if not one.heartbeat}
        paths = self._plugged.keys() - quiet
        return frozenset((a, b) for a in self.specs.servers for b in self.linked(a, paths))

    @cached_property
    def _networks_of_groups(self) -> Mapping[str, Mapping[str, str]]:
        specs = self.specs
        return {g: {a: network_of(specs, a) for a in addresses_of(specs, g)} for g in specs.groups}

    def cut_addresses(self, server: str, group: str) -> list[str]:
        """Return the addresses of the group that no client would reach on this server."""
        networks = self._networks_of_groups.get(group, {}) if self.cuts else {}
        return [address for address, name in networks.items() if (server, name) in self.cuts]

    def why_no_fence(self, intent: FenceIntent) -> str:
        """Explain why this attempt fails; "" if it switches its victim off."""
        if intent.victim in self.unfenceable:
            return "its fence device does not answer"
        if failed := self.failed_tests.get((intent.executor, intent.victim, intent.level)):
            return f"its last self-test failed: {failed}"
        fencing = self.specs.servers[intent.victim].spec.fencing
        for _, device in fence_devices(fencing.levels[intent.level]) if fencing else ():
            address = str(device.get("address") or device.get("url") or "")
            host = urlsplit(address).hostname if "://" in address else address
            if (intent.executor, network := network_of(self.specs, host or "")) in self.cuts:
                return f"its fence device is in network {network}, which is cut"
        return ""
