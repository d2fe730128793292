"""Writes the configuration of this server's etcd member, and the access rules inside etcd.

Called by `cluster init`, `cluster join` and `member_restart`. This module does not start etcd; a
supervisor does that through `launcher`.
"""

import ipaddress
import json
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any, Protocol
from urllib.parse import urlsplit

from clusterctl.bootstrap import launcher
from clusterctl.bootstrap.certificates import ADMIN_USER, agent_user
from clusterctl.host.facts import Facts, require_free
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.adapters.etcd import member_files
from reconciler.adapters.etcd.admin import EtcdAdmin, EtcdMember, Permission
from reconciler.decide.keys import Keys
from reconciler.ports.store import QUOTA_BYTES

COMPACTION_RETENTION = "30m"
LOOPBACK = member_files.LOOPBACK
SNAPSHOT_COUNT = 5000
"""etcd keeps this many writes in memory, and 5000 more for slow members. Its default is 100,000."""
MEMBER_NAME = "localhost"
"""A name that every server certificate contains since 0.1.0, and no client certificate does."""
REFUSES_NAME_LIST = (3, 5, 14)
"""The etcd release that fails on `allowed-hostname`.

Earlier releases ignore that setting, and later releases accept a list of names.
"""


class Membership(Protocol):
    """The methods of `EtcdAdmin` that manage the peer addresses of members."""

    async def members(self) -> tuple[EtcdMember, ...]: ...
    async def set_peer_urls(self, member_id: int, urls: Sequence[str]) -> None: ...


class Access(Protocol):
    """The methods of `EtcdAdmin` that manage etcd users and roles."""

    async def set_role(self, role: str, permissions: Sequence[Permission]) -> None: ...
    async def set_user(self, user: str, role: str) -> None: ...


def host(address: str) -> str:
    """Return an address as it is written in a URL."""
    return f"[{address}]" if ":" in address else address


def client_url(address: str, facts: Facts) -> str:
    return f"https://{host(address)}:{facts.client_port}"


def peer_url(address: str, facts: Facts) -> str:
    return f"https://{host(address)}:{facts.peer_port}"


def endpoints_of(members: Sequence[EtcdMember], server: str, facts: Facts) -> tuple[str, ...]:
    """Return the etcd client URLs that a server should use.

    One URL of the server's own member comes first. The other members follow, ordered by network.
    """
    first = ipaddress.ip_network(next(iter(facts.networks.values())))

    def is_elsewhere(url: str) -> bool:
        try:
            return ipaddress.ip_address(urlsplit(url).hostname or "") not in first
        except ValueError:
            return True

    ranked = [
        (member.name != server, rank, member.name, url)
        for member in members
        for rank, url in enumerate(sorted(member.client_urls, key=is_elsewhere))
        if member.name != server or not rank
    ]
    return tuple(url for *_, url in sorted(ranked))


def initial_cluster(members: Sequence[EtcdMember]) -> dict[str, str]:
    """Return the `initial` argument of `member_config`, with every peer URL of every member.

    A new etcd member can join only if this list is complete. etcd expects `name=url` for each URL,
    but joining servers of every release write `name=` only once per entry. Therefore the further
    URLs in an entry already carry that prefix.
    """
    return {each.name: f",{each.name}=".join(each.peer_urls) for each in members if each.name}


async def use_all_networks(admin: Membership, *, for_joiner: bool = False) -> None:
    """Register a peer URL for each address that a running member advertises to clients.

    A member advertises an address only if its peer port listens on that address too. A joining
    server's etcd starts only if its member list is exact. Therefore, while a server is joining,
    only its own enrolment may change the peer URLs.
    """
    members = await admin.members()
    if not for_joiner and not all(member.name for member in members):
        return
    for member in members:
        if member.learner:
            continue  # an update would make etcd list it as a voter, without giving it a vote
        port = urlsplit(member.peer_urls[0]).port
        addresses = member_files.addresses_in(",".join(member.client_urls))
        wanted = {f"https://{host(address)}:{port}" for address in addresses}
        if not wanted <= set(member.peer_urls):
            await admin.set_peer_urls(member.member_id, sorted({*wanted, *member.peer_urls}))


def require_free_ports(layout: Layout, addresses: Sequence[str], ports: Sequence[int]) -> None:
    """Raise `BootstrapError` if another program uses the ports of etcd.

    The check is skipped once etcd is configured, because this server's own member may then be using
    the ports.
    """
    if not layout.etcd_config.exists():
        require_free((*addresses, LOOPBACK), ports)


