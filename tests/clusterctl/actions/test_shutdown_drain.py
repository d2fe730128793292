"""A shutdown waits for as long as groups are stopping, and no longer."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.actions.maintenance import shutdown_drain
from clusterctl.views.stored import StoredRecords
from reconciler.decide.records import Cordon, GroupStatus, Ownership, Phase, Session
from reconciler.decide.records.pair import Spare, Vote
from reconciler.ports.store import Unavailable

STOPPING = GroupStatus(group="db", server="n1", epoch=1, phase=Phase.STOPPING)
RECORDS = StoredRecords(
    groups={"db": Ownership(group="db", epoch=1, owner="n1", releasing=True)},
    sessions={"n1": Session(server="n1", boot_id="b", incarnation="i", lease=1)},
    cordons={"n1": Cordon(server="n1", boot_id="b")},
    group_status={("n1", "db"): STOPPING},
)
IDLE_PAIR = {
    "groups": {},
    "spare": Spare(member="5a", servers=("n1", "n2")),
    "sessions": {n: Session(server=n, boot_id="b", incarnation="i", lease=1) for n in ("n1", "n2")},
}


def pair(**vote: Any) -> dict[str, Any]:
    return {**IDLE_PAIR, "pair": {"n2": Vote(server="n2", boot_id="b", member="5a", **vote)}}


class Clock:
    at = 0.0

    def now(self) -> float:
        return self.at

    async def sleep(self, seconds: float) -> None:
        self.at += seconds


@pytest.mark.parametrize(
    ("server", "changes", "waits_s"),
    [
        ("n1", {}, 200),
        ("n1", {"sessions": {}}, 60),
        ("n1", {"group_status": {("n1", "db"): STOPPING.model_copy(update={"stuck": "x"})}}, 60),
        ("n2", {}, 200),
        ("n2", {"cordons": {}}, 0),
        ("n1", pair(armed=True), 60),
        ("n1", pair(awake=True), 0),
        ("n1", pair(spare_problem="no unit"), 0),
        ("n1", {**pair(armed=True), "sessions": RECORDS.sessions}, 0),
    ],
    ids=[
        *("slow stop", "no agent", "failed stop", "another shutdown", "an ordinary move"),
        *("the spare sleeps", "the spare votes", "no spare", "the last of a pair"),
    ],
)
async def test_how_long_a_shutdown_waits(
    server: str, changes: dict[str, Any], waits_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = Clock()

    async def read_run(_: object) -> StoredRecords:
        if 100 < clock.at < 110:
            raise Unavailable("an election")
        return replace(RECORDS, **changes) if clock.at < 200 else StoredRecords()

    monkeypatch.setattr(shutdown_drain, "read_run", read_run)
    await shutdown_drain.wait_for_groups(SimpleNamespace(clock=clock), server, 60.0)
    assert clock.at == waits_s
