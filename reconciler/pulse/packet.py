"""Encodes, signs and verifies heartbeat datagrams. `process` uses this module.

One datagram is `header | JSON body | tag`:

    magic (4 bytes "cctl") | schema (1) | key id (8) | body (UTF-8 JSON) | HMAC-SHA256 (32)

The tag covers everything before it. Each datagram names sender, recipient, path and cluster. So a
recorded one cannot be replayed to another server, on another network or in another cluster.

Keys are replaced without a gap. A server may hold two keys: it accepts both, names them in each
heartbeat, and signs for each peer with the newest key that the peer has too.
"""

import hashlib
import hmac
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any

MAGIC = b"cctl"
SCHEMA = 1
READABLE_SCHEMAS = (1,)
MAX_DATAGRAM = 8192
MAX_ON_NETWORKS = 40 * 1024  # 250 servers with the longest names, all suspect and silent
_KEY_ID = 8
_TAG = 32
_HEADER = len(MAGIC) + 1 + _KEY_ID
_encode = json.JSONEncoder(separators=(",", ":")).encode
_SEQUENCE = b',"seq":'  # within a JSON text the quotes would be escaped
_KNOWN_BODIES = 4096  # one for each peer, path and start
STORE_STATES = ("quorum", "no-quorum", "unknown")


class Refused(Exception):
    """A datagram was rejected as invalid. `reason` is one word, for the counters."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


@dataclass(slots=True)  # not frozen, which makes each one several times as costly
class Heartbeat:
    """The content of one heartbeat.

    `start` is a random id of the sending heartbeat daemon process. `echo` is the recipient's
    `start` as the sender last received it. `silent` and `suspect` list the servers that the sender
    considers silent or suspect. `keys` are the ids of the keys that the sender accepts.
    `generation` is the generation of the store that the sender has accepted. For `expects` and
    `alarm` see `neighbours`.
    """

    cluster: str
    sender: str
    to: str
    path: str
    boot_id: str
    start: str
    sequence: int
    echo: str | None = None
    silent: frozenset[str] = frozenset()
    suspect: frozenset[str] = frozenset()
    store: str = "unknown"
    agent_alive: bool = False
    keys: tuple[str, ...] = ()
    expects: bool = True
    alarm: int = 0
    generation: int = 0
    pair: str = ""  # see `reconciler.decide.pair.word`


class KeyRing:
    """The cluster keys that are valid now, newest first: one, or two during a rotation."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        if not keys or any(len(key) < 16 for key in keys):
            raise ValueError("at least one cluster key of 16 bytes or more is needed")
        self._by_id = {key_id(key): hmac.new(key, digestmod="sha256") for key in keys}
        self.ids = tuple(known.hex() for known in self._by_id)
        # by the bytes before the sequence number: the bytes after it, their meaning, and the key
        self._known: dict[bytes, tuple[bytes, Heartbeat, hmac.HMAC]] = {}

    def __repr__(self) -> str:  # must not show the keys
        return f"KeyRing({len(self._by_id)} keys)"

    def seal(self, beat: Heartbeat, theirs: Sequence[str] = ()) -> bytes:
        """Sign and encode one heartbeat for a peer that holds the keys with the ids `theirs`.

        If the peer's keys are unknown, or if it has none of ours, our keys are used alternately.
        """
        return self.sealer(beat, theirs)(beat.sequence)

    def sealer(self, beat: Heartbeat, theirs: Sequence[str]) -> Callable[[int], bytes]:
        """Return a function that signs and encodes this heartbeat with any sequence number."""
        turns = [known for known in self._by_id if known.hex() in theirs][:1] or list(self._by_id)
        before, _, after = _body(beat).partition(b',"seq":%d,' % beat.sequence)
        rest = b'%b,"seq":%%d,%b' % (_literal(before), _literal(after))
        forms = [
            (_literal(MAGIC + bytes([SCHEMA]) + one) + rest, self._by_id[one]) for one in turns
        ]

        def seal(sequence: int) -> bytes:
            form, key = forms[sequence % len(forms)]
            head = form % sequence
            return head + _tag(key, head)

        return seal

    def open(self, datagram: bytes) -> Heartbeat:
        """Return the heartbeat of an authentic datagram. Raises `Refused`."""
        beat, sequence = self.read(datagram)
        return replace(beat, sequence=sequence)

    def read(self, datagram: bytes) -> tuple[Heartbeat, int]:
        """Return the content of an authentic datagram, and its sequence number. Raises `Refused`.

        If a sender's heartbeats differ only in their sequence number, the same cached `Heartbeat`
        is returned. That object keeps an earlier sequence number.
        """
        signed = datagram[:-_TAG]
        before, _, rest = signed.partition(_SEQUENCE)
        number, _, after = rest.partition(b",")
        known = self._known.get(before)
        key = known[2] if known else self._key_of(datagram)
        if not hmac.compare_digest(_tag(key, signed), datagram[-_TAG:]):
            raise Refused("forged")
        if known and known[0] == after and number.isdigit() and len(number) <= 20:
            return known[1], int(number)
        beat = _parse(signed[_HEADER:])
        if len(self._known) >= _KNOWN_BODIES:
            self._known.clear()
        self._known[before] = after, beat, key
        return beat, beat.sequence

    def _key_of(self, datagram: bytes) -> hmac.HMAC:
        if len(datagram) < _HEADER + _TAG or not datagram.startswith(MAGIC):
            raise Refused("malformed")
        if datagram[len(MAGIC)] not in READABLE_SCHEMAS:
            raise Refused("schema")
        key = self._by_id.get(datagram[len(MAGIC) + 1 : _HEADER])
        if key is None:
            raise Refused("unknown-key")
        return key