def read_config(layout: Layout) -> dict[str, Any]:
    """Return the content of etcd.yaml. Raises `BootstrapError`."""
    try:
        config = dict(json.loads(layout.etcd_config.read_text()))
        if config["peer-transport-security"] and config["listen-client-urls"]:
            return config
    except (OSError, ValueError, TypeError, KeyError):
        pass
    raise BootstrapError(
        f"{layout.etcd_config} is not the JSON that `cluster init` or `join` wrote"
    )


def updated(config: Mapping[str, Any], facts: Facts) -> dict[str, Any]:
    """Return a member's configuration, with current values for the settings that can be changed."""
    addresses = member_files.addresses_in(config["listen-client-urls"]) or (LOOPBACK,)
    peer_tls = {**config["peer-transport-security"]}
    result = {
        **config,
        "listen-peer-urls": ",".join(peer_url(each, facts) for each in addresses),
        "advertise-client-urls": ",".join(client_url(each, facts) for each in addresses),
        "peer-transport-security": peer_tls,
        "heartbeat-interval": facts.etcd_heartbeat_ms,
        "election-timeout": facts.etcd_election_ms,
        "snapshot-count": SNAPSHOT_COUNT,
    }
    # etcd refuses to start with two restrictions of its peer port.
    result.pop("PeerTLSInfo", None)
    if peer_tls.get("allowed-cn") or installed_version() == REFUSES_NAME_LIST:
        peer_tls.pop("allowed-hostname", None)
    else:
        peer_tls["allowed-hostname"] = [MEMBER_NAME]  # `launcher` tells releases before 3.5.15
    return result


def installed_version() -> tuple[int, ...]:
    """Return the version of the program `etcd`, or () if it is unknown."""
    try:
        return launcher.version(["etcd"])
    except (OSError, ValueError, subprocess.TimeoutExpired):
        return ()


def member_config(
    layout: Layout,
    facts: Facts,
    server: str,
    addresses: tuple[str, ...],
    initial: Mapping[str, str] | None,
    *,
    token: str | None = None,
) -> str:
    """Return the text of etcd.yaml (JSON is valid YAML).

    `initial` maps the member names of the cluster to join to their peer URLs. If it is None, a new
    cluster is created and identified by `token`. The member is registered with its first address
    only. `use_all_networks` adds its other addresses once it runs.
    """
    own = peer_url(addresses[0], facts)
    listed = {server: own} if initial is None else {**initial, server: own}
    tls = {
        "cert-file": str(layout.certificate("server")),
        "key-file": str(layout.key("server")),
        "trusted-ca-file": str(layout.certificate("ca")),
        "client-cert-auth": True,
    }
    config = {
        "name": server,
        "data-dir": str(layout.etcd_data),
        "initial-advertise-peer-urls": own,
        "listen-client-urls": ",".join(client_url(each, facts) for each in (*addresses, LOOPBACK)),
        "initial-cluster": ",".join(f"{name}={url}" for name, url in listed.items()),
        "initial-cluster-state": "new" if initial is None else "existing",
        "initial-cluster-token": token or facts.cluster,
        "client-transport-security": tls,
        "peer-transport-security": tls,
        "pre-vote": True,
        "auto-compaction-mode": "periodic",
        "auto-compaction-retention": COMPACTION_RETENTION,
        "quota-backend-bytes": QUOTA_BYTES,
        # nobody uses it, and etcd before 3.4 gave its callers this member's own rights
        "enable-grpc-gateway": False,
        "logger": "zap",
    }
    return json.dumps(updated(config, facts), indent=2) + "\n"


async def secure(admin: EtcdAdmin, keys: Keys, server: str) -> None:
    """Create users, roles and authentication of a new cluster whose first server is `server`."""
    await admin.set_role(ADMIN_USER, ())
    await admin.set_user(ADMIN_USER, ADMIN_USER)
    await admit_agent(admin, keys, server)
    await admin.enable_auth()


async def admit_agent(admin: Access, keys: Keys, server: str, *, write: bool = True) -> None:
    """Give the agent of `server` its rights.

    It may read everything. With `write`, it may write run/, config/, events/ and its own status.
    """
    user = agent_user(server)
    writable = (keys.run, keys.config, keys.events, f"{keys.status}{server}/") if write else ()
    rights = (Permission(prefix, write=True) for prefix in writable)
    await admin.set_role(user, (Permission(keys.root, write=False), *rights))
    await admin.set_user(user, user)
