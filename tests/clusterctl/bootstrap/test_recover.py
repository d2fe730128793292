"""`store recover`: when it is refused, and what an interruption leaves behind."""

import asyncio
import json
import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest

from clusterctl.bootstrap import certificates, first_server, recovery, restoring
from clusterctl.bootstrap.recovery import Peer, judge
from clusterctl.cli.store_recover import rebuild
from clusterctl.client.failure import Failure
from clusterctl.host.facts import Facts
from clusterctl.host.layout import BootstrapError, Layout
from reconciler.ports.store import Denied, Unavailable
from tests.support.lab.bootstrap_enrolment_setup import FACTS
from tests.support.lab.lab_under_test import in_process

OFF, UP = Peer(answers=False), Peer(answers=True)
FIVE = {"n3": OFF, "n4": OFF, "n5": OFF}

REFUSED = {
    "n3 still answers": ({"n2": OFF, "n3": UP}, ["n2", "n3"]),
    "no answer from n3": ({"n2": OFF, "n3": OFF}, ["n2"]),
    "a majority of the servers survives": ({"n2": OFF, "n3": UP}, ["n2"]),
    "expected some of n2, n3, not n9": ({"n2": OFF, "n3": OFF}, ["n2", "n9"]),
    "n2 has newer data": ({"n2": Peer(True, 101), **FIVE}, list(FIVE)),
}


@pytest.mark.parametrize("text", REFUSED)
def test_it_is_refused(text: str) -> None:
    with pytest.raises(Failure, match=text):
        judge(100, *REFUSED[text])


def test_it_goes_on_without_a_majority_and_names_who_could_not_be_compared() -> None:
    assert judge(100, {"n2": OFF}, ["n2"]).survivors == ()
    equal = judge(100, {"n2": Peer(True, 100), **FIVE}, list(FIVE))
    assert (equal.survivors, equal.uncompared) == (("n2",), ())
    assert judge(100, {"n2": UP, **FIVE}, list(FIVE)).uncompared == ("n2",)


def test_the_loss_must_be_accepted() -> None:
    status, _, error = in_process("store", "recover", "--lost", "n3, n2")
    assert (status, "--lost n2,n3 --accept-data-loss" in error) == (5, True)


@pytest.mark.parametrize("said", [(), ("--yes-i-mean", "n2"), ("--yes-i-mean", "n2,n3,n4")])
def test_a_person_must_vouch_for_each_lost_server(said: tuple[str, ...]) -> None:
    status, _, error = in_process("store", "recover", "--lost=n3,n2", "--accept-data-loss", *said)
    assert (status, "--yes-i-mean n2,n3" in error, "a second time" in error) == (5, True, True)