def _tag(key: hmac.HMAC, data: bytes) -> bytes:
    signing = key.copy()
    signing.update(data)
    return signing.digest()


def _literal(text: bytes) -> bytes:
    return text.replace(b"%", b"%%")


def key_id(key: bytes) -> bytes:
    """Return the public name of a key, which identifies the signing key without revealing it."""
    return hashlib.sha256(b"clusterctl heartbeat key " + key).digest()[:_KEY_ID]


def _body(beat: Heartbeat) -> bytes:
    fields = {
        "cluster": beat.cluster,
        "sender": beat.sender,
        "to": beat.to,
        "path": beat.path,
        "boot_id": beat.boot_id,
        "start": beat.start,
        "seq": beat.sequence,
        "echo": beat.echo,
        "silent": _sorted(beat.silent),
        "suspect": _sorted(beat.suspect),
        "store": beat.store,
        "agent": beat.agent_alive,
        "keys": beat.keys,
    }
    if beat.alarm:
        fields |= {"expects": beat.expects, "alarm": beat.alarm}
    if beat.generation:
        fields["generation"] = beat.generation
    if beat.pair:
        fields["pair"] = beat.pair
    return _encode(fields).encode()


def _parse(body: bytes) -> Heartbeat:
    try:
        fields = json.loads(body)
        beat = Heartbeat(
            cluster=_text(fields["cluster"]),
            sender=_text(fields["sender"]),
            to=_text(fields["to"]),
            path=_text(fields["path"]),
            boot_id=_text(fields["boot_id"]),
            start=_text(fields["start"]),
            sequence=int(fields["seq"]),
            echo=None if fields["echo"] is None else _text(fields["echo"]),
            silent=_names(tuple(fields["silent"])),
            suspect=_names(tuple(fields["suspect"])),
            store=_text(fields["store"]),
            agent_alive=bool(fields["agent"]),
            keys=tuple(_text(known) for known in fields["keys"]),
            expects=bool(fields.get("expects", True)),
            alarm=int(fields.get("alarm", 0)),
            generation=int(fields.get("generation", 0)),
            pair=_text(fields.get("pair", "")),
        )
    except (ValueError, KeyError, TypeError) as error:
        raise Refused("malformed") from error
    if beat.store not in STORE_STATES:
        raise Refused("malformed")
    return beat


@lru_cache(maxsize=4)
def _sorted(names: frozenset[str]) -> list[str]:
    return sorted(names)


@lru_cache(maxsize=64)
def _names(listed: tuple[Any, ...]) -> frozenset[str]:
    """Convert a list of server names to a set. Equal lists share one cached set."""
    return frozenset(map(_text, listed))


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise TypeError("text expected")
    return value
