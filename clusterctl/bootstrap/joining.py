"""`clusterctl cluster join`: makes this machine a server of a cluster.

Called by commands/cluster.py.

Keys are made and kept first, then the enrolment service is asked, then files are written. So a join
that was interrupted anywhere can be repeated with the same command and the same token.
"""

import asyncio
import hmac
import json
import random
import ssl
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from clusterctl.bootstrap import certificates, cluster_key, etcd_member, renewal, restoring
from clusterctl.bootstrap.facts import Facts, read_facts, require_local
from clusterctl.bootstrap.first_server import Identity, context_text, open_admin, write_access
from clusterctl.bootstrap.layout import (
    CLIENT_PORT,
    ENROLMENT_PORT,
    PEER_PORT,
    BootstrapError,
    Layout,
    write_file,
)
from clusterctl.bootstrap.tokens import JoinToken
from reconciler import json_lines
from reconciler.adapters.etcd.admin import EtcdAdmin
from reconciler.config import dump_config, load_config
from reconciler.config_sync.encryption import files_keys
from reconciler.ports.store import StoreError
from reconciler.tls_trust import client_context

ASK_TIMEOUT_S = 30.0
BUSY_WAIT_S = 60.0
ASK_TRIES = 5


async def join(
    layout: Layout,
    token: JoinToken,
    server: str,
    addresses: Sequence[str],
    *,
    discard_store: bool = False,
) -> tuple[Identity, bool]:
    """Enrol this machine and write all files.

    Return its identity, and whether it has a store member.
    """
    layout.prepare()
    if discard_store:
        restoring.set_aside(layout)
    require_local(addresses)
    if layout.key("ca").exists():
        raise BootstrapError(
            "this server started a cluster itself (it has a CA key), so it cannot join one"
        )
    keys = {name: certificates.stored_key(layout, name) for name in ("server", "agent", "admin")}
    ca, ports = await _fetch_ca(token)
    etcd_member.require_free_ports(layout, addresses, ports)
    answer = await _enrol(
        token,
        ca,
        {
            "ask": "enrol",
            "token_id": token.token_id,
            "secret": token.secret,
            "server": server,
            "addresses": list(addresses),
            "requests": {
                name: certificates.make_request(key).decode() for name, key in keys.items()
            },
            "has_store_data": (layout.etcd_data / "member").exists(),
        },
    )
    identity = Identity(server, tuple(addresses))
    _write(layout, ca, identity, answer)
    return identity, answer["initial_cluster"] is not None


def _write(layout: Layout, ca: bytes, identity: Identity, answer: Mapping[str, Any]) -> None:
    facts = Facts.model_validate(answer["facts"])
    write_file(layout.certificate("ca"), ca)
    for name, text in answer["certificates"].items():
        if name not in ("server", "agent", "admin"):
            raise BootstrapError(f"the enrolment service sent an unknown certificate {name!r}")
        write_file(layout.certificate(name), text)
    admin = "admin" in answer["certificates"]
    if not admin:
        layout.key("admin").unlink(missing_ok=True)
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
    # last: the supervisor starts the agent when this appears
    write_access(layout, facts.cluster, identity.server, endpoints, admin=admin)


async def wait_for_vote(layout: Layout, endpoints: Sequence[str], url: str, wait_s: float) -> bool:
    """Return whether this server's store member got its vote within `wait_s`."""
    admin = _open_reader(layout, endpoints)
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
    admin = _open_reader(layout, config.endpoints)
    try:
        members = await admin.members()
    finally:
        await admin.close()
    voting = [each for each in members if each.name and not each.learner]
    endpoints = etcd_member.endpoints_of(voting, config.server, read_facts(layout.cluster_facts))
    changed = bool(endpoints) and endpoints != config.endpoints
    if changed:
        write_file(
            layout.agent_config, dump_config(config.model_copy(update={"endpoints": endpoints}))
        )
        if layout.context.exists():
            write_file(layout.context, context_text(config.cluster, endpoints, Path("pki")))
    return endpoints or config.endpoints, changed


