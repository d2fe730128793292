"""`clusterctl backup restore`: creates a new store on this server from a backup.

Called by commands/backup.py and `store recover`.

The new store has a new identity. Every agent therefore notices the change, and does nothing until
an operator runs `store restored`. The old etcd data is moved aside, not deleted. An interrupted
restore can be repeated with the same command.
"""

import hashlib
import json
import secrets
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

from pydantic import ValidationError

from clusterctl.bootstrap import (
    certificates,
    cluster_key,
    etcd_member,
    first_server,
    pair_remains,
    units,
    witness_machine,
)
from clusterctl.bootstrap.backup import Backup, is_checkpoints
from clusterctl.bootstrap.first_server import Identity, open_admin, open_store
from clusterctl.bootstrap.revival import Revival, revive
from clusterctl.host.facts import Facts, read_facts, require_free
from clusterctl.host.layout import CLIENT_PORT, PEER_PORT, BootstrapError, Layout, write_file
from reconciler.adapters.etcd.member_files import member_facts
from reconciler.config import load_config
from reconciler.config_sync.encryption import files_keys, id_of, key_id_in, read_files_keys
from reconciler.decide.keys import Keys
from reconciler.decide.records import StoreLife
from reconciler.decide.records.mirror_status import MirrorCheckpoints
from reconciler.decide.records.pair import GivenUp
from reconciler.ports.store import Delete, Denied, Put, Store, StoreError, Transaction, Unchanged

BATCH_KEYS = 100
BATCH_BYTES = 1_000_000
MARKER = "restore.json"
UNKNOWN_STORE = "of-a-backup-without-identity"


@dataclass(frozen=True, slots=True)
class Plan:
    """A backup, and the server on which it is restored."""

    layout: Layout
    backup: Backup
    digest: str
    facts: Facts
    identity: Identity
    revival: Revival
    lost: Collection[str] = ()
    """Servers that the operator declared lost. They get read-only access until they join again."""

    @property
    def keys(self) -> Keys:
        return Keys(self.facts.cluster)

    @property
    def endpoint(self) -> str:
        return etcd_member.client_url(self.identity.addresses[0], self.facts)

    @property
    def marker(self) -> Path:
        return self.layout.state / MARKER

    def is_under_way(self) -> bool:
        """Return whether an earlier restore of this backup has moved the old etcd data aside."""
        return is_under_way(self.layout, self.backup)


def is_under_way(layout: Layout, backup: Backup) -> bool:
    try:
        found = json.loads((layout.state / MARKER).read_text())
    except (OSError, ValueError):
        return False
    return isinstance(found, dict) and found.get("backup") == _digest(backup)


def abandon(layout: Layout) -> None:
    """Discard an interrupted restore before this server joins another store.

    Resuming the restore later would write the backup into that store.
    """
    (layout.state / MARKER).unlink(missing_ok=True)


def _digest(backup: Backup) -> str:
    return hashlib.sha256(backup.manifest.model_dump_json().encode()).hexdigest()


def _former_config(layout: Layout) -> Path:
    return layout.configuration / "etcd.yaml.before-restore"


def revival_of(backup: Backup, without: Collection[str] = ()) -> Revival:
    """Return the accounts, pauses, drains and sync state that a restore would bring back now.

    Raises `BootstrapError` if an item to omit is not in the backup.
    """
    found = revive(
        Keys(backup.manifest.cluster),
        backup.operations,
        saved_wall=datetime.fromisoformat(backup.manifest.created).timestamp(),
        wall=time.time(),
        without=without,
    )
    if unknown := sorted(set(without) - set(found.left_out)):
        raise BootstrapError(f"the backup has no {unknown[0]}: see `clusterctl backup show`")
    return found


