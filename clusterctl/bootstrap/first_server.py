"""`clusterctl cluster init`: creates a cluster on this server. Called by commands/cluster.py.

It writes files, and secures etcd once a supervisor has started it. Each step keeps what exists
already, so an interrupted init can be repeated with the same command.
"""

import ipaddress
import json
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from clusterctl.bootstrap import certificates, etcd_member, renewal
from clusterctl.bootstrap.pairing import want_for_new_cluster
from clusterctl.bootstrap.protection import protect_new_cluster
from clusterctl.client.connection import open_etcd
from clusterctl.client.settings import Settings, Tls
from clusterctl.host.facts import Facts, by_network, read_facts, require_local
from clusterctl.host.layout import BootstrapError, Layout, context_text, write_file
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.config import AgentConfig, dump_config, load_config
from reconciler.decide.keys import Keys
from reconciler.ports.store import Store, Unavailable

START_ETCD = "python -m clusterctl.bootstrap.launcher etcd --config-file /etc/clusterctl/etcd.yaml"
ELECTION_S = 15.0
"""Time for three etcd elections with the slowest timing profile, since a vote may be split."""


@dataclass(frozen=True, slots=True)
class Identity:
    """The name and the addresses of this server. The address in the store's network comes first."""

    server: str
    addresses: tuple[str, ...]


def write_first_server(layout: Layout, facts: Facts, server: str, given: Sequence[str]) -> Identity:
    """Write the keys, certificates and configuration of the first server. Nothing is started."""
    layout.prepare()
    if layout.cluster_facts.exists():
        known = read_facts(layout.cluster_facts)
        if known != facts:
            raise BootstrapError(
                f"this server already belongs to cluster {known.cluster}, with other settings; "
                f"to start afresh, first remove {layout.configuration} and {layout.state}"
            )
    require_local(given)
    etcd_member.require_free_ports(layout, given, facts.ports)
    placed = by_network(facts.networks, given)
    first = placed[next(iter(facts.networks))]
    identity = Identity(server, (first, *(each for each in given if each != first)))
    _refuse_other_name(layout, server)
    if layout.cluster_facts.exists() and has_identity(layout, identity):
        return identity
    if layout.agent_config.exists() and len(load_config(layout.agent_config).endpoints) > 1:
        raise BootstrapError(
            f"this server belongs to cluster {facts.cluster}, which has other servers: join it "
            "again with a token from `clusterctl cluster token --replace`"
        )
    authority = _authority(layout, facts.cluster)
    write_certificates(layout, authority, identity)
    if not layout.cluster_key.exists():
        write_file(layout.cluster_key, json.dumps({"keys": [secrets.token_hex(32)]}) + "\n")
    if not (layout.etcd_data / "member").exists():
        text = etcd_member.member_config(layout, facts, server, identity.addresses, None)
        write_file(layout.etcd_config, text)
    endpoints = (etcd_member.client_url(first, facts),)
    if not layout.agent_config.exists():
        write_access(layout, facts.cluster, server, endpoints)
    # Written last: its presence shows that the files above are complete.
    write_file(layout.cluster_facts, facts.to_text())
    return identity


def has_identity(layout: Layout, identity: Identity) -> bool:
    """Return whether this server's files are complete and match the given name and addresses."""
    needed = (layout.agent_config, layout.cluster_key, layout.certificate("server"))
    if not all(path.exists() for path in needed):
        return False
    if (layout.etcd_data / "member").exists() != layout.etcd_config.exists():
        return False
    given = {str(ipaddress.ip_address(each)) for each in identity.addresses}
    same = given - {"127.0.0.1", "::1"} == set(renewal.addresses_of(layout))
    return same and load_config(layout.agent_config).server == identity.server


def write_access(
    layout: Layout, cluster: str, server: str, endpoints: tuple[str, ...], *, admin: bool = True
) -> None:
    """Write agent.yaml for the agent and context.yaml for clusterctl."""
    config = AgentConfig(cluster=cluster, server=server, endpoints=endpoints)
    if layout.witness_of:
        paths = {
            "pki_directory": layout.pki,
            "state_directory": layout.state,
            "run_directory": layout.run,
            "cluster_key_file": layout.cluster_key,
            "boot_id_file": layout.run / "boot-id",
        }
        config = config.model_copy(update=paths)
    write_file(layout.agent_config, dump_config(config))
    if admin:
        write_file(layout.context, context_text(cluster, endpoints, Path("pki")))