async def fetch_cluster_key(layout: Layout) -> bool:
    """Fetch the present keys of the heartbeats from the first server.

    Return whether anything changed. Raises `BootstrapError`.
    """
    if layout.key("ca").exists():
        return False
    config = load_config(layout.agent_config)
    key = certificates.stored_key(layout, "agent")
    request = certificates.make_request(key).decode()
    ask = renewal.make_ask(layout, config.server, "cluster-key", request=request)
    answer = await ask_known(layout, config.endpoints, ask)
    try:
        keys = json.loads(answer["cluster_key"])["keys"]
        cluster_key.names(keys)
    except (ValueError, KeyError, TypeError) as error:
        raise BootstrapError("the enrolment service sent no cluster key") from error
    if layout.cluster_key.exists() and keys == cluster_key.read_keys(layout):
        return False
    cluster_key.write_keys(layout, keys, files_keys(answer["cluster_key"]))
    return True


def _open_reader(layout: Layout, endpoints: Sequence[str]) -> EtcdAdmin:
    """Open a connection that can list the store's members.

    Some versions of etcd, such as 3.5.28, do not list them for agents. So this uses the
    administrator's certificate if the server has it.
    """
    files = layout.certificate("admin"), layout.key("admin")
    name = "admin" if all(path.exists() for path in files) else "agent"
    return open_admin(layout, endpoints, name)


async def _fetch_ca(token: JoinToken) -> tuple[bytes, list[int]]:
    """Fetch the cluster's CA, and the store's ports, which are only checked for being free.

    The CA is trusted only because its fingerprint is in the token.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # nothing but the CA is read, and that is verified below
    answer = await _ask_any(token.endpoints, context, {"ask": "ca"})
    try:
        ca = str(answer["ca"]).encode()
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
    """Send the request until the service is free, for at most `BUSY_WAIT_S`."""
    context = client_context(ca_text=ca.decode())
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    deadline = asyncio.get_running_loop().time() + BUSY_WAIT_S
    while True:
        answer = await _ask_any(token.endpoints, context, request)
        if "error" not in answer:
            return answer
        if not answer.get("retry") or asyncio.get_running_loop().time() > deadline:
            raise BootstrapError(str(answer["error"]))
        await asyncio.sleep(0.2 + random.random() * 0.2)  # noqa: S311 (jitter, not a secret)


async def _ask_any(
    endpoints: Sequence[str], context: ssl.SSLContext, request: Mapping[str, Any]
) -> dict[str, Any]:
    failures = []
    for endpoint in endpoints:
        parts = urlsplit(endpoint)
        try:
            async with asyncio.timeout(ASK_TIMEOUT_S):
                return await _ask(parts.hostname or "", parts.port or 0, context, request)
        except TimeoutError:
            failures.append(f"{endpoint}: no answer within {ASK_TIMEOUT_S:.0f} s")
        except (OSError, ValueError) as error:
            failures.append(f"{endpoint}: {error}")
    raise BootstrapError(
        f"no enrolment service answers ({'; '.join(failures)}): is it running on the server that "
        "made the token, and is the network open?"
    )


async def ask_known(
    layout: Layout, endpoints: Sequence[str], ask: Mapping[str, Any]
) -> dict[str, Any]:
    """Ask the enrolment service of this server's cluster.

    It runs beside one of the store's members. Raises `BootstrapError`, also for a refusal.
    """
    context = client_context(str(layout.certificate("ca")))
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    hosts = [urlsplit(endpoint).hostname or "" for endpoint in endpoints]
    services = [f"https://{etcd_member.host(host)}:{ENROLMENT_PORT}" for host in hosts]
    for left in reversed(range(ASK_TRIES)):
        try:
            answer = await _ask_any(services, context, ask)
        except BootstrapError:
            if not left:
                raise
        else:
            if "error" not in answer:
                return answer
            if not left or not answer.get("retry"):
                raise BootstrapError(str(answer["error"]))
        # it begins anew when its own certificates were renewed
        await asyncio.sleep(1.0 + random.random())  # noqa: S311 (jitter, not a secret)
    raise BootstrapError("no enrolment service answers")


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
