"""Who gets the CA key, and the stages of a rotation: real files, a store in memory, no sockets."""

import json
import ssl
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest
from cryptography import x509

from clusterctl.bootstrap import (
    certificates,
    cluster_key,
    departed,
    first_server,
    joining,
    key_plan,
    member_restart,
    renewal,
    restoring,
    rotation,
    tokens,
    upkeep,
)
from clusterctl.bootstrap.admission import Enrolment
from clusterctl.bootstrap.key_plan import KeyPlan, Stage
from clusterctl.bootstrap.protection import protect_new_cluster
from clusterctl.client.failure import Failure
from clusterctl.host.layout import BootstrapError, Layout, read_file, write_file
from reconciler.adapters.clock import MonotonicClock
from reconciler.adapters.etcd.admin import EtcdMember
from reconciler.cluster_identity import cluster_identity
from reconciler.config import load_config
from reconciler.config_sync.archive import ConfigArchive, Head
from reconciler.config_sync.encryption import Cipher, Protection, id_of, key_id_in, read_files_keys
from reconciler.decide.records import Record, Session
from reconciler.decide.records.maintenance import CLUSTER, Pause, pause_name
from reconciler.ports.store import Delete, Put, Transaction
from tests.support.lab.bootstrap_enrolment_setup import FACTS, KEYS, FakeAdmin
from tests.support.memory_store import MemoryState, MemoryStore

NAMES = ("n1", "n2", "n3")
FIRST = "https://127.0.0.11"


class Site:
    """Three servers. `loaded` is what each etcd read from ca.crt at its last start."""

    def __init__(self, root: Path) -> None:
        self.layouts = {name: Layout(root / name) for name in NAMES}
        self.state = MemoryState(MonotonicClock())
        self.store = MemoryStore(self.state)
        self.admin = FakeAdmin([EtcdMember(1, "n1", (f"{FIRST}:2380",), (f"{FIRST}:2379",), False)])
        self.loaded: dict[str, list[x509.Certificate]] = {}
        self.user = "root"

    async def ask(
        self, host: str, _port: int, _context: ssl.SSLContext, request: Mapping[str, Any]
    ) -> dict[str, Any]:
        layout = self.layouts[f"n{host[-1]}"]
        held = certificates.held_authorities(layout)
        if not held:
            raise ConnectionRefusedError("nobody listens")
        trusted, key = layout.certificate("ca").read_bytes(), layout.cluster_key.read_bytes
        service = Enrolment(held[0], FACTS, key, self.store, self.admin, trusted=trusted, held=held)
        return await service.answer(request, self.user)

    async def accepts(self, _layout: Layout, url: str, certificate: Path) -> bool:
        issuer = x509.load_pem_x509_certificate(read_file(certificate, "")).issuer
        name = f"n{url.rsplit(':', 1)[0][-1]}"
        return any(issuer == each.subject for each in self.loaded[name])

    async def token(self, **wishes: Any) -> tokens.JoinToken:
        return await tokens.create(
            self.store,
            KEYS,
            endpoints=(f"{FIRST}:7401",),
            ca_sha256=certificates.stored_authority(self.layouts["n1"]).fingerprint,
            lifetime_s=600.0,
            **wishes,
        )

    async def put(self, key: str, record: Record) -> None:
        await self.store.commit(Transaction((), (Put(key, record.to_bytes()),)))

    async def run_agent(self, name: str, vocabulary: str = "v") -> None:
        session = Session(server=name, boot_id="b", incarnation="i", lease=1, vocabulary=vocabulary)
        await self.put(KEYS.session(name), session)

    async def follow(self, *names: str) -> list[str]:
        problems = []
        for name in names:
            layout = self.layouts[name]
            config = load_config(layout.agent_config)
            problems += (await upkeep.follow(layout, config, self.store, asked=False)).problems
        return problems

    def restart(self, *names: str) -> None:
        for name in names:
            self.layouts[name].etcd_before_restart.unlink(missing_ok=True)
            self.loaded[name] = list(certificates.trusted(self.layouts[name]).values())

    def on(self, name: str) -> rotation.Rotation:
        return rotation.Rotation(self.layouts[name], self.store, self.admin.members)

    async def begin(self, name: str = "n1") -> str:
        return str(await self.on(name).begin(await self.on(name).view()) or "")

    async def advance(self, name: str = "n1") -> str:
        """Return what the rotation waits for, or else its new stage."""
        await self.follow(name)
        waiting = await self.on(name).advance(await self.on(name).view())
        return str(waiting or (await key_plan.read(self.store, KEYS))[0].stage)


