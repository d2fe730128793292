"""`clusterctl cluster join`: makes this machine a server of a cluster.

Called by commands/cluster.py.

The join first generates and stores the keys, then contacts the enrolment service, and then writes
the remaining files. Therefore an interrupted join can always be repeated with the same command and
the same token.
"""

import asyncio
import hmac
import random
import ssl
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import urlsplit

from cryptography import x509

from clusterctl.bootstrap import (
    certificates,
    etcd_member,
    member_process,
    pair_remains,
    renewal,
    restoring,
    witness_machine,
)
from clusterctl.bootstrap.certificates import CA_KEYS
from clusterctl.bootstrap.first_server import (
    Identity,
    has_identity,
    open_admin,
    open_store,
    write_access,
)
from clusterctl.bootstrap.tokens import JoinToken
from clusterctl.host.facts import Facts, read_facts, require_local
from clusterctl.host.layout import (
    CLIENT_PORT,
    ENROLMENT_PORT,
    PEER_PORT,
    BootstrapError,
    Layout,
    context_text,
    write_file,
)
from reconciler import json_lines
from reconciler.adapters.etcd.admin import EtcdAdmin, EtcdMember
from reconciler.cluster_identity import cluster_identity
from reconciler.config import dump_config, load_config
from reconciler.decide.keys import Keys
from reconciler.ports.store import StoreError
from reconciler.tls_trust import client_context

ASK_TIMEOUT_S = 30.0
BUSY_WAIT_S = 60.0
KNOWN_TIMEOUT_S = 10.0
START_WAIT_S = 20.0

T = TypeVar("T")


async def join(
    layout: Layout,
    token: JoinToken,
    server: str,
    addresses: Sequence[str],
    *,
    discard_store: bool = False,
    port: int | None = None,
) -> tuple[Identity, bool]:
    """Enrol this machine and write all files.

    Return its identity, and whether it has a store member. `port` is the first port of a witness;
    by default a free one is chosen.
    """
    require_local(addresses)
    if not discard_store:
        pair_remains.refuse_if_forked(layout)
    ca, ports = await _fetch_ca(token)
    layout.prepare()
    _refuse_other_cluster(layout, ca)
    names, more = ["server", "agent", "admin"], {}
    if layout.witness_of:
        port = witness_machine.reserve_port(layout, addresses[0], port)
        names, ports, more = names[:2], [port, port + 1], {"witness_port": port}
    if discard_store:
        restoring.set_aside(layout)
        pair_remains.give_up_mirrors(layout)
        await pair_remains.set_aside(layout)
        (layout.state / pair_remains.GIVEN_UP).unlink(missing_ok=True)  # they concern its own store
    etcd_member.require_free_ports(layout, addresses, ports)
    keys = {name: certificates.stored_key(layout, name) for name in names}
    answer = await _enrol(
        token,
        ca,
        {
            "ask": "enrol-2",
            "token_id": token.token_id,
            "secret": token.secret,
            "server": server,
            "addresses": list(addresses),
            "requests": {
                name: certificates.make_request(key).decode() for name, key in keys.items()
            },
            "has_store_data": (layout.etcd_data / "member").exists(),
            **more,
        },
    )
    if layout.witness_of:
        answer["facts"] |= {"client_port": ports[0], "peer_port": ports[1]}
    identity = Identity(server, tuple(addresses))
    restoring.abandon(layout)
    _write(layout, ca, identity, answer)
    return identity, answer["initial_cluster"] is not None


def _refuse_other_cluster(layout: Layout, ca: bytes) -> None:
    is_witness = bool(layout.witness_of) and layout.agent_config.exists()
    if is_witness and _identity(layout) != cluster_identity(ca):
        raise BootstrapError(
            f"this machine is the witness of another cluster named {layout.witness_of}; if it "
            f"has left that cluster, first remove {layout.configuration} and {layout.state}"
        )
    if not layout.key("ca").exists() or not layout.certificate("ca").exists():
        return
    if _identity(layout) != cluster_identity(ca):
        raise BootstrapError(
            "this server holds the CA key of another cluster; to start afresh, first remove "
            f"{layout.configuration} and {layout.state}"
        )


def _identity(layout: Layout) -> str:
    return cluster_identity(certificates.to_pem(next(iter(certificates.trusted(layout).values()))))


async def has_joined(
    layout: Layout, token: JoinToken, identity: Identity, *, discard_store: bool = False
) -> bool:
    """Return whether this server is already a working member of the cluster that issued the token.

    An expired or used token is sufficient for this check. The exception is a server that must
    discard its store, because only a valid token distinguishes the new store from the old store.
    """
    require_local(identity.addresses)
    if not has_identity(layout, identity):
        return False
    if token.ca_sha256 not in (*certificates.trusted(layout), _identity(layout)):
        return False
    config = load_config(layout.agent_config)
    keys, member = Keys(config.cluster), layout.etcd_config.exists()
    endpoints = config.endpoints[:1] if member else config.endpoints
    user = _reader_name(layout) if discard_store else "agent"
    # A running member must not be enrolled again, or lose its data, because of an election.
    may_answer = not member or bool(member_process.running(layout))
    store = open_store(layout, config.cluster, endpoints, user, patient=may_answer)
    try:
        found = await store.get(keys.token(token.token_id) if discard_store else keys.head)
    except StoreError:
        return False
    finally:
        await store.close()
    return found is not None or not discard_store