async def test_a_machine_without_etcd_answers_too(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        endpoint = f"https://127.0.0.1:{unused.getsockname()[1]}"
        assert await recovery.machine_answers(endpoint)
        monkeypatch.setattr(recovery, "ANSWER_S", 0.01)
        monkeypatch.setattr(asyncio, "open_connection", lambda *_: asyncio.Event().wait())
        assert not await recovery.machine_answers(endpoint)


@pytest.fixture
def survivor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Layout:
    layout = Layout(tmp_path)
    for module in ("etcd_member", "restoring"):
        monkeypatch.setattr(f"clusterctl.bootstrap.{module}.require_free", lambda *_: None)
    monkeypatch.setattr("clusterctl.bootstrap.units.are_installed", lambda: False)
    first_server.write_first_server(layout, FACTS, "n1", ["127.0.0.11"])
    (layout.etcd_data / "member").mkdir()
    return layout


async def test_a_ca_key_that_cannot_sign_is_refused_before_anything_moves(survivor: Layout) -> None:
    survivor.key("ca").write_bytes(certificates.key_to_pem(certificates.new_key()))
    with pytest.raises(Failure, match="lacks the key of the CA"):
        await recovery.export_stopped(survivor, ["n2"], 1.0)
    identity, backup = restoring.Identity("n1", ("127.0.0.11",)), cast("Any", None)
    todo = restoring.Plan(survivor, backup, "digest", FACTS, identity, restoring.Revival())
    with pytest.raises(BootstrapError, match="no CA key"):
        restoring.make_room(todo)
    assert survivor.etcd_config.exists()
    assert (survivor.etcd_data / "member").exists()


async def test_a_store_that_refuses_the_certificate_is_not_restored(
    survivor: Layout, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = AsyncMock()
    store.get.side_effect = [Denied("certificate"), Unavailable("no answer")]
    monkeypatch.setattr(restoring, "open_store", lambda *_, **__: store)
    first_server.write_access(survivor, FACTS.cluster, "n1", ("https://127.0.0.11:2379",))
    identity, backup = restoring.Identity("n1", ("127.0.0.11",)), cast("Any", None)
    todo = restoring.Plan(survivor, backup, "digest", FACTS, identity, restoring.Revival())
    with pytest.raises(BootstrapError, match="first stop etcd on every server"):
        await restoring.refuse_living_store(todo)
    await restoring.refuse_living_store(todo)


@pytest.mark.parametrize(
    ("lost", "peer", "heard", "text"),
    [
        (["n2"], UP, set(), "n2 still answers"),
        (["n2"], OFF, {"n2"}, "n2 still answers"),
        (["n2", "n3"], OFF, set(), "expected n2, as in"),
    ],
)
async def test_an_interrupted_attempt_is_checked_again(
    survivor: Layout,
    monkeypatch: pytest.MonkeyPatch,
    lost: list[str],
    peer: Peer,
    heard: set[str],
    text: str,
) -> None:
    found = recovery.Export(survivors=(), uncompared=(), lost={"n2": ("127.0.0.2",)})
    monkeypatch.setattr(recovery, "interrupted", lambda _: found)
    monkeypatch.setattr(recovery, "heard_by_pulse", lambda _: heard)
    monkeypatch.setattr(recovery, "_ask", lambda *_: asyncio.sleep(0, peer))
    with pytest.raises(Failure, match=text):
        await rebuild(survivor, lost, 1.0)


class Killed(BaseException):
    pass


@pytest.mark.parametrize("writes", [0, 1])
def test_an_interruption_never_leaves_the_old_identity_on_an_empty_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, writes: int
) -> None:
    layout = Layout(tmp_path)
    layout.prepare()
    (layout.etcd_data / "member").mkdir()
    (layout.etcd_data / "member/db").write_text("precious")
    urls = {"listen-peer-urls": "https://10.0.0.1:2380", "listen-client-urls": ""}
    layout.etcd_config.write_text(json.dumps(urls))
    facts = Facts(cluster="demo", networks={}, etcd_heartbeat_ms=100, etcd_election_ms=1000)
    backup: Any = SimpleNamespace(values={}, manifest=facts)
    identity = restoring.Identity("n1", ("10.0.0.1",))
    todo = restoring.Plan(
        layout, backup, restoring._digest(backup), facts, identity, restoring.Revival()
    )
    for name in (
        "require_free",
        "certificates.stored_authority",
        "first_server.write_certificates",
    ):
        monkeypatch.setattr(f"clusterctl.bootstrap.restoring.{name}", lambda *_: None)
    real, left = restoring.write_file, iter(range(writes))

    def write_file(path: Path, data: str) -> None:
        if next(left, None) is None:
            raise Killed
        real(path, data)

    monkeypatch.setattr(restoring, "write_file", write_file)
    with pytest.raises(Killed):
        restoring.make_room(todo)
    monkeypatch.setattr(restoring, "write_file", real)
    assert not layout.etcd_config.exists()
    assert restoring._addresses(layout) == ("10.0.0.1",)

    restoring.make_room(todo)
    assert json.loads(layout.etcd_config.read_text())["initial-cluster-token"] != "demo"
    (kept,) = layout.state.glob("etcd.before-restore-*/member/db")
    assert kept.read_text() == "precious"
    (layout.etcd_data / "member").mkdir()  # the new store, which a third attempt keeps
    restoring.make_room(todo)
    assert (layout.etcd_data / "member").exists()
