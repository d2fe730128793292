"""Accounts, the audit, pauses, drains and sync state on their way through a backup."""

import asyncio
import json
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from click.testing import CliRunner

from clusterctl.access.accounts import (
    Accounts,
    NewToken,
    NewUser,
    caller_of_token,
    find_user,
    hash_of,
)
from clusterctl.access.audit import Auditor, read_audit
from clusterctl.access.roles import Caller, Method, NotLoggedIn, Role
from clusterctl.access.vault import Vault
from clusterctl.app import cli
from clusterctl.bootstrap import backup, restoring
from clusterctl.bootstrap.revival import revive
from clusterctl.cli.commands import backup as backup_command
from clusterctl.client.connection import Connection
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.decide.fencing.identities import known
from reconciler.decide.records import Cordon, Identity, KnownDevice, Record, StoreLife
from reconciler.decide.records.maintenance import ClusterStop, Pause
from reconciler.decide.records.mirror_status import MirrorCheckpoints
from reconciler.decide.records.sync import Exemption, SyncControl
from reconciler.ports.store import Put, Transaction
from tests.clusterctl.bootstrap.backup_setup import KEYS, connection, save
from tests.support.decide.build import Scene
from tests.support.lab.lab_under_test import in_process

ROOT = Caller("root", Role.ADMIN, (), Method.CERTIFICATE)


def auditor(of: Connection) -> Auditor:
    return Auditor(Vault(of), ROOT, "local", "n1")


async def saved(of: Connection, folder: Path, *, passwords: bool = False) -> backup.Backup:
    secrets = {"secrets/cluster.key": b"k"} if passwords else {}
    path = folder / "a.backup"
    return await backup.save(of.store, KEYS, Layout(folder), path, secrets, passwords=passwords)


async def restored(found: backup.Backup, *without: str, into: Connection | None = None) -> Vault:
    new = into or connection()
    revival = restoring.revival_of(found, without)
    todo: Any = SimpleNamespace(backup=found, keys=KEYS, revival=revival)
    await restoring._put_all(new.store, todo)
    return Vault(new)


async def test_a_restore_keeps_the_higher_of_each_checkpoint(tmp_path: Path) -> None:
    old, new, key = connection(), connection(), KEYS.mirror_checkpoints("n2")
    for cluster, counts in ((old, {"a": 3, "b": 1, "c": 7}), (new, {"a": 1, "b": 2})):
        record = MirrorCheckpoints(nonce="n", counts=counts)
        await cluster.store.commit(Transaction((), (Put(key, record.to_bytes()),)))
    found = await saved(old, tmp_path)
    await restoring._put_checkpoints(new.store, SimpleNamespace(backup=found, keys=KEYS))
    await restored(found, into=new)
    stored = MirrorCheckpoints.from_bytes((await new.store.get(key)).value)
    assert stored.counts == {"a": 3, "b": 2, "c": 7}


async def test_checkpoints_are_restored_before_agents_are_admitted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, new, key, seen = connection(), connection(), KEYS.mirror_checkpoints("n2"), []
    record = MirrorCheckpoints(nonce="n", counts={"a": 3})
    await old.store.commit(Transaction((), (Put(key, record.to_bytes()),)))
    found = await saved(old, tmp_path)

    async def admit(_todo: object) -> None:
        seen.append(MirrorCheckpoints.from_bytes((await new.store.get(key)).value).counts)

    monkeypatch.setattr(restoring, "first_server", Mock(secure_first_server=AsyncMock()))
    monkeypatch.setattr(restoring, "open_store", Mock(return_value=new.store))
    monkeypatch.setattr(restoring, "_admit_agents", admit)
    revival = restoring.revival_of(found)
    await restoring.fill(Mock(backup=found, keys=KEYS, layout=Layout(tmp_path), revival=revival), 1)
    assert seen == [{"a": 3}]


