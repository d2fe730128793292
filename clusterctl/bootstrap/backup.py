"""Writes and reads backups of the store's durable data, optionally with this server's secrets.

A backup is one gzipped tar file. `manifest.json` describes the backup and has the SHA-256 of every
other file. `store.jsonl` and `operations.jsonl` have one key per line, all read at the same
revision. `cluster.json` has the cluster's settings, and the optional `secrets/` has its keys.

Releases up to 0.2 neither write nor restore `operations.jsonl`. Sessions, status and other records
that only make sense in a running cluster are left out.
"""

import base64
import binascii
import gzip
import hashlib
import io
import json
import os
import secrets
import tarfile
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

from pydantic import BaseModel, ConfigDict, ValidationError

from clusterctl.host.layout import BootstrapError, Layout
from reconciler import __version__
from reconciler.config import load_config
from reconciler.decide.keys import Keys
from reconciler.decide.records import Identity
from reconciler.decide.records.pair import Spare
from reconciler.ports.store import KeyValue, Store
from reconciler.repository import SpecRepository

FORMAT = 1
SIZE_LIMIT = 2 * 1024**3
PAGE_KEYS = 32
"""Number of keys to read per request.

A synchronised file can be 1MiB in size, and all keys of a page must fit into one response.
"""
SECRETS = ("pki/ca.key", "pki/ca.crt", "cluster.key")
OPERATIONS = "operations.jsonl"
NEXT = "use another backup file: this one cannot be trusted"


