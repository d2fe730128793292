"""Encrypts synchronised files and hides password hashes from agents (`store protect`).

Agents of 0.2.0 and older support neither protection. An upgraded cluster therefore enables them
once, after all its servers are upgraded. A new cluster has them from the start.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path

from clusterctl.bootstrap import cluster_key
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.host.layout import Layout
from clusterctl.views.cluster_state import read_cluster_state
from clusterctl.views.stored import StoredRecords
from reconciler.config_sync.archive import ArchiveError, ConfigArchive, Overtaken
from reconciler.config_sync.encryption import (
    Protection,
    id_of,
    key_for_files,
    key_id_in,
    read_files_keys,
)
from reconciler.decide.keys import Keys
from reconciler.ports.store import Put, Store, Transaction, Unchanged
from specs.spec_set import SpecSet

PROTECT = "clusterctl store protect"
TRIES = 3


def own_files_keys(connection: Connection) -> list[str]:
    """Return the encryption keys for synchronised files that are available on this machine.

    They are read from cluster.key in the directory of the client's TLS key, in its parent
    directory, and at the server's standard path.
    """
    tls = connection.settings.tls
    if tls is None:
        return []
    near = (folder / "cluster.key" for folder in Path(tls.key).absolute().parents[:2])
    return read_files_keys(*near, Layout().cluster_key)


def open_archive(connection: Connection, resource: str) -> ConfigArchive:
    store, keys = connection.store, connection.keys
    return ConfigArchive(store, keys, resource, lambda: own_files_keys(connection))


async def protect_new_cluster(store: Store, keys: Keys, key_file: Path) -> None:
    """Enable store protection if the cluster has no specs yet.

    A cluster that has specs may still run older agents, which do not support the protection.
    """
    for key in read_files_keys(key_file)[:1]:
        is_new = (Unchanged(keys.head, 0), Unchanged(keys.protection, 0))
        put = Put(keys.protection, Protection(files_key=id_of(key)).to_bytes())
        await store.commit(Transaction(is_new, (put,)))


async def protect(connection: Connection) -> None:
    """Encrypt synchronised files and hide password hashes; repeatable. Raises `Failure`."""
    from clusterctl.access.accounts import hide_passwords
    from clusterctl.access.vault import Vault

    store, key = connection.store, connection.keys.protection
    while (found := await store.get(key)) is None:
        cluster = await read_cluster_state(connection)
        servers = [ref.name for ref in cluster.refs("Server")]
        common = _common_key(own_files_keys(connection), servers, cluster.records)
        put = Put(key, Protection(files_key=common).to_bytes())
        await store.commit(Transaction((Unchanged(key, 0),), (put,)))
    await hide_passwords(Vault(connection))
    key_id = Protection.from_bytes(found.value).files_key
    await _encrypt_all(open_archive(connection, ""), key_id, PROTECT)


async def replace_files_key(store: Store, keys: Keys, layout: Layout) -> None:
    """Re-encrypt all versions of synchronised files with a key derived from the heartbeat key.

    Every server must already have the current heartbeat key. The call can be repeated. Raises
    `Failure`.
    """
    if await store.get(keys.protection) is None:
        return
    new = id_of(key_for_files(cluster_key.read_keys(layout)[0]))
    await store.commit(
        Transaction((), (Put(keys.protection, Protection(files_key=new).to_bytes()),))
    )
    any_archive = ConfigArchive(store, keys, "", lambda: read_files_keys(layout.cluster_key))
    await _encrypt_all(any_archive, new, "clusterctl cluster rotate-ca")


async def reset_files_key(connection: Connection, *, confirmed: bool) -> list[str]:
    """Delete the file versions that no server can decrypt, and return the affected resources.

    No local file is touched. Raises `Failure`.
    """
    store, keys, own = connection.store, connection.keys, own_files_keys(connection)
    cluster = await read_cluster_state(connection)
    # This also proves that no server is unreachable; such a server might have the key.
    common = _common_key(own, [ref.name for ref in cluster.refs("Server")], cluster.records)
    reports = cluster.records.server_status.values()
    known = {"", *map(id_of, own), *(one for report in reports for one in report.files_keys)}
    lost = {}
    for archive in await open_archive(connection, "").others(None):
        head = await store.get(keys.config_head(archive.resource))
        if head is not None and key_id_in(head.value) not in known:
            lost[archive.resource] = Unchanged(head.key, head.mod_revision)
    found = await store.get(keys.protection)
    is_lost = found is not None and Protection.from_bytes(found.value).files_key not in known
    if not (lost or is_lost):
        text = (
            "refused: the encryption keys are not lost. If a server lacks a key, copy cluster.key "
            "from another server"
        )
        raise Failure(text, ExitCode.REFUSED)
    if lost and not confirmed:
        text = (
            f"refused: this deletes all stored versions of {', '.join(lost)}; the files on the "
            "servers are kept"
        )
        raise Failure(text, ExitCode.REFUSED, f"--yes-i-mean {keys.cluster}")
    if is_lost:
        put = Put(keys.protection, Protection(files_key=common).to_bytes())
        await store.commit(Transaction((), (put,)))
    for name, unchanged in lost.items():
        await open_archive(connection, name).forget(unchanged)
    return list(lost)


async def is_exposed(connection: Connection, specs: SpecSet) -> bool:
    """Return whether the store exposes synchronised files or password hashes unprotected."""
    from clusterctl.access.accounts import StoredAccount
    from clusterctl.access.vault import Vault

    for name, resource in specs.resources.items():
        if resource.spec.type == "config-sync":
            head = await connection.store.get(connection.keys.config_head(name))
            if head is not None and not key_id_in(head.value):
                return True
    vault = Vault(connection)
    users = await vault.all(vault.key("users"), StoredAccount)
    return any(user.secret_hash for user in users.values())


async def _encrypt_all(any_archive: ConfigArchive, key_id: str, again: str) -> None:
    """Encrypt as many archives as possible. Raises `Failure`, naming the archives that failed."""
    problems = []
    for archive in await any_archive.others(None):
        try:
            await _encrypt(archive, key_id)
        except Overtaken:
            problems.append(
                f"the files of {archive.resource} change too often; stop the program that writes "
                f"them; see: clusterctl config history {archive.resource}"
            )
        except ArchiveError as error:
            problems.append(str(error))
    if problems:
        raise Failure("\n".join(problems), ExitCode.FAILED, again)


async def _encrypt(archive: ConfigArchive, key_id: str) -> None:
    for _ in range(TRIES):
        with suppress(Overtaken):
            await archive.refresh()
            return await archive.encrypt(key_id)
    await archive.refresh()
    return await archive.encrypt(key_id)


def _common_key(own: Sequence[str], servers: Collection[str], records: StoredRecords) -> str:
    """Return the id of the newest key that this machine and every server's running agent has.

    Older keys are avoided, because a server that has left the cluster may still have them.
    """
    ids = [id_of(key) for key in reversed(own)]
    if not ids:
        text = "refused: this needs /etc/clusterctl/cluster.key; run it as root on a server"
        raise Failure(text, ExitCode.REFUSED)
    for name in sorted({*servers, *records.sessions}):
        status, session = records.server_status.get(name), records.sessions.get(name)
        is_current = status and session and status.incarnation == session.incarnation
        ids = [one for one in ids if is_current and status and one in status.files_keys]
        if not ids:
            text = f"refused: the agent on {name} is down, too old, or has another cluster.key"
            raise Failure(text, ExitCode.REFUSED, "clusterctl agent status")
    return ids[0]
