"""Encrypts synchronised files for the store, with a key that only the servers have.

The keys are derived from those of the heartbeats. cluster.key keeps the ones derived from retired
keys under "files", so that a rotation makes no version and no backup unreadable.
"""

import hashlib
import hmac
import json
import secrets
from collections.abc import Iterable
from pathlib import Path

from reconciler.decide.records import Record

_MARK = b"aes-gcm:"
_ID_LENGTH, _NONCE_BYTES = 16, 12


class Protection(Record):
    """The record spec/protection, which marks that all servers support encryption in the store.

    All servers can then read encrypted files, and password hashes that are stored separately from
    the accounts. `files_key` is the ID of the key that encrypts the files.
    """

    files_key: str


def files_keys(cluster_key: str | bytes) -> list[str]:
    """Return the file encryption keys from the text of a cluster.key file, oldest first.

    The list is empty if the text is damaged.
    """
    try:
        found = json.loads(cluster_key)
        derived = [key_for_files(key) for key in reversed(found["keys"])]
        kept = [bytes.fromhex(key).hex() for key in found.get("files", ())]
    except (ValueError, KeyError, TypeError):
        return []
    return list(dict.fromkeys((*kept, *derived)))


def key_for_files(heartbeat_key: str) -> str:
    return _derive(heartbeat_key, b"files").hex()


def read_files_keys(*paths: Path) -> list[str]:
    """Return the file encryption keys from all readable copies of cluster.key."""
    found = []
    for path in paths:
        try:
            found += files_keys(path.read_bytes())
        except OSError:
            continue
    return found


def id_of(key: str) -> str:
    return _derive(key, b"id").hex()[:_ID_LENGTH]


def key_id_in(value: bytes) -> str:
    """Return the ID of the key that encrypted a stored value, or "" if it is unencrypted."""
    header = value[len(_MARK) : len(_MARK) + _ID_LENGTH]
    return header.decode(errors="replace") if value.startswith(_MARK) else ""


class Cipher:
    """Encrypts and decrypts stored values with one key.

    Each value is bound to the place where it is stored, so two values cannot be swapped.
    """

    def __init__(self, key_id: str, keys: Iterable[str]) -> None:
        """Select the key with this id. Raises `KeyError` if there is none."""
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # most agents never need it

        self._key = {id_of(key): key for key in keys}[key_id]
        self.key_id = key_id
        self._header = _MARK + key_id.encode()
        self._aes = AESGCM(_derive(self._key, b"contents"))

    def name_of(self, digest: str) -> str:
        """Return the name under which a blob is stored: a keyed hash of its digest.

        With the plain digest as the name, an attacker could guess a short password in the file.
        """
        return _derive(self._key, b"name " + digest.encode()).hex()

    def encrypt(self, value: bytes, place: str) -> bytes:
        nonce = secrets.token_bytes(_NONCE_BYTES)
        return self._header + nonce + self._aes.encrypt(nonce, value, place.encode())

    def decrypt(self, value: bytes, place: str) -> bytes:
        """Return the decrypted value, or empty bytes if the value is damaged."""
        from cryptography.exceptions import InvalidTag

        body = value[len(self._header) :]
        try:
            return self._aes.decrypt(body[:_NONCE_BYTES], body[_NONCE_BYTES:], place.encode())
        except (InvalidTag, ValueError):
            return b""


def _derive(key: str, purpose: bytes) -> bytes:
    return hmac.digest(bytes.fromhex(key), b"clusterctl config-sync " + purpose, hashlib.sha256)