@pytest.fixture
async def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    """n1 and n2 hold the CA key; n3 has joined with --no-admin."""
    made = Site(tmp_path)
    monkeypatch.setattr(joining, "_ask", made.ask)
    monkeypatch.setattr(rotation, "accepts", made.accepts)
    monkeypatch.setattr("clusterctl.bootstrap.etcd_member.require_free", lambda *_: None)
    monkeypatch.setattr(upkeep, "open_store", lambda *_, **__: MemoryStore(made.state))
    first_server.write_first_server(made.layouts["n1"], FACTS, "n1", ["127.0.0.11"])
    for number in (2, 3):
        token = await made.token(admin=number == 2)
        await joining.join(made.layouts[f"n{number}"], token, f"n{number}", [f"127.0.0.{number}"])
        made.admin.started(number)
    for name, layout in made.layouts.items():
        joining.write_endpoints(layout, made.admin.known)
        await upkeep.register(layout, load_config(layout.agent_config))
        await made.run_agent(name)
    assert await made.follow(*NAMES) == []
    made.restart(*NAMES)
    return made


async def test_only_a_member_that_may_administer_gets_the_ca_key(site: Site) -> None:
    assert [certificates.can_sign(site.layouts[name]) for name in NAMES] == [True, True, False]
    second = site.layouts["n2"]
    second.key("ca").unlink()
    site.user = "agent-n2"
    assert "only a store member with" in (await site.follow("n2"))[0]
    site.user = "root"
    member = site.admin.known.pop(1)
    assert "only a store member with" in (await site.follow("n2"))[0]
    site.admin.known.append(member)
    assert await site.follow("n2") == []
    assert certificates.can_sign(second)


async def test_the_first_server_fetches_keys_like_any_other(site: Site) -> None:
    first = site.layouts["n1"]
    first.key("ca").write_text("damaged")
    first.cluster_key.unlink()
    assert await site.follow("n1") == []
    assert certificates.can_sign(first)
    assert cluster_key.read_keys(first) == cluster_key.read_keys(site.layouts["n2"])


async def test_a_server_that_has_left_gets_no_key(site: Site) -> None:
    await site.store.commit(Transaction((), (Delete(KEYS.token("server-n2")),)))
    site.layouts["n2"].key("ca").unlink()
    assert "no server n2 has joined" in (await site.follow("n2"))[0]


async def test_a_lost_key_is_taken_from_a_backup_of_this_cluster_only(site: Site) -> None:
    saved, third = site.layouts["n1"].key("ca").read_bytes(), site.layouts["n3"]
    for name in ("n1", "n2"):
        site.layouts[name].key("ca").unlink()
    assert "cert restore-ca" in (await site.follow("n2"))[0]
    with pytest.raises(BootstrapError, match="cert restore-ca"):
        certificates.stored_authority(third)
    with pytest.raises(BootstrapError, match="not this cluster's"):
        renewal.restore_ca_key(third, certificates.key_to_pem(certificates.new_key()))
    assert not third.key("ca").exists()
    renewal.restore_ca_key(third, saved)
    assert upkeep.wants_ca_key(third)
    assert await site.follow("n2") == []


async def test_a_server_of_another_cluster_cannot_join(site: Site, tmp_path: Path) -> None:
    other = Layout(tmp_path / "other")
    first_server.write_first_server(other, FACTS, "n4", ["127.0.0.4"])
    with pytest.raises(BootstrapError, match="CA key of another cluster"):
        await joining.join(other, await site.token(), "n4", ["127.0.0.4"])


async def test_init_starts_no_rival_store_on_a_server_that_lost_its_data(site: Site) -> None:
    with pytest.raises(BootstrapError, match="--replace"):
        first_server.write_first_server(site.layouts["n2"], FACTS, "n2", ["127.0.0.2"])


@pytest.mark.parametrize("full", ["agent.yaml", "context.yaml"])
async def test_endpoints_are_written_again_after_a_full_disk(
    site: Site, monkeypatch: pytest.MonkeyPatch, full: str
) -> None:
    first, members = site.layouts["n1"], site.admin.known[:2]

    def write(path: Path, data: str) -> None:
        if path.name == full:
            raise OSError("No space left on device")
        write_file(path, data)

    with monkeypatch.context() as patch:
        patch.setattr(joining, "write_file", write)
        with pytest.raises(OSError, match="No space"):
            joining.write_endpoints(first, members)
    assert "127.0.0.3" in first.agent_config.read_text() + first.context.read_text()
    joining.write_endpoints(first, members)
    assert "127.0.0.3" not in first.agent_config.read_text() + first.context.read_text()


