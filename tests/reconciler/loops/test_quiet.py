"""Time alone ends the quiet of a loop, before any rule would decide otherwise."""

from types import SimpleNamespace
from typing import Any

import pytest

from reconciler.decide.decide import decide_locally
from reconciler.decide.snapshot import OwnSession
from reconciler.loops.act import Quiet
from tests.support.decide.build import Scene
from tests.support.loops.act_setup import World


@pytest.mark.parametrize(
    ("step_s", "session_s", "ends_s"),
    [(0.25, 10, 3.0), (0.25, 2, 2.0), (1.5, 10, 1.5)],
    ids=["half of the dead-man time", "end of the session", "pause"],
)
async def test_it_ends(step_s: float, session_s: float, ends_s: float) -> None:
    state: Any = World().agent("n1")
    snapshot = Scene().own("n1").snapshot()
    now = state.proof_at = state._looked_at = snapshot.now
    state.clock = SimpleNamespace(now=lambda: now)
    state.peers = SimpleNamespace(view=lambda: snapshot.peers)
    state.specs, state.own_session = snapshot.specs, OwnSession("i", 1, 1, now + session_s)
    quiet = Quiet(state)
    assert not quiet.lasts()
    quiet.note(snapshot, decide_locally(snapshot))
    while quiet.lasts():
        now += step_s
    assert now - snapshot.now == ends_s