def _write(layout: Layout, ca: bytes, identity: Identity, answer: Mapping[str, Any]) -> None:
    facts = Facts.model_validate(answer["facts"])
    write_file(layout.certificate("ca"), answer.get("authorities", ca))
    certificates.keep_keys(layout, [each.encode() for each in answer.get("ca_keys", ())])
    for name, text in answer["certificates"].items():
        if name not in ("server", "agent", "admin"):
            raise BootstrapError(f"the enrolment service sent an unknown certificate {name!r}")
        write_file(layout.certificate(name), text)
    admin = "admin" in answer["certificates"]
    if not admin:
        for path in (layout.certificate("admin"), *map(layout.key, ("admin", *CA_KEYS))):
            path.unlink(missing_ok=True)
    write_file(layout.cluster_key, answer["cluster_key"])
    write_file(layout.cluster_facts, facts.to_text())
    initial = answer["initial_cluster"]
    endpoints = tuple(answer["endpoints"])
    if initial is not None:
        endpoints = (etcd_member.client_url(identity.addresses[0], facts), *endpoints)
        if not (layout.etcd_data / "member").exists():
            text = etcd_member.member_config(
                layout, facts, identity.server, identity.addresses, initial
            )
            write_file(layout.etcd_config, text)
    # Written last: the supervisor starts the agent when this file appears.
    write_access(layout, facts.cluster, identity.server, endpoints, admin=admin)


async def wait_for_vote(layout: Layout, endpoints: Sequence[str], url: str, wait_s: float) -> bool:
    """Return whether this server's store member became a voting member within `wait_s`."""
    admin = open_reader(layout, endpoints)
    deadline = asyncio.get_running_loop().time() + wait_s
    try:
        while asyncio.get_running_loop().time() < deadline:
            try:
                members = await admin.members()
            except StoreError:
                members = ()
            if any(url in each.peer_urls and each.name and not each.learner for each in members):
                return True
            await asyncio.sleep(0.1)
        return False
    finally:
        await admin.close()


async def refresh(layout: Layout) -> tuple[tuple[str, ...], bool]:
    """Update the endpoints in agent.yaml and context.yaml from the store's members.

    Return the endpoints, this server's own first, and whether anything changed.
    """
    config = load_config(layout.agent_config)
    admin = open_reader(layout, config.endpoints)
    try:
        members = await admin.members()
    finally:
        await admin.close()
    return write_endpoints(layout, members)


def write_endpoints(layout: Layout, members: Sequence[EtcdMember]) -> tuple[tuple[str, ...], bool]:
    """Write the endpoints of these store members to agent.yaml and context.yaml.

    Return the endpoints, and whether they have changed.
    """
    config = load_config(layout.agent_config)
    voting = [each for each in members if each.name and not each.learner]
    endpoints = etcd_member.endpoints_of(voting, config.server, read_facts(layout.cluster_facts))
    changed = bool(endpoints) and endpoints != config.endpoints
    if changed:
        if layout.context.exists():
            write_file(layout.context, context_text(config.cluster, endpoints, Path("pki")))
        # last: only this file is compared, so a write that failed before it is repeated
        write_file(
            layout.agent_config, dump_config(config.model_copy(update={"endpoints": endpoints}))
        )
    return endpoints or config.endpoints, changed


def open_reader(layout: Layout, endpoints: Sequence[str]) -> EtcdAdmin:
    """Open a connection that can list the store's members.

    Some versions of etcd, such as 3.5.28, do not list them for agents. So this uses the
    administrator's certificate if the server has it.
    """
    return open_admin(layout, endpoints, _reader_name(layout))


def _reader_name(layout: Layout) -> str:
    files = layout.certificate("admin"), layout.key("admin")
    return "admin" if all(path.exists() for path in files) else "agent"


