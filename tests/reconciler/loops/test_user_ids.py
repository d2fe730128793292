"""A server on which the service's user has another number is not ready for a group with a disk."""

import pytest

from reconciler.decide.records.readiness import ServerReadiness
from reconciler.loops.readiness import POLL_INTERVAL_S
from reconciler.ports.inventory import StartCheck
from reconciler.probe import inventory
from specs.resource import Resource
from tests.reconciler.loops.readiness_setup import Server
from tests.support.decide.build import Plain


class Standby(Server):
    """n2, where user app has uid 999. The group runs on n1, where it has `uid`."""

    def __init__(self, uid: int, state: str) -> None:
        super().__init__()
        facts = {"app": {"user app": f"uid {uid}"}}
        self.scene.readiness["n1"] = ServerReadiness(server="n1", boot_id="b", facts=facts)
        self.scene.own("n1").status("n1", 1, app=state)
        self.apply()
        self.state.snapshot = self.scene.snapshot

    async def check(self, resource: Resource, mounted: tuple[str, ...]) -> StartCheck:
        return StartCheck(facts={"user app": "uid 999"})


def test_the_numeric_id_of_a_user_is_a_fact() -> None:
    assert inventory.check([["user", "root", "", "/", True]], (), {})["facts"] == {
        "user root": "uid 0"
    }


async def test_another_id_counts_also_after_the_owner_is_lost(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Plain, "one_writer", True)
    async with Standby(998, "active").running() as server:
        server.scene.own(None, epoch=2)
        await server.later(POLL_INTERVAL_S)
        (lack,) = server.said.lacks["app"]
        assert str(lack) == "user app has uid 999 on n2, but uid 998 on n1"


@pytest.mark.parametrize(
    ("uid", "state", "has_disk"),
    [(999, "active", True), (998, "failed", True), (998, "active", False)],
)
async def test_what_would_not_break_a_start_does_not_count(
    uid: int, state: str, has_disk: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Plain, "one_writer", has_disk)
    async with Standby(uid, state).running() as server:
        assert server.said.checked
        assert server.said.lacks == {}
