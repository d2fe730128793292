"""`store protect`, and logins before and after it."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from clusterctl.access.accounts import NewUser, UserChange
from clusterctl.bootstrap.backup import collect
from clusterctl.connection import Connection
from clusterctl.failure import Failure
from clusterctl.protection import is_exposed, own_files_keys, protect
from clusterctl.settings import Tls
from reconciler.adapters.memory.faults import Fate
from reconciler.config_sync.encryption import id_of
from reconciler.decide.records import ServerStatus, Session
from reconciler.ports.store import Denied
from specs.spec_set import SpecSet
from tests.api.conftest import V1, World
from tests.api.given import PASSWORD, log_in
from tests.clusterctl.conftest import KEYS


def upgraded(world: World, directory: Path, *servers: str) -> Connection:
    """Return the connection of an administrator on a server, after these were upgraded."""
    (directory / "cluster.key").write_text(json.dumps({"keys": ["ab" * 32]}))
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


async def test_a_server_without_the_admin_key_names_another(world: World, tmp_path: Path) -> None:
    await protect(upgraded(world, tmp_path, "n1", "n2", "n3"))
    await world.accounts.add_user(NewUser(name="ann", password=PASSWORD))
    world.quorum.fate = lambda _, key: Fate(error=Denied() if ".passwords/" in key else None)
    form = {"name": "ann", "password": PASSWORD}
    answer = await (await world.client()).post(f"{V1}/login", json=form)
    assert (answer.status_code, "another one" in answer.text) == (401, True)