async def _fetch_ca(token: JoinToken) -> tuple[bytes, list[int]]:
    """Fetch the cluster's CA certificate and the store's ports from the enrolment service.

    The CA is trusted only if its fingerprint matches the token. The ports are used only to check
    that they are free on this server.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # nothing but the CA is read, and that is verified below
    answer = await _ask_any(token.endpoints, context, {"ask": "ca"})
    try:
        # The fingerprint covers one certificate, so nothing that follows it is trusted.
        ca = certificates.to_pem(x509.load_pem_x509_certificate(str(answer["ca"]).encode()))
        digest = certificates.fingerprint(ca)
        ports = [int(port) & 0xFFFF for port in answer.get("ports", (CLIENT_PORT, PEER_PORT))[:2]]
    except (KeyError, ValueError, TypeError) as error:
        raise BootstrapError(
            f"{token.endpoints[0]} is not an enrolment service of this version"
        ) from error
    if not hmac.compare_digest(digest, token.ca_sha256):
        raise BootstrapError(
            f"{token.endpoints[0]} is not the cluster that made the token (its CA differs); "
            "somebody may be intercepting the connection, so nothing was sent"
        )
    return ca, ports


async def _enrol(token: JoinToken, ca: bytes, request: dict[str, Any]) -> dict[str, Any]:
    """Send the join request, and retry for up to `BUSY_WAIT_S` while the service is busy."""
    context = client_context(ca_text=ca.decode())
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    deadline = asyncio.get_running_loop().time() + BUSY_WAIT_S
    while True:
        answer = await _ask_any(token.endpoints, context, request)
        if "error" not in answer:
            return answer
        if str(answer["error"]).startswith("the request is not valid: witness_port"):
            raise BootstrapError("the cluster is too old for --witness: upgrade its servers first")
        if not answer.get("retry") or asyncio.get_running_loop().time() > deadline:
            raise BootstrapError(str(answer["error"]))
        await asyncio.sleep(0.2 + random.random() * 0.2)  # noqa: S311 (jitter, not a secret)


async def _ask_any(
    endpoints: Sequence[str], context: ssl.SSLContext, request: Mapping[str, Any]
) -> dict[str, Any]:
    """Send a request to the enrolment services, and return the first response.

    A service that is still starting is given `START_WAIT_S` to begin listening.
    """
    deadline = asyncio.get_running_loop().time() + START_WAIT_S
    while True:
        failures = []
        for endpoint in endpoints:
            try:
                return await _ask_one(endpoint, context, request, ASK_TIMEOUT_S)
            except BootstrapError as error:
                failures.append(f"{endpoint}: {error}")
        if asyncio.get_running_loop().time() > deadline:
            raise BootstrapError(
                f"no enrolment service answers ({'; '.join(failures)}): is it running on the "
                "server that made the token, and is the network open?"
            )
        await asyncio.sleep(0.5)


async def ask_known(
    layout: Layout,
    endpoints: Sequence[str],
    ask: Mapping[str, Any],
    accept: Callable[[Mapping[str, Any]], T],
    *,
    as_admin: bool = False,
    tries: int = 1,
) -> T:
    """Send a request to the enrolment service at each endpoint's host until a response is accepted.

    The callback `accept` returns the result, or rejects a response by raising `BootstrapError`.
    This function raises `BootstrapError` if no service gives an acceptable response.
    """
    context = client_context(str(layout.certificate("ca")))
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if as_admin:
        context.load_cert_chain(layout.certificate("admin"), layout.key("admin"))
    hosts = [urlsplit(endpoint).hostname or "" for endpoint in endpoints]
    failures: dict[str, str] = {}
    for attempt in range(tries):
        if attempt:
            await asyncio.sleep(1.0 + random.random())  # noqa: S311 (jitter, not a secret)
        for host in hosts:
            service = f"https://{etcd_member.host(host)}:{ENROLMENT_PORT}"
            try:
                answer = await _ask_one(service, context, ask, KNOWN_TIMEOUT_S)
                if "error" not in answer:
                    return accept(answer)
                failures[service] = str(answer["error"])
            except BootstrapError as error:
                failures[service] = str(error)
    reasons = "; ".join(f"{service}: {reason}" for service, reason in failures.items())
    raise BootstrapError(
        f"no enrolment service granted the request ({reasons or 'there is no other member'}); if "
        "no server has the CA key any more, take it from a backup: clusterctl cert restore-ca "
        "FILE"
    )


async def _ask_one(
    service: str, context: ssl.SSLContext, request: Mapping[str, Any], timeout_s: float
) -> dict[str, Any]:
    parts = urlsplit(service)
    try:
        async with asyncio.timeout(timeout_s):
            return await _ask(parts.hostname or "", parts.port or 0, context, request)
    except TimeoutError:
        raise BootstrapError(f"no answer within {timeout_s:.0f} s") from None
    except (OSError, ValueError) as error:
        raise BootstrapError(str(error)) from error


async def _ask(
    host: str, port: int, context: ssl.SSLContext, request: Mapping[str, Any]
) -> dict[str, Any]:
    reader, writer = await asyncio.open_connection(host, port, ssl=context, limit=1 << 20)
    try:
        writer.write(json_lines.encode(request))
        await writer.drain()
        return await json_lines.receive(reader)
    finally:
        writer.close()


async def renew_through_service(
    layout: Layout, server: str, endpoints: Sequence[str], tries: int = 1
) -> list[str]:
    """Request new certificates from the enrolment services on these members' servers.

    Return the names of the renewed certificates.
    """
    more: dict[str, Any] = {"requests": renewal.requests(layout)}
    if layout.certificate("admin").exists() and layout.key("admin").exists():
        more["admin"] = layout.certificate("admin").read_text()
    ask = renewal.make_ask(layout, server, "renew", **more)
    return await ask_known(
        layout, endpoints, ask, partial(renewal.write_renewed, layout), tries=tries
    )
