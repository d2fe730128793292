"""`cluster pair`, `cluster leave`, backups, restores and repairs on a pair."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from clusterctl.bootstrap import (
    backup,
    first_server,
    leaving,
    pair_remains,
    pair_repair,
    pair_requests,
    recovery,
)
from clusterctl.client.connection import Connection
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.client.settings import Settings
from clusterctl.host.layout import BootstrapError, Layout, write_file
from clusterctl.views.cluster_state import read_run
from reconciler.adapters.clock import MonotonicClock
from reconciler.decide.pair.files import Condition, Fork, Holder, Memory, Report
from reconciler.decide.records.pair import Spare
from reconciler.plugin import installed
from reconciler.repository import SpecRepository
from tests.clusterctl.bootstrap.pair_setup import SERVER, Pair
from tests.support.cli.fixtures import FakeCluster
from tests.support.lab.bootstrap_enrolment_setup import FACTS, KEYS


@pytest.fixture
async def pair() -> Pair:
    return await (await Pair().install()).settle()


@pytest.fixture
def layout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Layout:
    made = Layout(tmp_path)
    monkeypatch.setattr("clusterctl.bootstrap.etcd_member.require_free", lambda *_: None)
    monkeypatch.setattr("clusterctl.bootstrap.units.are_installed", lambda: False)
    first_server.write_first_server(made, FACTS, "n1", ["127.0.0.11"])
    (made.etcd_data / "member").mkdir()
    return made


def connection(pair: Pair) -> Connection:
    return Connection(pair.store, KEYS, Settings("demo", ("m://",), None, 5.0), MonotonicClock())


def test_three_servers_are_no_pair(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leaving, "open_admin", lambda *_: AsyncMock())
    result = cluster.online().run("cluster", "pair")
    assert (result.code, "exactly two servers" in result.err) == (5, True)
    assert cluster.run("cluster", "pair", "--off").code == 0
    assert not cluster.records(KEYS.spare)


async def test_a_request_is_kept_and_names_the_missing_step() -> None:
    pair = await Pair().install(wanted=False)
    pair.stop_agent("n2")
    with pytest.raises(Failure, match="n2 is not online") as failed:
        await pair_requests.turn_on(connection(pair), pair.change, installed(), 60.0, print)
    assert failed.value.code is ExitCode.FAILED
    pair.start_agent("n2")
    assert (await pair.settle()).is_paired


async def test_turning_off_is_refused_at_once_for_a_lone_holder(pair: Pair) -> None:
    pair.lose("n2", holder="n1")
    with pytest.raises(Failure, match="needs it until n2 is back") as failed:
        await pair_requests.turn_off(pair.change, 60.0, print)
    assert (failed.value.code, pair.record.wanted) == (ExitCode.REFUSED, True)


async def test_no_server_leaves_a_forked_pair(pair: Pair) -> None:
    pair.vote("n1", fork="both took the vote")
    pair.stop_agent("n2")
    revision = pair.state.revision
    with pytest.raises(Failure, match="has forked"):
        await leaving.leave(connection(pair), pair.admin, installed(), "n2", print)  # type: ignore[arg-type]
    assert pair.state.revision == revision


async def test_the_pair_returns_when_a_stuck_joiner_leaves(pair: Pair) -> None:
    await pair.repeat(await pair.joiner(3))
    pair.start_learner("n3")
    pair.admin.remove_user = AsyncMock()  # type: ignore[attr-defined]
    await leaving.leave(connection(pair), pair.admin, installed(), "n3", print)  # type: ignore[arg-type]
    assert (await pair.settle()).is_paired


async def test_a_server_and_a_witness_do_not_become_a_pair() -> None:
    pair = await Pair().install()
    repository = SpecRepository(pair.store, KEYS)
    text = SERVER.replace("N", "2") + "  witness: true\n"
    head = await repository.head()
    await repository.apply(
        {"Server/n2": text}, source="", author="", message="", expected_head=head
    )
    assert (await pair.settle()).admin.spare_member is None


async def test_a_backup_keeps_only_the_wish(pair: Pair, tmp_path: Path) -> None:
    saved = await backup.save(
        pair.store, KEYS, Layout(tmp_path), tmp_path / "b", {}, passwords=False
    )
    assert Spare.from_bytes(saved.values[KEYS.spare]) == Spare(wanted=True)
    assert not any(key.startswith(KEYS.vote("")) for key in saved.values)


async def test_the_files_of_a_former_pair_are_set_aside(layout: Layout) -> None:
    files, paths = pair_remains.files(layout), pair_remains.spare_paths(layout)
    await pair_remains.set_aside(layout)
    assert not list(layout.state.glob("pair*"))
    await files.save_holder(Holder(id="h", member="a1"))
    await files.save_fork(Fork(member="a1", peer="n2", evidence="e"))
    files.save_memory(Memory(boot_id="b", member="a1", peer="n2", armed=True))
    paths.data("a1").mkdir(parents=True)
    write_file(paths.own("plan.json"), "{}")
    await pair_remains.set_aside(layout)
    assert (files.holder(), files.fork(), files.memory()) == (None, None, None)
    assert not list(paths.own("").iterdir())
    kept = {path.name for path in layout.state.glob("pair.before-*/*")}
    assert kept == {"holder.json", "fork.json", "data-a1"}


async def test_only_the_loser_of_a_fork_gives_up_its_mirrors(layout: Layout) -> None:
    pair_remains.give_up_mirrors(layout)
    assert not list(layout.state.glob("mirrors/*"))
    await pair_remains.files(layout).save_fork(Fork(member="a1", peer="n2", evidence="e"))
    pair_remains.give_up_mirrors(layout)
    assert [path.name for path in layout.state.glob("mirrors/*")] == ["checkpoint-prefix"]


@pytest.mark.parametrize(
    ("servers", "wanted", "is_given_up"), [(2, True, True), (3, True, False), (2, False, False)]
)
def test_only_a_pair_gives_up_the_mirrors_of_a_lost_server(
    layout: Layout, servers: int, wanted: bool, is_given_up: bool
) -> None:
    values = {KEYS.token(f"server-n{n + 1}"): b"" for n in range(servers)}
    values[KEYS.spare] = Spare(wanted=wanted).to_bytes()
    pair_remains.note_given_up(layout, KEYS, values, ["n2"])
    assert list(pair_remains.given_up(layout)) == ["n2"] * is_given_up


async def test_the_mark_of_a_fork_outlasts_later_restores(layout: Layout) -> None:
    await pair_remains.files(layout).save_fork(Fork(member="a1", peer="n2", evidence="e"))
    pair_remains.note_given_up(layout, KEYS, {}, ())
    marks = pair_remains.given_up(layout)
    await pair_remains.set_aside(layout)
    pair_remains.note_given_up(layout, KEYS, {}, ())
    assert (list(marks), pair_remains.given_up(layout)) == (["n2"], marks)


async def test_a_forked_server_joins_only_by_discarding_its_store(layout: Layout) -> None:
    pair_remains.refuse_if_forked(layout)
    await pair_remains.files(layout).save_fork(Fork(member="a1", peer="n2", evidence="e"))
    with pytest.raises(BootstrapError, match="--discard-store"):
        pair_remains.refuse_if_forked(layout)


async def test_only_a_fork_allows_a_recovery_despite_a_quorum(
    layout: Layout, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recovery, "open_store", lambda *_, **__: AsyncMock())
    monkeypatch.setattr(recovery, "heard_by_pulse", lambda _: {"n2"})
    with pytest.raises(Failure, match="has a quorum"):
        await recovery.export_stopped(layout, ["n2"], 1.0)
    await pair_remains.files(layout).save_fork(Fork(member="a1", peer="n2", evidence="e"))
    with pytest.raises(Failure, match="n2 still answers"):
        await recovery.export_stopped(layout, ["n2"], 1.0)


async def test_an_armed_survivor_is_sent_the_way_without_loss(layout: Layout) -> None:
    blocked = Condition.FENCE_FAILED
    report = Report(server="n1", peer="n2", peer_boot="b", condition=blocked, text="")
    pair_remains.files(layout).publish(report)
    with pytest.raises(Failure, match="without any loss") as failed:
        await recovery.export_stopped(layout, ["n2"], 1.0)
    assert failed.value.next_command == "clusterctl fence confirm n2"


@contextmanager
def spare_running(layout: Layout) -> Iterator[None]:
    lock = pair_remains.spare_paths(layout).own("lock")
    lock.parent.mkdir()
    with lock.open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


async def test_a_running_spare_is_repaired_on_its_holder(pair: Pair, layout: Layout) -> None:
    assert pair_repair.running_spare(layout, await read_run(connection(pair))) == ""
    pair.vote("n2", holds="h", awake=True)
    records = await read_run(connection(pair))
    with pytest.raises(Failure, match="runs on n2"):
        pair_repair.running_spare(layout, records)
    with spare_running(layout):
        assert pair_repair.running_spare(layout, records) == "https://127.0.0.1:2381"


async def test_a_repair_gives_the_pair_a_new_spare(pair: Pair) -> None:
    before = pair.record.member
    assert await pair.change.renew() is None
    assert (await pair.settle()).is_paired
    assert pair.record.member != before
