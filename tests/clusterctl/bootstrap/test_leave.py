"""cluster leave: refused while the server is a part of what runs, or the store needs its vote."""

from unittest.mock import AsyncMock

import pytest

from clusterctl.bootstrap import leaving
from clusterctl.bootstrap.leaving import members_left, refuse_last_ca_key, refuse_needed
from clusterctl.client.exit_codes import ExitCode
from clusterctl.client.failure import Failure
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import (
    FenceOutcome,
    FenceRecord,
    Ownership,
    Release,
    Session,
    StoreLife,
)
from reconciler.decide.records.server_keys import ServerKeys
from reconciler.ports.store import MemberHealth
from tests.support.cli.fixtures import KEYS, FakeCluster

WEB = Ownership(group="web", epoch=3, owner="n3", boot_id="b3")
GIVEN_UP = Release(group="web", epoch=3, server="n3", boot_id="b3")
HERE = Session(server="n3", boot_id="b3", incarnation="i3", lease=3)


def refusal(**records: object) -> tuple[int, str, str]:
    with pytest.raises(Failure) as failed:
        refuse_needed("n3", StoredRecords(**records))  # type: ignore[arg-type]
    return failed.value.code, failed.value.message, failed.value.next_command


def test_a_server_that_owns_a_group_is_drained_first() -> None:
    code, text, then = refusal(groups={"web": WEB})
    assert (code, then) == (ExitCode.REFUSED, "clusterctl drain n3")
    assert "owns web" in text
    refuse_needed("n3", StoredRecords(groups={"web": WEB}, releases={"web": GIVEN_UP}))
    off = FenceRecord(
        server="n3", covers=("b3",), outcome=FenceOutcome.CONFIRMED_OFF, executor="n1"
    )
    refuse_needed("n3", StoredRecords(groups={"web": WEB}, fences={"n3": off}))
    older = GIVEN_UP.model_copy(update={"epoch": 2})
    assert "owns web" in refusal(groups={"web": WEB}, releases={"web": older})[1]


def test_a_server_whose_agent_is_there_or_that_is_in_doubt_stays() -> None:
    _, text, then = refusal(sessions={"n3": HERE})
    assert "has a session" in text, "this is still true for a moment when the agent was stopped"
    assert "systemctl disable --now" in then
    life = StoreLife(store_id="x", generation=1, doubted=("n3",))
    assert "fence confirm n3" in refusal(store_life=life)[2]
    refuse_needed("n2", StoredRecords(groups={"web": WEB}, sessions={"n3": HERE}, store_life=life))


def member(name: str, reachable: bool = True) -> MemberHealth:
    return MemberHealth(name, f"https://{name}:2379", reachable, name == "n1", 0.0)


def test_the_others_must_keep_the_stores_quorum() -> None:
    names = {"n1", "n2", "n3"}
    whole = tuple(member(name) for name in sorted(names))
    assert members_left("n3", names, whole) == 2
    assert members_left("n3", names, (*whole[:2], member("n3", False))) == 2
    with pytest.raises(Failure, match="would lose its quorum"):
        members_left("n3", names, (whole[0], member("n2", False), whole[2]))
    with pytest.raises(Failure, match="would lose its quorum"):
        members_left("n1", {"n1"}, (member("n1"),))
    # one without a vote takes none away
    assert members_left("n4", names, (whole[0], member("n2", False), whole[2])) == 3


def holding(*names: str) -> StoredRecords:
    reports = {name: ServerKeys(server=name, trusts=("a",), holds=("a",)) for name in names}
    return StoredRecords(server_keys=reports)


def test_the_only_ca_key_does_not_leave_while_it_can_be_copied() -> None:
    whole = (member("n1"), member("n2"), member("n3"))
    refuse_last_ca_key("n1", holding("n1", "n2"), whole, joined=True)
    refuse_last_ca_key("n3", holding(), whole, joined=True)
    refuse_last_ca_key("n1", holding("n1"), (member("n1", False), *whole[1:]), joined=True)
    for records, health, joined in (
        (holding("n1"), whole, True),
        (holding(), whole, False),  # the first server of an older version
        (holding("n1", "n3"), (*whole[:2], member("n3", False)), True),
    ):
        with pytest.raises(Failure, match="only n1 holds the CA key"):
            refuse_last_ca_key("n1", records, health, joined=joined)


def test_the_name_is_wanted_twice(cluster: FakeCluster) -> None:
    result = cluster.run("cluster", "leave", "n3")
    assert (result.code, "--yes-i-mean n3" in result.err) == (5, True)


def test_doctor_warns_of_the_keys_of_a_server_that_has_left(
    cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        leaving, "open_admin", lambda *_: AsyncMock(members=AsyncMock(return_value=()))
    )
    cluster.online().put(KEYS.token("server-n4"), b"{}")
    assert "departed-keys" not in cluster.run("doctor").out
    told = cluster.run("cluster", "leave", "n4", "--yes-i-mean", "n4").out
    assert "these keys of n4 still work" in told
    (warning,) = (
        line for line in cluster.run("doctor").out.splitlines() if "departed-keys" in line
    )
    assert "n4" in warning
    assert all("cluster rotate-ca --yes-i-mean demo" in text for text in (told, warning))


def test_only_a_live_server_must_stop_its_instance_first() -> None:
    groups = {"db@n3": WEB.model_copy(update={"group": "db@n3"})}
    _, text, then = refusal(groups=groups, sessions={"n3": HERE})
    assert (text, then) == ("refused: n3 owns the instance of group db", "clusterctl drain n3")
    refuse_needed("n3", StoredRecords(groups=groups))