def plan(
    layout: Layout,
    backup: Backup,
    server: str | None,
    addresses: Sequence[str],
    without: Collection[str] = (),
) -> Plan:
    """Check that the backup can be restored on this server, and return the restore plan.

    If this server lacks the cluster's secrets, they are restored from the backup.
    """
    witness_machine.refuse_mixed_use(layout)
    layout.prepare()
    if layout.cluster_facts.exists():
        own = read_facts(layout.cluster_facts).cluster
        if own != backup.manifest.cluster:
            raise BootstrapError(
                f"the backup is from cluster {backup.manifest.cluster}, but this server belongs to "
                f"{own}"
            )
    revival = revival_of(backup, without)
    if not layout.key("ca").exists():
        _bring_secrets(layout, backup)
    if not layout.cluster_facts.exists():
        write_file(layout.cluster_facts, backup.files["cluster.json"])
    facts = read_facts(layout.cluster_facts)
    identity = _identity(layout, server, addresses)
    return Plan(
        layout,
        backup,
        _digest(backup),
        facts,
        identity,
        revival,
    )


def _bring_secrets(layout: Layout, backup: Backup) -> None:
    if not backup.manifest.has_secrets:
        raise BootstrapError(
            "this server has no CA key, and the backup has no secrets: restore on a server "
            "that has /etc/clusterctl/pki/ca.key"
        )
    # The CA key goes last, because a repeated restore takes it as the sign that all are there.
    for name, data in sorted(backup.files.items(), key=lambda one: one[0] == "secrets/pki/ca.key"):
        if name.startswith("secrets/"):
            path = layout.configuration / name.removeprefix("secrets/")
            if path.exists() and (old := path.read_bytes()) != data:
                stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
                write_file(path.with_name(f"{path.name}.before-restore-{stamp}"), old)
            write_file(path, data)


def bring_files_keys(layout: Layout, backup: Backup) -> bool:
    """Add the backup's keys for synchronised files. Return whether all files can be decrypted.

    A server that has a CA key keeps its own secrets during a restore. It may still lack these keys,
    because it may have been set up again since the backup.
    """
    saved, own = backup.files.get("secrets/cluster.key", b""), read_files_keys(layout.cluster_key)
    if missing := [key for key in files_keys(saved) if key not in own]:
        if own:
            cluster_key.write_keys(layout, cluster_key.read_keys(layout), missing)
        else:
            write_file(layout.cluster_key, saved)
    needed = set(map(key_id_in, backup.values.values())) - {""}
    return needed <= set(map(id_of, (*own, *missing)))


def _identity(layout: Layout, server: str | None, addresses: Sequence[str]) -> Identity:
    known = load_config(layout.agent_config).server if layout.agent_config.exists() else None
    name = server or known
    if name is None or (known is not None and name != known):
        raise BootstrapError("name this server with --server NAME and its --address")
    given = tuple(addresses) or _addresses(layout)
    if not given:
        raise BootstrapError(
            "give this server's addresses with --address, starting with its address in the "
            "store's network"
        )
    return Identity(name, given)


def _addresses(layout: Layout) -> tuple[str, ...]:
    """Return the addresses that etcd listened on, the one for its peers first."""
    path = layout.etcd_config if layout.etcd_config.exists() else _former_config(layout)
    try:
        config = json.loads(path.read_text())
        urls = f"{config['listen-peer-urls']},{config['listen-client-urls']}".split(",")
    except (OSError, ValueError, KeyError, AttributeError):
        return ()
    hosts = [urlsplit(url).hostname or "" for url in urls]
    return tuple(dict.fromkeys(h for h in hosts if h and h != etcd_member.LOOPBACK))


async def refuse_living_store(todo: Plan) -> None:
    """Raise `BootstrapError` if the store answers.

    A store that responds has a quorum and needs no restore. Restoring anyway would create a second,
    competing store.
    """
    if todo.is_under_way() or not todo.layout.agent_config.exists():
        return
    endpoints = load_config(todo.layout.agent_config).endpoints
    store = open_store(todo.layout, todo.facts.cluster, endpoints, patient=True)
    try:
        await store.get(todo.keys.head)
    except Denied:
        pass  # a store that refuses this server's certificate is not lost
    except StoreError:
        return
    finally:
        await store.close()
    raise BootstrapError(
        "the cluster's store answers, so there is nothing to restore: to return to older specs use "
        "`clusterctl rollback`; to restore anyway, first stop etcd on every server"
    )


