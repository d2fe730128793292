"""A holder's own history of the store survives a fork in which etcd overwrites it."""

from pathlib import Path

import pytest

from clusterctl.bootstrap import backup, pair_remains
from clusterctl.bootstrap.pair_history import FIRST_AFTER_S, REFRESH_S, HolderBackup
from clusterctl.host.layout import Layout
from reconciler.decide.pair.files import Fork, Holder
from reconciler.decide.records.pair import Vote
from reconciler.ports.store import Put, Transaction
from reconciler.spec_revisions import head_value
from tests.clusterctl.bootstrap.pair_setup import Pair
from tests.support.lab.bootstrap_enrolment_setup import KEYS

FILE = f"{KEYS.root}config/example"


class Server:
    async def start(self, root: Path) -> "Server":
        self.store, self.now = (await Pair().install()).store, 0.0
        layout = Layout(root)
        self.files, self.folder = pair_remains.files(layout), layout.state / "pair-backups"
        self.loop = HolderBackup(self.store, KEYS, layout, "n1", lambda: self.now)
        await self.files.save_holder(Holder(id="take", member="3", recorded=True))
        await self.has("take", b"own")
        await self.after(0)
        return self

    async def has(self, take: str, value: bytes) -> None:
        vote = Vote(server="n1", boot_id="boot", member="3", holds=take)
        puts = Put(KEYS.vote("n1"), vote.to_bytes()), Put(FILE, value)
        await self.store.commit(Transaction((), puts))

    async def after(self, seconds: float) -> dict[str, bytes]:
        self.now += seconds
        await self.loop.look()
        return {each.name: backup.read(each).values[FILE] for each in self.folder.glob("*")}


@pytest.fixture
async def server(tmp_path: Path) -> Server:
    return await Server().start(tmp_path)


async def test_a_fork_keeps_the_last_backup_of_the_own_history(server: Server) -> None:
    assert await server.after(FIRST_AFTER_S) == {"holder.backup": b"own"}
    await server.has("", b"the other history")
    assert await server.after(REFRESH_S) == {"holder.backup": b"own"}
    await server.files.save_fork(Fork(member="3", peer="n2", evidence="they differ"))
    kept = await server.after(1)
    assert [(name[:11], value) for name, value in kept.items()] == [("before-fork", b"own")]
    await server.files.save_fork(None)
    await server.files.save_holder(None)
    assert await server.after(1) == kept


async def test_an_apply_is_backed_up_at_once_and_a_retirement_deletes_it(server: Server) -> None:
    assert await server.after(1) == {}
    await server.store.commit(Transaction((), (Put(KEYS.head, head_value(1)),)))
    assert await server.after(1) == {"holder.backup": b"own"}
    await server.files.save_holder(None)
    assert await server.after(1) == {}