class Manifest(BaseModel):
    """Describes a backup. `files` maps each file name in it to its SHA-256."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    format: int
    cluster: str
    server: str
    revision: int
    store_id: str
    specs_revision: int | None
    keys: int
    created: str
    version: str
    files: dict[str, str]

    @property
    def has_secrets(self) -> bool:
        return any(name.startswith("secrets/") for name in self.files)


@dataclass(frozen=True, slots=True)
class Backup:
    """A backup that was read and verified.

    `values` and `operations` map store keys to their values. `files` maps file names to contents.
    """

    manifest: Manifest
    values: Mapping[str, bytes]
    files: Mapping[str, bytes]
    operations: Mapping[str, bytes] = field(default_factory=dict)

    @property
    def omitted(self) -> tuple[str, ...]:
        """Return the kinds of data that this backup does not contain.

        Scripts rely on the wording.
        """
        found = ["events", "sessions", "short-lived-tokens", "secret-files", "workload-data"]
        if not self.manifest.has_secrets:
            found += ["keys", "passwords"]
        if OPERATIONS not in self.files:
            found += ["accounts", "audit", "maintenance", "sync"]
        return tuple(found)


def belongs(keys: Keys, key: str) -> bool:
    """Return whether a restored cluster needs this key.

    The other keys describe running servers, which report that state again. A backup is never
    trusted to say which server owns a group, or which copy of a mirror is complete. Some mirror
    records are kept nevertheless, because only they show that a mirror has been in use and which
    operator consents were already used. So is what tells whose fence device is whose, because a
    server may have to be fenced before its neighbours have reported again. So are the mirrors'
    checkpoints, which reveal a server that returns from an older snapshot.
    """
    path = keys.parse(key)
    return (
        path[0] == "spec"
        or path[:2] in (("run", "groups"), ("run", "mirrors"), ("run", "consents"))
        or path[:2] == ("run", "identities")
        or path in (("run", "store"), ("run", "spare"))
        or is_checkpoints(keys, key)
        or path[0] == "config"
        or (path[0] == "tokens" and path[1].startswith("server-"))
    )


def is_checkpoints(keys: Keys, key: str) -> bool:
    path = keys.parse(key)
    return (path[0], *path[2:]) == ("status", "checkpoints")


def is_operational(keys: Keys, item: KeyValue) -> bool:
    """Return whether the key is an account, an audit entry, or a restriction such as a pause.

    A restore filters these keys through `revival`. Keys with a lease are excluded, because they
    would never expire after a restore.
    """
    areas = (
        *(("access", area) for area in ("users", "tokens", "audit")),
        *(("run", area) for area in ("pauses", "cordons", "stops", "sync")),
    )
    is_password = item.key.startswith(keys.password(""))
    return is_password or (not item.lease and keys.parse(item.key)[:2] in areas)


async def collect(store: Store, keys: Keys) -> tuple[int, tuple[KeyValue, ...]]:
    """Return (revision, all keys that belong in a backup). Raises `StoreError`."""
    both = keys.root.removesuffix("/")  # password hashes lie beside the root
    listing = await store.list(both, timeout_s=120.0, page_keys=PAGE_KEYS)
    return listing.revision, tuple(
        item for item in listing.items if belongs(keys, item.key) or is_operational(keys, item)
    )


async def save(
    store: Store,
    keys: Keys,
    layout: Layout,
    path: Path,
    secrets_by_name: Mapping[str, bytes],
    *,
    passwords: bool,
) -> Backup:
    """Write a backup of the store, read the file back, and return it. Raises `BootstrapError`."""
    revision, items = await collect(store, keys)
    head = await SpecRepository(store, keys).head()
    # oldest first, which is the only order that the audit has
    operational = sorted(
        (item for item in items if is_operational(keys, item)), key=lambda one: one.create_revision
    )
    if not passwords:
        kept = (item for item in operational if not item.key.startswith(keys.password("")))
        operational = [_without_password(keys, item) for item in kept]
    files = {
        "store.jsonl": store_lines(
            durable_part(keys, one) for one in items if belongs(keys, one.key)
        ),
        OPERATIONS: store_lines(operational),
        **secrets_by_name,
    }
    if layout.cluster_facts.exists():
        files["cluster.json"] = layout.cluster_facts.read_bytes()
    manifest = Manifest(
        format=FORMAT,
        cluster=keys.cluster,
        server=load_config(layout.agent_config).server if layout.agent_config.exists() else "",
        revision=revision,
        store_id=store.store_id,
        specs_revision=head.revision if head else None,
        keys=len(items),
        created=datetime.now(UTC).isoformat(timespec="seconds"),
        version=__version__,
        files=digests(files),
    )
    try:
        write(path, manifest, files)
    except OSError as error:
        raise BootstrapError(f"{path} cannot be written: {error.strerror}") from error
    return read(path)  # a backup that cannot be read is useless, so find out now


def durable_part(keys: Keys, item: KeyValue) -> KeyValue:
    """Remove the parts of a record that hold only for the store that is saved.

    Those are a pair's spare member, and the boots of a machine, which may be replaced later.
    """
    try:
        if item.key == keys.spare:
            return replace(item, value=Spare(wanted=Spare.from_bytes(item.value).wanted).to_bytes())
        if item.key.startswith(keys.identity("")):
            known = Identity.from_bytes(item.value)
            wiring = Identity(server=known.server, uuid=known.uuid, devices=known.devices)
            return replace(item, value=wiring.to_bytes())
    except ValidationError:
        return item
    return item


def _without_password(keys: Keys, item: KeyValue) -> KeyValue:
    """Remove a password hash, which could be brute-forced. Hashes of random tokens are kept."""
    if keys.parse(item.key)[:2] != ("access", "users"):
        return item
    try:
        record = {**json.loads(item.value), "secret_hash": ""}
    except (ValueError, TypeError):
        record = {}
    return replace(item, value=json.dumps(record).encode())


def store_lines(items: Iterable[KeyValue]) -> bytes:
    lines = (
        json.dumps({"key": item.key, "value": base64.b64encode(item.value).decode()})
        for item in items
    )
    return "".join(f"{line}\n" for line in lines).encode()


def secret_files(layout: Layout) -> dict[str, bytes]:
    """Return the keys of the CA and of the heartbeats.

    Raises `BootstrapError` if they are not on this server.
    """
    found = {}
    for name in SECRETS:
        path = layout.configuration / name
        try:
            found[f"secrets/{name}"] = path.read_bytes()
        except OSError as error:
            raise BootstrapError(
                f"{path} cannot be read ({error.strerror}): take a backup with secrets on the "
                "server that holds the CA's key"
            ) from error
    return found


def write(path: Path, manifest: Manifest, files: Mapping[str, bytes]) -> None:
    """Write the backup durably, readable by its owner only. This never overwrites a file."""
    content = {"manifest.json": (manifest.model_dump_json(indent=2) + "\n").encode(), **files}
    temporary = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            with tarfile.open(fileobj=file, mode="w:gz") as tar:
                for name, data in content.items():
                    entry = tarfile.TarInfo(name)
                    entry.size, entry.mode = len(data), 0o600
                    tar.addfile(entry, io.BytesIO(data))
            file.flush()
            os.fsync(file.fileno())
        try:
            os.link(temporary, path)  # unlike a rename it never replaces
        except FileExistsError:
            raise BootstrapError(f"{path} already exists; choose another name") from None
    finally:
        temporary.unlink(missing_ok=True)


def digests(files: Mapping[str, bytes]) -> dict[str, str]:
    return {name: hashlib.sha256(data).hexdigest() for name, data in sorted(files.items())}


def read(path: Path) -> Backup:
    """Read a backup and compare every checksum. Raises `BootstrapError`."""
    files = _unpack(path)
    try:
        manifest = Manifest.model_validate_json(files.pop("manifest.json"))
    except (KeyError, ValidationError) as error:
        raise BootstrapError(f"{path} is not a clusterctl backup") from error
    if manifest.format != FORMAT:
        raise BootstrapError(
            f"{path} has format {manifest.format}, but this version reads {FORMAT}"
        )
    if digests(files) != manifest.files:
        raise BootstrapError(f"{path} is damaged: its checksums do not match; {NEXT}")
    try:
        values = _values(files["store.jsonl"])
        operations = _values(files.get(OPERATIONS, b""))
        datetime.fromisoformat(manifest.created)
    except (KeyError, ValueError, TypeError, binascii.Error) as error:
        raise BootstrapError(f"{path} is damaged; {NEXT}") from error
    return Backup(manifest, values, files, operations)


def _unpack(path: Path) -> dict[str, bytes]:
    """Return the files by name. Nothing is written to disk, so path traversal is impossible."""
    found: dict[str, bytes] = {}
    left = SIZE_LIMIT
    try:
        with tarfile.open(path, mode="r:gz") as tar:
            for entry in tar:
                file = tar.extractfile(entry) if entry.isfile() else None
                if file is None or entry.size > left:
                    raise BootstrapError(f"{path} is not a clusterctl backup")
                left -= entry.size
                found[entry.name] = file.read()
    except (tarfile.TarError, EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise BootstrapError(f"{path} is damaged or not a backup ({error}); {NEXT}") from error
    except OSError as error:
        raise BootstrapError(f"{path} cannot be read: {error.strerror or error}") from error
    return found


def _values(lines: bytes) -> dict[str, bytes]:
    found = {}
    for line in lines.decode().strip().splitlines():
        entry = json.loads(line)
        found[str(entry["key"])] = base64.b64decode(entry["value"], validate=True)
    return found