@pytest.mark.parametrize("protected", [True, False])
@pytest.mark.parametrize("passwords", [True, False])
async def test_password_hashes_are_secrets(
    tmp_path: Path, *, passwords: bool, protected: bool
) -> None:
    old = connection()
    if protected:
        await old.store.commit(Transaction((), (Put(KEYS.protection, b"{}"),)))
    await Accounts(auditor(old)).add_user(NewUser(name="ann", password="a long password"))
    found = await saved(old, tmp_path, passwords=passwords)
    everything = b"".join([*found.values.values(), *found.operations.values()])
    assert (b"$argon2" in everything) is passwords
    assert ("passwords" in found.omitted) is not passwords
    revival = restoring.revival_of(found)
    assert revival.accounts == ["user/ann"]
    assert revival.without_password == ([] if passwords else ["user/ann"])
    vault = await restored(found)
    assert bool(await hash_of(vault, "ann", await find_user(vault, "ann"))) is passwords


async def test_tokens_work_again_unless_short_lived_or_left_out(tmp_path: Path) -> None:
    old, new = connection(), connection()
    accounts = Accounts(auditor(old))
    kept = await accounts.create_token(NewToken(name="ci"))
    revoked = await accounts.create_token(NewToken(name="leaked"))
    short = await accounts.create_token(NewToken(name="short", seconds=3600))
    found = await saved(old, tmp_path)
    await restored(found, into=new)  # an attempt that was interrupted
    vault = await restored(found, "token/leaked", into=new)
    assert (await caller_of_token(vault, kept, or_old=False)).name == "token:ci"
    for token in (revoked, short):
        with pytest.raises(NotLoggedIn):
            await caller_of_token(vault, token, or_old=False)
    later = revive(KEYS, found.operations, saved_wall=0, wall=time.time() + 91 * 86400)
    assert (later.accounts, list(later.left_out)) == ([], ["token/ci", "token/leaked"])
    with pytest.raises(BootstrapError, match="has no token/typo"):
        restoring.revival_of(found, ["token/typo"])


async def test_the_audit_keeps_its_order(tmp_path: Path) -> None:
    old = connection()
    for number in range(250):
        await auditor(old).note(f"act {number}", kind="login" if number % 7 else "change")
    vault = await restored(await saved(old, tmp_path))
    assert await read_audit(vault) == await read_audit(Vault(old))


@pytest.mark.parametrize("started_by", ["", "bob"])
async def test_a_stopped_cluster_comes_back_stopped(tmp_path: Path, started_by: str) -> None:
    old, stop = connection(), ClusterStop(who="ann", started_by=started_by).to_bytes()
    await old.store.commit(Transaction((), (Put(KEYS.cluster_stop, stop),)))
    found = await saved(old, tmp_path)
    revival = restoring.revival_of(found)
    assert revival.in_force == ([] if started_by else ["stop/cluster"])
    assert revival.values == ({} if started_by else {KEYS.cluster_stop: stop})
    assert not restoring.revival_of(found, ["stop/cluster"]).values


def test_only_what_still_holds_is_in_force_again() -> None:
    records: dict[str, Record] = {
        KEYS.pause("group.a"): Pause(target="group/a", for_s=900, until_wall=1500),
        KEYS.pause("group.b"): Pause(target="group/b", for_s=900, until_wall=999),
        KEYS.pause("group.c"): Pause(target="group/c", for_s=60),
        KEYS.pause("group.d"): Pause(target="group/d", until_wall=1500, resumed_by="ann"),
        KEYS.cordon("n1"): Cordon(server="n1", last_boot="b", procedure="p"),
        KEYS.cordon("n2"): Cordon(server="n2", boot_id="b"),
        KEYS.cordon("n3"): Cordon(server="n3", until_wall=999),
        KEYS.sync_control: SyncControl(suspension=Exemption(who="ann"), confirmed="question"),
    }
    values = {key: record.to_bytes() for key, record in records.items()}
    found = revive(KEYS, {**values, KEYS.cordon("n4"): b"?"}, saved_wall=900, wall=1000)
    assert found.in_force == ["pause/group.a", "drain/n1", "sync/control"]
    assert list(found.values) == [KEYS.pause("group.a"), KEYS.cordon("n1"), KEYS.sync_control]
    assert len(found.left_out) == 6
    assert Cordon.from_bytes(found.values[KEYS.cordon("n1")]) == Cordon(server="n1")
    control = SyncControl.from_bytes(found.values[KEYS.sync_control])
    assert control == SyncControl(suspension=Exemption(who="ann"))