async def test_a_join_ends_an_interrupted_restore(site: Site, tmp_path: Path) -> None:
    layout, backup = Layout(tmp_path / "n4"), cast("Any", SimpleNamespace(manifest=FACTS))
    layout.prepare()
    write_file(layout.state / restoring.MARKER, json.dumps({"backup": restoring._digest(backup)}))
    assert restoring.is_under_way(layout, backup)
    await joining.join(layout, await site.token(), "n4", ["127.0.0.4"], discard_store=True)
    assert not restoring.is_under_way(layout, backup)


async def test_a_second_init_changes_no_file(site: Site) -> None:
    first = site.layouts["n1"]
    (first.etcd_data / "member").mkdir()
    before = {path: path.read_bytes() for path in first.configuration.rglob("*.*")}
    first_server.write_first_server(first, FACTS, "n1", ["127.0.0.11"])
    assert {path: path.read_bytes() for path in first.configuration.rglob("*.*")} == before


async def test_the_heartbeat_key_is_rotated_from_any_holder(site: Site) -> None:
    (old,) = cluster_key.read_keys(site.layouts["n1"])
    stale = await site.on("n1").view()
    new, _ = await site.on("n2").exchange_heartbeat_key(await site.on("n2").view())
    with pytest.raises(BootstrapError, match="at the same time"):
        await site.on("n1").exchange_heartbeat_key(stale)
    assert await site.follow("n3", "n1") == []  # n3 asks n1 first, which does not have it yet
    assert {tuple(cluster_key.read_keys(each)) for each in site.layouts.values()} == {(new, old)}
    with pytest.raises(BootstrapError, match="no CA key"):
        await site.on("n3").exchange_heartbeat_key(await site.on("n3").view())


async def test_each_stage_waits_for_every_server_and_member(site: Site) -> None:
    first = site.layouts["n1"]
    old = certificates.stored_authority(first)
    old_heartbeats = cluster_key.read_keys(first)
    assert await site.begin() == ""
    assert await site.advance() == "these servers do not have the new list of CAs yet: n2, n3"
    site.user = ""
    await site.follow("n2", "n3")
    assert await site.advance() == "these servers do not have the new CA key yet: n2"
    site.user = "root"
    await site.follow("n2")
    site.restart("n1", "n2")
    assert await site.advance() == "etcd must be restarted on these servers: n3"
    assert member_restart.is_requested(site.layouts["n3"])
    assert renewal.issuers(first) == {old.fingerprint}
    site.restart("n3")
    assert await site.advance("n2") == Stage.SIGN
    assert await site.follow("n3") != []  # no service signs with the new CA yet
    await site.follow("n2")
    assert await site.advance() == "these servers still use certificates of the old CA: n3"
    assert await site.follow("n3") == []
    assert not member_restart.is_requested(first)
    assert await site.advance() == Stage.DROP
    await site.follow(*NAMES)
    site.restart("n1", "n3")
    assert await site.advance() == "etcd must be restarted on these servers: n2"
    site.restart("n2")
    for stage in (Stage.HEARTBEATS, Stage.HEARTBEATS, Stage.HEARTBEATS, Stage.DONE):
        assert await site.advance() == stage
        assert await site.follow(*NAMES) == []
        reports = (await site.on("n1").view()).records.server_keys.values()
        assert {report.rotating for report in reports} == {stage is not Stage.DONE}
    new = certificates.stored_authority(first)
    assert new.fingerprint != old.fingerprint
    for layout in site.layouts.values():
        assert list(certificates.trusted(layout)) == [new.fingerprint]
        assert renewal.issuers(layout) == {new.fingerprint}
        assert not layout.key("ca-next").exists()
        assert not set(cluster_key.read_keys(layout)) & set(old_heartbeats)
    stored = b"".join(item.value for item in (await site.store.list(KEYS.root)).items)
    assert b"PRIVATE KEY" not in stored
    assert cluster_key.read_keys(first)[0].encode() not in stored


async def test_a_rotation_replaces_all_keys_of_those_who_left_before_it(site: Site) -> None:
    store, first, head = site.store, site.layouts["n1"], KEYS.config_head("files")
    await protect_new_cluster(store, KEYS, first.cluster_key)
    (old,) = read_files_keys(first.cluster_key)
    saved = Cipher(id_of(old), [old]).encrypt(Head(pending=True).to_bytes(), head)
    await store.commit(Transaction((), (Put(head, saved),)))
    await departed.note(store, KEYS, ["before", "twice"])
    await site.begin()
    await departed.note(store, KEYS, ["meanwhile", "twice"])
    for _ in range(20):
        assert "before" in await departed.read(store, KEYS)
        await site.follow(*NAMES)
        site.restart(*NAMES)
        if await site.advance() == Stage.DONE:
            break
    assert list(await departed.read(store, KEYS)) == ["meanwhile", "twice"]
    (stored,), (protection,) = [(await store.list(key)).items for key in (head, KEYS.protection)]
    assert (
        id_of(old) != key_id_in(stored.value) == Protection.from_bytes(protection.value).files_key
    )
    for layout in site.layouts.values():
        keys = read_files_keys(layout.cluster_key)
        archive = ConfigArchive(store, KEYS, "files", keys.copy)
        await archive.refresh()
        assert archive.head.pending
        assert Cipher(id_of(old), keys).decrypt(saved, head), "older backups stay readable"


