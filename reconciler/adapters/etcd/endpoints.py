"""Tracks the etcd members, the order in which to try them, and the client certificates.

The server's own endpoint comes first. A member that failed moves to the end until it answers a
probe, so that a dead or frozen member does not delay every call. Used by `calls`, `watch` and
`store`.
"""

import asyncio
import random
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from reconciler.adapters.etcd.failure import AttemptFailed, Kind
from reconciler.adapters.etcd.wire import Credentials, Header, WatchStream, Wire

_PROBE_TIMEOUT_S = 0.7
_PROBE_FIRST_S = 0.25
_PROBE_LAST_S = 2.0
_JITTER = random.SystemRandom()


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The paths of the client's PEM files.

    They are read again for every new connection after a failure, so they can be replaced.
    """

    ca: Path | str
    cert: Path | str
    key: Path | str

    def read(self) -> Credentials:
        """Read the CA certificate, the client certificate and its key. Raises `OSError`."""
        return Credentials(*(Path(path).read_bytes() for path in (self.ca, self.cert, self.key)))

    def fingerprint(self) -> tuple[tuple[int, int], ...]:
        """Return a value that changes when a file is replaced. Raises `OSError`."""
        found = [Path(path).stat() for path in (self.ca, self.cert, self.key)]
        return tuple((entry.st_mtime_ns, entry.st_ino) for entry in found)


class Endpoint:
    """The client URL of one etcd member, and the gRPC channel to it."""

    def __init__(self, url: str, tls: TlsFiles | None) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or not parts.port:
            raise ValueError(f"expected an endpoint like https://10.0.0.1:2379, found {url}")
        if parts.scheme == "https" and tls is None:
            raise ValueError(f"{url} needs certificates")
        host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
        self.url = url
        self.down_since: float | None = None
        self.watches: set[WatchStream] = set()
        self._target = f"{host}:{parts.port}"
        self._tls = tls if parts.scheme == "https" else None
        self._wire: Wire | None = None
        self._fingerprint: tuple[tuple[int, int], ...] | None = None

    def wire(self) -> Wire:
        """Return the gRPC channel to this member, and open it on first use.

        Raises `AttemptFailed` if a certificate or key file is unreadable.
        """
        if self._wire is None:
            try:
                self._fingerprint = self._tls.fingerprint() if self._tls else None
                credentials = self._tls.read() if self._tls else None
            except OSError as error:
                raise AttemptFailed(Kind.UNTRUSTED, f"certificate files: {error}") from None
            self._wire = Wire(self._target, credentials)
        return self._wire

    async def renew(self) -> bool:
        """Drop the channel if the certificate files have changed since it was opened."""
        if self._tls is None or self._wire is None:
            return False
        try:
            changed = self._tls.fingerprint() != self._fingerprint
        except OSError:
            return False  # the files are being replaced; the next probe looks again
        if changed:
            await self.close(grace_s=_PROBE_TIMEOUT_S)
        return changed

    async def close(self, grace_s: float = 0.0) -> None:
        """Close the channel. Running calls fail unless they finish within `grace_s` seconds."""
        wire, self._wire = self._wire, None
        if wire is not None:
            await wire.close(grace_s)


class Endpoints:
    """The etcd members in the order in which they are tried.

    Failed members are probed in the background until `close` is called.
    """

    def __init__(self, urls: Sequence[str], tls: TlsFiles | None) -> None:
        if not urls:
            raise ValueError("no endpoints")
        self.tls = tls
        self._known = [Endpoint(url, tls) for url in dict.fromkeys(urls)]
        self._learned: dict[str, Endpoint] = {}
        self._probes: dict[str, asyncio.Task[None]] = {}
        self.known_key = b"/"  # a key that this client may read, once it has read any
        self.is_closed = False

    @property
    def has_read(self) -> bool:
        """Whether this client has read `known_key` from etcd. If not, it is still the default."""
        return self.known_key != b"/"

    def in_order(self) -> list[Endpoint]:
        """Return the etcd members in the order in which to try them.

        Working members come first, in the configured order, which starts with the local member.
        Failed members follow, starting with the earliest failure.
        """
        return sorted(self._known, key=lambda endpoint: endpoint.down_since or 0.0)

    def configured(self) -> list[Endpoint]:
        return list(self._known)

    def use(self, urls: Sequence[str]) -> None:
        """Replace the configured members. Channels stay open, so calls in progress go on."""
        former, self._known = self._known, [self.endpoint(url) for url in dict.fromkeys(urls)]
        for endpoint in former:
            if endpoint not in self._known:
                self._learned[endpoint.url] = endpoint

    def endpoint(self, url: str) -> Endpoint:
        """Return the endpoint for a member's URL, even if that URL is not in the configuration."""
        for endpoint in self._known:
            if endpoint.url == url:
                return endpoint
        if url not in self._learned:
            self._learned[url] = Endpoint(url, self.tls)
        return self._learned[url]

    def put_last(self, endpoint: Endpoint) -> None:
        """Move a failed or slow member to the end of the order until it answers a probe."""
        endpoint.down_since = asyncio.get_running_loop().time()
        if endpoint.url not in self._probes and not self.is_closed:
            probe = asyncio.get_running_loop().create_task(self._probe(endpoint))
            self._probes[endpoint.url] = probe

    async def _probe(self, endpoint: Endpoint) -> None:
        pause = _PROBE_FIRST_S
        while True:
            await asyncio.sleep(pause * _JITTER.uniform(0.7, 1.3))
            pause = min(pause * 2, _PROBE_LAST_S)
            await endpoint.renew()
            try:
                # A leader whose disk hangs still believes that it leads, so use a request that
                # needs a majority.
                await endpoint.wire().follows(self.known_key, _PROBE_TIMEOUT_S)
            except AttemptFailed:
                if endpoint in self._known:
                    continue  # still missing, which the callers have reported already
            endpoint.down_since = None
            del self._probes[endpoint.url]
            return

    async def close(self) -> None:
        self.is_closed = True
        probes = list(self._probes.values())
        for probe in probes:
            probe.cancel()
        await asyncio.gather(*probes, return_exceptions=True)
        for endpoint in [*self._known, *self._learned.values()]:
            await endpoint.close()


class Watermark:
    """Rejects responses from another cluster, or older than a revision that was already seen."""

    def __init__(self) -> None:
        self.cluster_id = 0
        self.revision = 0
        self.is_foreign = False  # whether the newest answer came from another cluster

    @property
    def store_id(self) -> str:
        return f"{self.cluster_id:016x}" if self.cluster_id else ""

    def same_cluster(self, header: Header) -> None:
        if self.cluster_id == 0:
            self.cluster_id = header.cluster_id
        self.is_foreign = header.cluster_id != self.cluster_id
        if self.is_foreign:
            raise AttemptFailed(
                Kind.BACKWARD,
                f"etcd cluster {header.cluster_id:x} answered instead of {self.cluster_id:x}",
            )

    def accept(self, header: Header, asked_at_revision: int) -> None:
        """Check that a linearizable response is not outdated.

        Its revision must be at least `asked_at_revision`, the newest revision that this client knew
        when it sent the request.
        """
        self.same_cluster(header)
        if header.revision < asked_at_revision:
            raise AttemptFailed(
                Kind.BACKWARD,
                f"the store went back from revision {asked_at_revision} to {header.revision}",
            )
        self.revision = max(self.revision, header.revision)