async def test_sessions_and_running_syncers_stay_out(tmp_path: Path) -> None:
    old = connection()
    lease = (await old.store.grant(60)).lease
    inside = [KEYS.pause("cluster"), KEYS.cordon("n1"), KEYS.sync_status, KEYS.sync_control]
    outside = [Put(KEYS.syncer("a"), b"{}", lease), Put(KEYS.access("sessions", "a"), b"{}")]
    await old.store.commit(Transaction((), (*(Put(key, b"{}") for key in inside), *outside)))
    found = await saved(old, tmp_path)
    assert (set(found.operations), found.values) == (set(inside), {})


def test_a_backup_of_an_older_release_says_what_it_lacks(tmp_path: Path) -> None:
    path = str(save(tmp_path / "old.backup", {KEYS.head: b"{}"}))
    status, text, _ = in_process("backup", "show", path)
    assert status == 0
    assert (
        "an older release saved this backup: users, tokens, audit, pauses, drains, sync state"
        in text
    )
    assert "accounts" in json.loads(in_process("backup", "show", path, "-o", "json")[1])["omitted"]


async def test_a_repeated_restore_leaves_a_confirmed_store_alone(tmp_path: Path) -> None:
    old, new = connection("old"), connection()
    await old.store.commit(Transaction((), (Put(KEYS.group("web"), b"old"),)))
    life = StoreLife(store_id="new", generation=1, restored_wall=1.0).to_bytes()
    now = (Put(KEYS.group("web"), b"new"), Put(KEYS.store_life, life))
    await new.store.commit(Transaction((), now))
    await restored(await saved(old, tmp_path), into=new)
    assert [item.value for item in (await new.store.list(KEYS.run)).items] == [b"new", life]


@pytest.mark.parametrize("output", ["text", "json"])
def test_a_restore_says_how_to_replace_the_keys_that_come_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, output: str
) -> None:
    found = asyncio.run(saved(connection(), tmp_path))
    todo = SimpleNamespace(
        backup=found,
        revival=restoring.revival_of(found),
        identity=restoring.Identity("n1", ()),
        endpoint="",
    )
    monkeypatch.setattr(backup_command, "_restore", AsyncMock(return_value=(todo, 1)))
    # click keeps the help option of a command's first context, which later tests would see.
    arguments = ["a.backup", "-o", output]
    said = CliRunner().invoke(backup_command.restore, arguments, **cli.context_settings).output
    assert f"clusterctl cluster rotate-ca --yes-i-mean {KEYS.cluster}" in said


async def test_a_miswired_fence_device_is_still_known_after_a_restore(tmp_path: Path) -> None:
    old, uuid = connection(), "11111111-2222-3333-4444-555555555555"
    wrong = KnownDevice(outlets="BMC", guid="", belongs_to="n2")
    for one in (
        Identity(server="n1", boots=("boot-1",), devices=(wrong,)),
        Identity(server="n2", boots=("boot-1",), uuid=uuid),
    ):
        await old.store.commit(Transaction((), (Put(KEYS.identity(one.server), one.to_bytes()),)))
    values, scene = (await saved(old, tmp_path, passwords=False)).values, Scene()
    for name in ("n1", "n2"):
        scene.put("identities", name, Identity.from_bytes(values[KEYS.identity(name)]))
    of_n1 = known(scene.snapshot(), "n1", ["boot-1"])
    assert (of_n1.foreign, of_n1.is_anothers(uuid)) == (("BMC",), True)
    assert known(scene.snapshot(), "n2", ["boot-1"]).uuid == ""  # it may have been replaced since
