"""Computes reachability, given the servers that are off and the cables that are cut."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Self
from urllib.parse import urlsplit

from clusterctl.forecast.scenario import Faults, Subject, addresses_of, network_of
from clusterctl.views.liveness import HEARD
from clusterctl.views.server import server_view
from clusterctl.views.votes import spare_holder
from reconciler.decide.records import FenceIntent
from reconciler.decide.snapshot import Specs
from specs.server import fence_devices


@dataclass(frozen=True)
class Wiring:
    """The network topology of a simulated cluster.

    `store_addresses` has the addresses of each member in a live cluster. For spec files, members
    use the first two networks, as after `cluster init` with `--private` and `--public`.

    Two fields describe existing faults. `lost` lists each (server, peer, path) without heartbeats.
    `failed_tests` maps (executor, victim, level) to the error of a failing fence device.
    """

    specs: Specs
    members: Mapping[str, bool]
    off: frozenset[str] = frozenset()
    cuts: frozenset[tuple[str, str]] = frozenset()
    unfenceable: frozenset[str] = frozenset()
    lost: frozenset[tuple[str, str, str]] = frozenset()
    failed_tests: Mapping[tuple[str, str, int], str] = field(default_factory=dict)
    store_addresses: Mapping[str, tuple[str, ...]] | None = None
    holder: str | None = None  # the server of a pair on which the spare votes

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
            store_addresses={
                name: facts.store_member.peer_addresses
                for name, facts in subject.records.server_facts.items()
                if facts.store_member is not None
            },
            holder=spare_holder(subject.records),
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

    def _store_networks(self, member: str) -> set[str]:
        """Return the networks on which an etcd member listens.

        Older members use only the first network.
        """
        names = [network.name for network in self.specs.cluster.spec.networks]
        if self.store_addresses is None:
            return set(names[:2])
        used = {network_of(self.specs, each) for each in self.store_addresses.get(member, ())}
        return used.intersection(names) or {names[0]}

    def _reaches_member(self, server: str, member: str) -> bool:
        networks = self._store_networks(member)
        if server in self.members:
            networks &= self._store_networks(server)
        return server == member or any(
            (server, name) not in self.cuts and (member, name) not in self.cuts for name in networks
        )

    @cached_property
    def voters(self) -> frozenset[str]:
        """Return the largest set of running etcd members that can reach a common leader."""
        running = [name for name, runs in self.members.items() if runs and name not in self.off]
        leaders = [self.holder] if self.holder and self.holder in running else running
        followers = ({m for m in running if self._reaches_member(m, leader)} for leader in leaders)
        return frozenset(max(followers, key=len, default=()))

    @property
    def has_quorum(self) -> bool:
        return self.holder in self.voters or len(self.voters) * 2 > len(self.members)

    def reaches_store(self, server: str) -> bool:
        is_linked = any(self._reaches_member(server, member) for member in self.voters)
        return self.has_quorum and server not in self.off and is_linked

    @cached_property
    def _plugged(self) -> Mapping[str, set[str]]:
        """Map each heartbeat path, such as a network, to the running servers connected to it."""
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
        """Return the server and the peers that it can reach over these heartbeat paths.

        If `paths` is empty, use all networks of the server.
        """
        return {server} | {
            peer
            for path in paths or self.specs.servers[server].spec.addresses
            if server in self._plugged[path]
            for peer in self._plugged[path]
            if (server, peer, path) not in self.lost
        }

    @cached_property
    def hearing(self) -> frozenset[tuple[str, str]]:
        """Return all pairs (server, peer) in which the server receives the peer's heartbeats."""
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
        """Return why this fence attempt would fail, or "" if it would succeed."""
        if intent.victim in self.unfenceable:
            return "the server's fence device does not answer"
        if failed := self.failed_tests.get((intent.executor, intent.victim, intent.level)):
            return f"the fence device's last self-test failed: {failed}"
        fencing = self.specs.servers[intent.victim].spec.fencing
        for _, device in fence_devices(fencing.levels[intent.level]) if fencing else ():
            address = str(device.get("address") or device.get("url") or "")
            host = urlsplit(address).hostname if "://" in address else address
            if (intent.executor, network := network_of(self.specs, host or "")) in self.cuts:
                return f"the server's fence device is in network {network}, which is cut"
        return ""
