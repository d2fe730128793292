"""Asks an etcd member for its release line and the cluster's, which gRPC does not report."""

import asyncio
import http.client
import json
from contextlib import closing
from dataclasses import dataclass
from urllib.parse import urlsplit

from reconciler.adapters.etcd.endpoints import TlsFiles
from reconciler.tls_trust import client_context

_MAX_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Lines:
    """Release lines, such as (3, 5). etcd raises that of the cluster to the oldest member's."""

    member: tuple[int, ...]
    cluster: tuple[int, ...]


def line_of(version: str) -> tuple[int, ...]:
    """Return the release line of a version. Raises `ValueError`."""
    return tuple(int(number) for number in version.split(".")[:2])


async def ask_lines(url: str, tls: TlsFiles, timeout_s: float) -> Lines | None:
    """Return None if the member at this client URL does not answer, or knows no cluster version."""
    try:
        found = json.loads(await asyncio.to_thread(_get, url, tls, timeout_s))
        return Lines(line_of(found["etcdserver"]), line_of(found["etcdcluster"]))
    except (OSError, http.client.HTTPException, ValueError, KeyError, TypeError):
        return None


def _get(url: str, tls: TlsFiles, timeout_s: float) -> bytes:
    context = client_context(str(tls.ca))
    context.load_cert_chain(tls.cert, tls.key)
    connection = http.client.HTTPSConnection(
        urlsplit(url).netloc, timeout=timeout_s, context=context
    )
    with closing(connection):
        connection.request("GET", "/version")
        return connection.getresponse().read(_MAX_BYTES)