async def restore(todo: Plan, wait_s: float, tell: Callable[[str], None]) -> int:
    """Replace this server's etcd member with a new store that contains the backup.

    Return the number of restored keys.
    """
    if not bring_files_keys(todo.layout, todo.backup):
        tell(
            "warning: this server cannot decrypt the synchronised files, so their groups will not "
            f"start; next: copy {todo.layout.cluster_key} from a server of the old cluster"
        )
    installed = units.are_installed()
    if installed and not todo.is_under_way():
        units.stop([units.ETCD])
    make_room(todo)
    await pair_remains.set_aside(todo.layout)
    if installed:
        units.start([units.ETCD])
    else:
        tell("waiting for this server's supervisor to start etcd")
    count = await fill(todo, wait_s)
    if installed:
        units.start([units.AGENT, units.ENROLMENT])
        units.restart([units.AGENT, units.ENROLMENT])
    return count


def require_stopped(layout: Layout) -> None:
    """Raise `BootstrapError` if this server's etcd member is running."""
    ports = read_facts(layout.cluster_facts).ports
    try:
        require_free((*_addresses(layout), etcd_member.LOOPBACK), ports)
    except BootstrapError as error:
        raise BootstrapError("etcd still runs on this server: stop it first") from error


def make_room(todo: Plan) -> None:
    """Move this member's data aside, and write the configuration of a new store.

    Raises `BootstrapError`. etcd must not be running.
    """
    if todo.is_under_way() and todo.layout.etcd_config.exists():
        return
    layout = todo.layout
    require_free((*todo.identity.addresses, etcd_member.LOOPBACK), todo.facts.ports)
    authority = certificates.stored_authority(layout)
    pair_remains.note_given_up(layout, todo.keys, todo.backup.values, todo.lost)
    # Do this first: with the old configuration, etcd would start an empty store with the old
    # store's identity.
    if layout.etcd_config.exists():
        layout.etcd_config.replace(_former_config(layout))
    write_file(todo.marker, json.dumps({"backup": todo.digest}) + "\n")
    if (layout.etcd_data / "member").exists():
        stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
        layout.etcd_data.rename(layout.state / f"etcd.before-restore-{stamp}")
        layout.etcd_data.mkdir(mode=0o700)
    first_server.write_certificates(layout, authority, todo.identity)
    token = f"{todo.facts.cluster}-{secrets.token_hex(4)}"
    text = etcd_member.member_config(
        layout, todo.facts, todo.identity.server, todo.identity.addresses, None, token=token
    )
    layout.etcd_before_restart.unlink(missing_ok=True)  # it describes the former member
    # last: a supervisor may start etcd as soon as this is there
    write_file(layout.etcd_config, text)


async def fill(todo: Plan, wait_s: float) -> int:
    """Enable authentication on the new store, and write the backup into it.

    Return the number of keys. This can be repeated.
    """
    await first_server.secure_first_server(todo.layout, todo.facts, todo.identity, wait_s)
    store = open_store(todo.layout, todo.facts.cluster, (todo.endpoint,), patient=True)
    try:
        # The marks must be there before the other agents can read the store.
        for name, mark in pair_remains.given_up(todo.layout).items():
            put = Put(todo.keys.given_up(name), GivenUp(mark=mark).to_bytes())
            await store.commit(Transaction((), (put,)))
        await _put_checkpoints(store, todo)
        await _admit_agents(todo)
        count = await _put_all(store, todo)
    finally:
        await store.close()
    first_server.write_access(
        todo.layout, todo.facts.cluster, todo.identity.server, (todo.endpoint,)
    )
    todo.marker.unlink(missing_ok=True)
    return count


async def _admit_agents(todo: Plan) -> None:
    """Give the other servers' agents access, so that they notice the new store and report to it."""
    prefix = todo.keys.token("server-")
    admin = open_admin(todo.layout, (todo.endpoint,))
    try:
        for key in sorted(todo.backup.values):
            if key.startswith(prefix):
                name = key.removeprefix(prefix)
                await etcd_member.admit_agent(admin, todo.keys, name, write=name not in todo.lost)
    finally:
        await admin.close()


