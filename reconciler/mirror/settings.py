"""The settings of one mirror's engine, in a JSON file that the agent writes."""

import hashlib
import hmac
import json
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Self

SHARED_METADATA = 64 << 20

_USUAL_TIMEOUT_S = 2.0


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of one mirror engine.

    `data` and `metadata` are files or devices. With `shared` both are one disk that several servers
    see, whose first `SHARED_METADATA` bytes are the metadata. `directory` holds the exported file
    and the control socket. `boot` is this server's boot ID.

    `listen` are addresses of this server, `peers` addresses of the other one, best first.
    `peer_port` 0 means the same as `port`. `pki` is the directory of the certificates that encrypt
    the connection; if it is empty, the connection is not encrypted. `compress` applies to copied
    blocks, and to everything that an asynchronous mirror sends.

    `size` is in bytes, `limit` in bytes a second (0: no limit).
    """

    resource: str
    server: str
    peer: str
    data: str
    metadata: str
    size: int
    directory: str
    boot: str
    port: int
    listen: tuple[str, ...]
    peers: tuple[str, ...]
    key_file: str
    asynchronous: bool = False
    timeout_s: float = _USUAL_TIMEOUT_S
    connect_timeout_s: float = 2.0
    limit: int = 0
    queue_limit: int = 256 << 20
    history: str = ""
    peer_port: int = 0
    shared: bool = False
    pki: str = ""
    compress: bool = False

    @property
    def control(self) -> str:
        return f"{self.directory}/control.sock"

    @property
    def ping_s(self) -> float:
        """Seconds between keepalives. The primary waits up to `timeout_s` for a keepalive.

        The interval also suits a peer that was started earlier and still uses the default timeout.
        """
        return min(self.timeout_s, _USUAL_TIMEOUT_S) / 4

    @property
    def served(self) -> str:
        return f"{self.directory}/disk"

    def to_json(self) -> str:
        return json.dumps({f.name: getattr(self, f.name) for f in fields(self)}, indent=1)

    @classmethod
    def load(cls, path: Path) -> Self:
        """Read a mirror engine's settings from a JSON file. Raises `OSError` and `ValueError`."""
        found = json.loads(path.read_text())
        for name in ("listen", "peers"):
            found[name] = tuple(found[name])
        try:
            return cls(**found)
        except TypeError as error:
            raise ValueError(f"{path}: {error}") from None

    def keys(self) -> list[bytes]:
        """Return the secrets that prove a side's identity, newest first. Raises `OSError`.

        The file has one secret a line. Several are valid while the key is being replaced.
        """
        return Path(self.key_file).read_bytes().split()


def proves(keys: list[bytes], found: str, who: str, *rest: Any) -> bool:
    """Return whether the peer's challenge response `found` was made with one of `keys`."""
    return any(hmac.compare_digest(proof(key, who, *rest), found) for key in keys)


def proof(key: bytes, who: str, resource: str, epoch: int, mine: str, theirs: str) -> str:
    """Return the response of `who` ("source" or "target") to an authentication challenge.

    The response depends on the epoch and on both nonces, `mine` and `theirs`.
    """
    text = "\0".join((who, resource, str(epoch), mine, theirs))
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()