async def test_a_new_key_is_made_only_if_all_are_lost_and_nobody_is_fenced(site: Site) -> None:
    first, second = site.on("n1"), site.layouts["n2"]
    old = cluster_key.read_keys(second)
    site.layouts["n1"].cluster_key.unlink()
    with pytest.raises(Failure, match="fetched just now"):
        await first.replace_lost_key(await first.view())
    for layout in site.layouts.values():
        layout.cluster_key.write_text("damaged")
    with pytest.raises(Failure, match="heartbeats would be interrupted"):
        await first.replace_lost_key(await first.view())
    await site.put(KEYS.pause(pause_name(CLUSTER)), Pause(target=CLUSTER))
    await first.replace_lost_key(await first.view())
    assert await site.follow(*NAMES) == []
    (new,) = {tuple(cluster_key.read_keys(each)) for each in site.layouts.values()}
    assert list(new) != old
    assert [path.read_text() for path in second.configuration.glob("*.damaged-*")] == ["damaged"]


async def test_no_rotation_begins_beside_an_older_agent(site: Site) -> None:
    await site.run_agent("n3", vocabulary="")
    assert await site.begin() == "these servers run no agent of this version: n3"
    assert not site.layouts["n1"].key("ca-next").exists()


async def test_a_rotation_needs_no_old_key_and_outlives_the_loss_of_the_new(site: Site) -> None:
    for name in ("n1", "n2"):
        site.layouts[name].key("ca").unlink()
    await site.begin()
    site.layouts["n1"].key("ca-next").unlink()
    await site.follow(*NAMES)
    assert await site.advance("n2") == Stage.TRUST  # with another new CA
    await site.follow("n2", "n1", "n3")
    site.restart(*NAMES)
    assert await site.advance("n2") == Stage.SIGN
    assert await site.follow(*NAMES) == []
    assert certificates.can_sign(site.layouts["n1"])


async def test_a_plan_from_a_backup_or_without_the_own_ca_is_not_followed(site: Site) -> None:
    path = site.layouts["n2"].certificate("ca")
    before, other = path.read_bytes(), certificates.make_authority("demo").pem.decode()
    await site.put(KEYS.key_plan, KeyPlan(store_id="former", authorities=other))
    assert await site.follow("n2") == []
    await site.put(KEYS.key_plan, KeyPlan(store_id=site.store.store_id, authorities=other))
    with pytest.raises(BootstrapError, match="no longer trusts"):
        await site.follow("n2")
    assert path.read_bytes() == before


def test_the_identity_behind_disk_reservations_outlives_every_rotation() -> None:
    first = certificates.make_authority("demo")
    second = certificates.make_authority("demo", cluster_identity(first.pem))
    third = certificates.make_authority("demo", cluster_identity(second.pem))
    for content in (first.pem, first.pem + second.pem, second.pem + first.pem, third.pem):
        assert cluster_identity(content) == first.fingerprint
    assert second.certificate.subject != third.certificate.subject


async def test_the_service_checks_the_keys_only_after_a_change_or_a_problem(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    layout, outcome, calls = site.layouts["n1"], upkeep.Outcome(), []
    service, config = upkeep.Upkeep(layout), load_config(layout.agent_config)

    async def follow(*_arguments: object, asked: bool) -> upkeep.Outcome:
        calls.append(asked)
        return outcome

    async def checks_in_two_rounds() -> int:
        calls.clear()
        for _ in range(2):
            await service.check_keys(config, site.store)
        return len(calls)

    monkeypatch.setattr(upkeep, "follow", follow)
    monkeypatch.setattr(upkeep, "CHECK_ANYWAY_S", float("inf"))
    assert (await checks_in_two_rounds(), await checks_in_two_rounds()) == (1, 0)
    for key in (KEYS.key_plan, KEYS.server_keys("n1")):
        await site.put(key, KeyPlan(heartbeats=("new",)))
        assert await checks_in_two_rounds() == 1
    for path in (layout.cluster_key, layout.key("ca")):
        path.unlink()
        assert await checks_in_two_rounds() == 1
    outcome.problems.append("no answer")
    write_file(layout.cluster_key, "")
    assert await checks_in_two_rounds() == 2