async def _put_checkpoints(store: Store, todo: Plan) -> None:
    """Write them first, because an agent that finds none trusts its mirrors' disks."""
    for key, value in sorted(todo.backup.values.items()):
        if is_checkpoints(todo.keys, key):
            while not await _raise_checkpoints(store, key, _counts_in(value)):
                pass  # the agent writes every 5 s at most


def _counts_in(value: bytes) -> dict[str, int]:
    try:
        return dict(MirrorCheckpoints.from_bytes(value).counts)
    except ValidationError:
        return {}  # a damaged record must not prevent the restore


async def _raise_checkpoints(store: Store, key: str, saved: dict[str, int]) -> bool:
    """Keep the higher of each counter: this server's agent may have stored its own already."""
    found = await store.get(key)
    stored = _counts_in(found.value) if found else {}
    counts = stored | {one: max(count, stored.get(one, 0)) for one, count in saved.items()}
    put = Put(key, MirrorCheckpoints(nonce=secrets.token_hex(8), counts=counts).to_bytes())
    unchanged = Unchanged(key, found.mod_revision if found else 0)
    return (await store.commit(Transaction((unchanged,), (put,)))).succeeded


async def _put_all(store: Store, todo: Plan) -> int:
    """Write the backup's keys to the new store.

    The record of the store's identity is written first, so that every reader can see that the store
    is new. The record that points to the current spec revision is written last.
    """
    keys, saved = todo.keys, todo.backup.values
    values = {key: value for key, value in saved.items() if not is_checkpoints(keys, key)}
    checkpoints = len(saved) - len(values)
    found = await store.get(keys.store_life)
    life = StoreLife.from_bytes(found.value) if found else None
    if life is not None and life.restored_wall and life.store_id == store.store_id:
        return 0  # `store restored` has followed an attempt that was interrupted at its very end
    unknown = StoreLife(store_id=UNKNOWN_STORE).to_bytes()
    first = Put(keys.store_life, values.pop(keys.store_life, unknown))
    head = values.pop(keys.head, None)
    await store.commit(Transaction((), (first,)))
    # An interrupted attempt may have written what this one leaves out.
    for key in todo.revival.left_out.values():
        await store.commit(Transaction((), (Delete(key),)))
    for batch in _batches([*sorted(values.items()), *todo.revival.values.items()]):
        await store.commit(Transaction((), batch), timeout_s=10.0)
    if head is not None:
        await store.commit(Transaction((), (Put(keys.head, head),)))
    return checkpoints + len(values) + len(todo.revival.values) + 1 + (head is not None)


def _batches(items: Iterable[tuple[str, bytes]]) -> Iterator[tuple[Put, ...]]:
    """Split the writes into transactions.

    Keys ascend within each transaction, so that the store keeps the given order of the writes.
    """
    batch: list[Put] = []
    for key, value in items:
        size = sum(len(put.value) for put in batch) + len(value)
        if batch and (len(batch) >= BATCH_KEYS or size > BATCH_BYTES or key < batch[-1].key):
            yield tuple(batch)
            batch = []
        batch.append(Put(key, value))
    if batch:
        yield tuple(batch)


def set_aside(layout: Layout) -> Path | None:
    """Move aside the data of a former store member, before this server joins the new store.

    Return the new path of the data, or None if there were none. etcd must not be running.
    """
    if not (layout.etcd_data / "member").exists():
        return None
    addresses = _addresses(layout)
    member = member_facts(layout.configuration)
    ports = member.ports if member else (CLIENT_PORT, PEER_PORT)
    require_free((*addresses, etcd_member.LOOPBACK), ports)
    stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
    target = layout.state / f"etcd.before-join-{stamp}"
    # the configuration first: without it no supervisor starts etcd on the empty directory
    write_file(layout.etcd_data / "etcd.yaml", layout.etcd_config.read_bytes())
    layout.etcd_config.unlink()
    layout.etcd_before_restart.unlink(missing_ok=True)
    layout.etcd_data.rename(target)
    layout.etcd_data.mkdir(mode=0o700)
    return target
