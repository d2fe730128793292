"""What agents learn of the store's members, and what etcd refuses them."""

from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.decide.actions import AskMembers, MoveStoreLeader
from reconciler.decide.snapshot import StoreMember
from reconciler.loops.fence import FenceLoop
from reconciler.ports.store import Denied, MemberHealth
from tests.support.decide.build import Scene
from tests.support.resources.places import Recorder


class Store:
    """A store that hides who its members are, and refuses to move its leader."""

    async def members(self, *, timeout_s: float) -> tuple[MemberHealth, ...]:
        del timeout_s
        url = "https://{}:2379"
        hosts = ["10.0.0.1", "10.9.9.9"]
        return tuple(MemberHealth(h, url.format(h), True, False, 1.0) for h in hosts)

    async def move_leader(self, server: str) -> None:
        raise Denied(f"move the lead to {server}: permission denied")


def loop(events: Recorder) -> FenceLoop:
    async def sleep(_: float) -> None:
        return

    state: Any = SimpleNamespace(
        fence_specs=Scene().snapshot().specs,
        store=Store(),
        store_members=(),
        events=events,
        clock=SimpleNamespace(sleep=sleep, now=lambda: 1.0),
        jitter=lambda s: s,
        wake=lambda: None,
    )
    return FenceLoop(state, None, None)  # type: ignore[arg-type]


async def test_members_whose_names_are_hidden_are_known_by_their_addresses() -> None:
    fences = loop(Recorder())
    await fences._ask_members()
    assert [m.server for m in fences._state.store_members] == ["n1", "10.9.9.9"]


async def test_a_nameless_member_on_two_networks_has_one_vote() -> None:
    async def members(*, timeout_s: float) -> list[MemberHealth]:
        seen = (("10.0.0.1", False), ("n1", True), ("10.0.0.1", False))
        return [MemberHealth(host, f"https://{host}:2379", up, False, 1.0) for host, up in seen]

    fences: Any = loop(Recorder())
    fences._state.store.members = members
    assert [(m.server, m.answered_at) for m in await fences._members(1.0)] == [("n1", 1.0)]


async def test_a_refused_move_of_the_lead_is_told_once() -> None:
    events = Recorder()
    fences, effect = loop(events), MoveStoreLeader("n2")
    assert fences._name(effect) is not None
    await fences._perform(effect)
    assert [name for name, _ in events.events] == ["store_leader_kept"]
    assert fences._name(effect) is None


async def test_a_member_behind_a_shared_address_says_nothing_of_its_server() -> None:
    async def members(*, timeout_s: float) -> list[MemberHealth]:
        hosts = {"n1": "10.0.0.1", "n2": "localhost", "n3": "10.0.0.1"}
        return [MemberHealth(n, f"https://{h}:2379", True, False, 1.0) for n, h in hosts.items()]

    fences: Any = loop(Recorder())
    fences._state.store.members = members
    assert [m.is_at_server for m in await fences._members(1.0)] == [True, False, False]


async def test_members_that_all_answered_may_be_asked_again_at_once() -> None:
    fences = loop(Recorder())
    for _ in range(2):
        assert fences._name(AskMembers()) is not None
        await fences._perform(AskMembers())


async def poll(fences: Any, began: float, ended: float) -> dict[str, StoreMember]:
    """Run a poll that n1 answers at once, and that times out for n2."""
    state = fences._state

    async def members(*, timeout_s: float) -> list[MemberHealth]:
        state.clock.now = lambda: ended
        seen = (("n1", True), ("n2", False))
        return [MemberHealth(n, f"https://{n}:2379", up, False, began) for n, up in seen]

    state.store.members, state.clock.now = members, lambda: began
    await fences._ask_members()
    return {member.server: member for member in state.store_members}


@pytest.mark.parametrize(("timeouts", "counted"), [(0, 0), (0.5, 0.5), (1, 1), (100, 1)])
async def test_a_poll_extends_a_response_by_at_most_its_timeout(timeouts, counted) -> None:
    fences: Any = loop(Recorder())
    timeout_s = fences._state.fence_specs.timing.challenge_timeout
    found = await poll(fences, 10.0, 10.0 + timeouts * timeout_s)
    assert found["n1"].waited_s == pytest.approx(counted * timeout_s)


@pytest.mark.parametrize(("gap_s", "since"), [(0.3, 10.0), (60.0, 72.0)])
async def test_a_member_is_missing_since_the_first_of_consecutive_polls(gap_s, since) -> None:
    fences = loop(Recorder())
    await poll(fences, 10.0, 12.0)
    found = await poll(fences, 12.0 + gap_s, 14.0 + gap_s)
    assert (found["n1"].missing_since, found["n2"].missing_since) == (None, since)
