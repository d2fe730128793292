"""Groups leave unhealthy servers, load balancers are told the truth, posts start the recovery."""

from collections.abc import Callable
from typing import Any

import pytest

from reconciler.decide.local.monitor_recovery import Step, judge
from reconciler.decide.local.posts import posted_failure
from reconciler.decide.local.serving import why_not_serving
from reconciler.decide.records import CauseCode, MonitorStatus, Phase
from reconciler.decide.records.maintenance import Pause, pause_name
from reconciler.decide.records.notices import PostedFailure
from reconciler.monitors.external import External
from reconciler.monitors.server_health import ServerHealth
from specs.document import Metadata
from specs.monitor import Monitor
from tests.support.decide.build import KEYS, Scene


def health(scene: Scene, n1: str = "parked", n2: str = "healthy", n3: str = "healthy") -> Scene:
    spec = ServerHealth(target="server", timing="always")
    scene.monitors["health"] = Monitor(metadata=Metadata(name="health"), spec=spec)
    for server, word in {"n1": n1, "n2": n2, "n3": n3}.items():
        state, parked = word.replace("recovering", "healthy"), word in ("parked", "recovering")
        status = MonitorStatus(monitor="health", server=server, state=state, parked=parked)
        scene.monitor_status[server, "health"] = status
    return scene


def settled(scene: Scene, key: str = KEYS.group("web")) -> Any:
    scene.settle()
    return scene.stored(key).record


def test_a_group_moves_in_order_to_a_healthy_server() -> None:
    scene = health(Scene().group("web", failover={"choice": "priority"}).own("n1"), n2="parked")
    assert (settled(scene).releasing, settled(scene).cause_code) == (True, CauseCode.UNHEALTHY)
    assert settled(scene.release("n1")).owner == "n3"


@pytest.mark.parametrize(
    "change",
    [
        lambda scene: health(scene, n2="parked", n3="recovering"),
        lambda scene: health(scene, n2="suspect", n3="unknown"),
        lambda scene: scene.cordon("n2").lacks("n3"),
        lambda scene: scene.monitor("ping", n2="faulty", n3="faulty"),
        lambda scene: scene.group("web", servers=["n1"]),
        lambda scene: scene.group("web", failover={"mode": "manual"}),
    ],
)
def test_a_group_without_a_better_place_stays_and_says_so(change: Callable[[Scene], Scene]) -> None:
    scene = change(health(Scene().own("n1")))
    assert not settled(scene).releasing
    assert "n1 is unhealthy" in settled(scene, KEYS.verdict("web")).reasons[0]


@pytest.mark.parametrize("target", ["monitor/health", "group/web"])
def test_a_pause_keeps_the_group_where_it_is(target: str) -> None:
    scene = health(Scene().own("n1")).put(
        "pauses", pause_name(target), Pause(target=target, for_s=60)
    )
    assert not settled(scene).releasing


def test_an_unhealthy_server_is_better_than_none() -> None:
    assert settled(health(Scene(), n2="parked", n3="parked")).owner == "n1"


@pytest.mark.parametrize("n2", ["parked", "healthy"])
def test_a_group_that_fled_neither_flees_nor_returns_for_an_hour(n2: str) -> None:
    scene = health(Scene().group("web", failback="auto"), "healthy", n2)
    scene.own("n2", cause_code=CauseCode.UNHEALTHY, since_wall=scene.wall)
    assert not settled(scene.at(3500)).releasing
    assert settled(scene.at(200)).releasing


@pytest.mark.parametrize("has_store", [True, False])
@pytest.mark.parametrize(
    "change",
    [
        lambda scene: scene.local("web", Phase.STARTING),
        lambda scene: scene.own("n2", epoch=2),
        lambda scene: scene.own("n1", releasing=True),
        lambda scene: scene.slot("n1", "n2"),
        lambda scene: scene.fenced("n1"),
        lambda scene: scene.pulse.update(paused=True),
        lambda scene: scene.pulse.update(frozen=frozenset({"web"})),
    ],
)
def test_clients_come_only_to_the_owner(change: Callable[[Scene], None], has_store: bool) -> None:
    scene = Scene().own("n1").local("web", Phase.ONLINE)
    scene.proof_at -= 0 if has_store else 100
    assert why_not_serving(scene.snapshot(), "web") is None
    change(scene)
    assert why_not_serving(scene.snapshot(), "web")


@pytest.mark.parametrize(
    "change",
    [
        lambda scene: scene.silence("n2").silence("n3"),
        lambda scene: scene.own("n1", on_store_loss="stop"),
        lambda scene: scene.group("web", proofs=["released", "none"]),
    ],
)
def test_without_the_store_no_clients_come_if_others_may_take_over(change: Any) -> None:
    scene = change(Scene().own("n1").local("web", Phase.ONLINE))
    scene.proof_at -= 100
    assert why_not_serving(scene.snapshot(), "web")


def test_a_post_is_acted_on_at_once_and_then_as_probes_are() -> None:
    status, steps = MonitorStatus(monitor="m", server="n1"), []
    for _ in range(3):
        status, step = judge(status, External(target="group/web"), False, {}, 0.0)
        steps.append(step)
    assert steps == [Step.RESTART, None, Step.RESTART]


def test_a_post_does_not_hit_a_group_that_came_back() -> None:
    failure = PostedFailure(message="broken", epochs={"web": 1})
    scene = Scene().own("n1").put("posts", "m.n1", failure)
    assert posted_failure(scene.snapshot(), "m") == failure
    assert posted_failure(scene.own("n1", epoch=3).snapshot(), "m") is None