async def secure_first_server(
    layout: Layout, facts: Facts, identity: Identity, wait_s: float
) -> None:
    """Create users, roles and authentication as soon as etcd answers.

    Raises `BootstrapError` if etcd does not respond in time.
    """
    admin = open_admin(layout, (etcd_member.client_url(identity.addresses[0], facts),))
    try:
        await admin.wait_until_answers(wait_s)
        await etcd_member.secure(admin, Keys(facts.cluster), identity.server)
        await etcd_member.use_all_networks(admin)
    except Unavailable as error:
        raise BootstrapError(
            f"etcd does not answer on {identity.addresses[0]} after {wait_s:.0f} s: start it with "
            f"`{START_ETCD}` (installed units: see `journalctl -u clusterctl-etcd`) and repeat "
            "this command"
        ) from error
    finally:
        await admin.close()


async def protect(layout: Layout, facts: Facts, identity: Identity) -> None:
    """Encrypt synchronised files and hide password hashes in a new cluster (`store protect`)."""
    endpoint = etcd_member.client_url(identity.addresses[0], facts)
    store = open_store(layout, facts.cluster, (endpoint,), patient=True)
    try:
        await protect_new_cluster(store, Keys(facts.cluster), layout.cluster_key)
        await want_for_new_cluster(store, Keys(facts.cluster))
    finally:
        await store.close()


def open_admin(layout: Layout, endpoints: Sequence[str], name: str = "admin") -> EtcdAdmin:
    """Open an administrative connection to the store, using the certificate with the given name."""
    return EtcdAdmin(
        endpoints,
        layout.certificate("ca").read_bytes(),
        layout.certificate(name).read_bytes(),
        layout.key(name).read_bytes(),
    )


def open_store(
    layout: Layout,
    cluster: str,
    endpoints: Sequence[str],
    name: str = "admin",
    *,
    patient: bool = False,
) -> Store:
    """Connect to the store, using the certificate with the given name. Raises `StoreError`.

    With `patient`, the request timeout is longer than a leader election. Commands need this,
    because they do not retry.
    """
    tls = Tls(
        str(layout.certificate("ca")),
        str(layout.certificate(name)),
        str(layout.key(name)),
    )
    settings = Settings(cluster, tuple(endpoints), tls, 5.0)
    return open_etcd(settings, MonotonicClock(), ELECTION_S if patient else 0.0)


def write_certificates(
    layout: Layout, authority: certificates.Authority, identity: Identity
) -> None:
    """Write keys and certificates of etcd, agent and administrator.

    This works only on a server that holds the CA.
    """
    key = certificates.stored_key(layout, "server").public_key()
    signed = {
        "server": certificates.sign_server(authority, key, identity.server, identity.addresses),
    }
    for name, user in (
        ("agent", certificates.agent_user(identity.server)),
        ("admin", certificates.ADMIN_USER),
    ):
        key = certificates.stored_key(layout, name).public_key()
        signed[name] = certificates.sign_client(authority, key, user)
    for name, certificate in signed.items():
        write_file(layout.certificate(name), certificate)


def _authority(layout: Layout, cluster: str) -> certificates.Authority:
    if layout.certificate("ca").exists():
        return certificates.stored_authority(layout)
    authority = certificates.make_authority(cluster)
    # the key first: a key without certificate is replaced by the next attempt, never the reverse
    write_file(layout.key("ca"), certificates.key_to_pem(authority.key))
    write_file(layout.certificate("ca"), authority.pem)
    return authority


def _refuse_other_name(layout: Layout, server: str) -> None:
    if layout.agent_config.exists():
        known = load_config(layout.agent_config).server
        if known != server:
            raise BootstrapError(f"this server is already named {known} and cannot become {server}")
