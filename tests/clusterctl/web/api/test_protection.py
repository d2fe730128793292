"""`store protect`, and logins before and after it."""

import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from clusterctl.access.accounts import NewUser, UserChange, hide_passwords
from clusterctl.bootstrap.backup import collect
from clusterctl.bootstrap.protection import is_exposed, own_files_keys, protect, reset_files_key
from clusterctl.client.connection import Connection
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Tls
from reconciler.config_sync.encryption import Cipher, Protection, id_of, key_for_files
from reconciler.decide.records import ServerStatus, Session
from reconciler.ports.store import Denied
from specs.spec_set import SpecSet
from tests.clusterctl.web.api.fixtures import V1, World
from tests.support.api.given import PASSWORD, log_in
from tests.support.cli.fixtures import KEYS
from tests.support.memory_store.faults import Fate


def upgraded(
    world: World, directory: Path, *servers: str, former: Sequence[str] = ()
) -> Connection:
    """Return the connection of an administrator on a server, after these were upgraded."""
    (directory / "cluster.key").write_text(json.dumps({"keys": ["ab" * 32], "files": former}))
    tls, connection = Tls("", "", str(directory / "pki/admin.key")), world.site.connection
    connection = replace(connection, settings=replace(connection.settings, tls=tls))
    ids = tuple(map(id_of, own_files_keys(connection)))
    for name in servers:
        session = Session.from_bytes(*world.cluster.records(KEYS.session(name)).values())
        same = session.model_dump(include={"server", "boot_id", "incarnation"})
        world.cluster.put(KEYS.server_status(name), ServerStatus(**same, files_keys=ids))
    return connection


def agents_see_a_hash(world: World) -> bool:
    return any(b"argon2" in value for value in world.cluster.records(KEYS.root).values())


async def test_hashes_stay_where_an_older_server_looks(world: World, tmp_path: Path) -> None:
    await world.client("viewer", name="ann")
    connection = upgraded(world, tmp_path, "n1", "n3")
    with pytest.raises(Failure, match="agent on n2"):
        await protect(connection)
    assert agents_see_a_hash(world)
    assert await is_exposed(connection, SpecSet.of(()))


async def test_logins_go_on_and_agents_read_no_hash(world: World, tmp_path: Path) -> None:
    before, connection = (
        await world.client("viewer", name="ann"),
        upgraded(world, tmp_path, "n1", "n2", "n3"),
    )
    await protect(connection)
    assert not agents_see_a_hash(world)
    await protect(connection)
    assert (await before.get(f"{V1}/me")).is_success
    assert await log_in(await world.client(), "ann") == 200
    await world.client("viewer", name="bob")
    await world.accounts.change_user("ann", UserChange(password="another password"))
    client = await world.client()
    assert [await log_in(client, "ann", one) for one in (PASSWORD, "another password")] == [
        401,
        200,
    ]
    assert not agents_see_a_hash(world)
    assert not await is_exposed(connection, SpecSet.of(()))
    await world.accounts.remove("user", "bob")
    saved = {item.key for item in (await collect(connection.store, KEYS))[1]}
    assert {KEYS.password("ann"), KEYS.protection} <= saved
    assert KEYS.password("bob") not in saved


async def test_files_get_no_key_from_before_a_rotation(world: World, tmp_path: Path) -> None:
    await protect(upgraded(world, tmp_path, "n1", "n2", "n3", former=["cd" * 32]))
    found = Protection.from_bytes(*world.cluster.records(KEYS.protection).values())
    assert found.files_key == id_of(key_for_files("ab" * 32))


async def test_a_server_without_the_admin_key_names_another(world: World, tmp_path: Path) -> None:
    await protect(upgraded(world, tmp_path, "n1", "n2", "n3"))
    await world.accounts.add_user(NewUser(name="ann", password=PASSWORD))
    world.quorum.fate = lambda _, key: Fate(error=Denied() if ".passwords/" in key else None)
    form = {"name": "ann", "password": PASSWORD}
    answer = await (await world.client()).post(f"{V1}/login", json=form)
    assert (answer.status_code, "another server" in answer.text) == (401, True)


async def test_a_hash_counts_only_for_the_account_that_it_was_made_for(
    world: World, tmp_path: Path
) -> None:
    await protect(upgraded(world, tmp_path, "n1", "n2", "n3"))
    await world.accounts.add_user(NewUser(name="ann", password=PASSWORD))
    assert not agents_see_a_hash(world)
    former = world.cluster.records(KEYS.password("ann"))
    await world.accounts.remove("user", "ann")
    await world.accounts.add_user(NewUser(name="ann", password="another password"))
    world.cluster.put(*former.popitem())
    assert await log_in(await world.client(), "ann") == 401


async def test_only_versions_that_nobody_can_read_are_given_up(
    world: World, tmp_path: Path
) -> None:
    cluster, lost, elsewhere = world.cluster, "cd" * 32, "ef" * 32
    connection = upgraded(world, tmp_path, "n1", "n3")
    (own,) = own_files_keys(connection)
    cluster.put(KEYS.protection, Protection(files_key=id_of(lost)))
    for name, key in (("lost", lost), ("own", own), ("elsewhere", elsewhere)):
        cluster.put(KEYS.config_head(name), Cipher(id_of(key), [key]).encrypt(b"{}", ""))
    cluster.put(KEYS.config_head("plain"), b"{}")
    before = cluster.records(KEYS.config)
    with pytest.raises(Failure, match="agent on n2"):
        await reset_files_key(connection, confirmed=True)
    upgraded(world, tmp_path, "n2")
    status = ServerStatus.from_bytes(*cluster.records(KEYS.server_status("n2")).values())
    more = {"files_keys": (id_of(own), id_of(elsewhere))}
    cluster.put(KEYS.server_status("n2"), status.model_copy(update=more))
    with pytest.raises(Failure, match="all stored versions of lost;"):
        await reset_files_key(connection, confirmed=False)
    assert cluster.records(KEYS.config) == before
    assert await reset_files_key(connection, confirmed=True) == ["lost"]
    assert before.keys() - cluster.records(KEYS.config).keys() == {KEYS.config_head("lost")}
    assert id_of(own).encode() in cluster.records(KEYS.protection)[KEYS.protection]
    with pytest.raises(Failure, match="the encryption keys are not lost"):
        await reset_files_key(connection, confirmed=True)


async def test_the_report_of_an_agent_that_was_restarted_since_does_not_count(
    world: World, tmp_path: Path
) -> None:
    connection, key = upgraded(world, tmp_path, "n1", "n2", "n3"), KEYS.session("n2")
    session = Session.from_bytes(*world.cluster.records(key).values())
    world.cluster.put(key, session.model_copy(update={"incarnation": "downgraded"}))
    with pytest.raises(Failure, match="agent on n2"):
        await protect(connection)


async def test_hiding_brings_back_no_password_that_was_changed_meanwhile(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    await world.accounts.add_user(NewUser(name="ann", password=PASSWORD))
    vault = world.site.vault
    change = vault.change

    async def overtaken(*args: Any) -> Any:
        monkeypatch.undo()
        await world.accounts.change_user("ann", UserChange(password="another password"))
        return await change(*args)

    monkeypatch.setattr(vault, "change", overtaken)
    with pytest.raises(Failure, match="was just modified"):
        await hide_passwords(vault)
    assert await log_in(await world.client(), "ann") == 401
