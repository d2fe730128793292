"""What is special about services of systemd."""

import asyncio
import math
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.local.circumstances import Circumstances
from reconciler.decide.local.elsewhere import Elsewhere
from reconciler.ports.driver import ResourceError, ResourceState
from reconciler.ports.units import (
    Obstacle,
    UnitClaim,
    UnitObstacle,
    UnitReview,
    UnitState,
    UnitView,
    Upgrade,
)
from reconciler.resources.service import PAUSE_S, Service
from specs.diff import _fields
from tests.support.resources.memory_host import MemoryHost
from tests.support.resources.places import driver_of, permit
from tests.support.resources.service_setup import RESOURCE, UNIT


def service(**settings: Any) -> Service:
    return Service.model_validate({"group": "front", "unit": UNIT, **settings})


@pytest.mark.parametrize(
    ("unit", "name"),
    [
        ("nginx", UNIT),
        ("app@blue", "app@blue.service"),
        ("postgresql@15-main.service", "postgresql@15-main.service"),
        ("a.b", "a.b.service"),
        (r"mnt\x2ddata", r"mnt\x2ddata.service"),
    ],
)
def test_the_ending_may_be_left_out(unit: str, name: str) -> None:
    assert service(unit=unit).unit == name


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({"unit": "cups.socket"}, "is a socket, not a service"),
        ({"unit": "app@.service"}, r"write an instance of it, as app@NAME\.service"),
        ({"unit": "../nginx"}, "is not the name of a service"),
        ({"unit": "a b"}, "is not the name of a service"),
        ({"unit": "x'.service"}, "is not the name of a service"),
        ({"unit": "x\n.service"}, "is not the name of a service"),
        ({"unit": ""}, "is not the name of a service"),
        ({"unit": "x" * 300}, "is not the name of a service"),
        ({"unit": 7}, "valid string"),
        ({"driftPolicy": "report"}, "write byHand: follow"),
        ({"byHand": "ignore"}, "'revert', 'pause' or 'follow'"),
    ],
)
def test_settings_that_cannot_work_are_refused(settings: dict[str, Any], words: str) -> None:
    with pytest.raises(ValueError, match=words):
        service(**settings)


@pytest.mark.parametrize(("by_hand", "pause_s"), [("revert", 0.0), ("pause", PAUSE_S)])
def test_how_long_somebody_may_work_on_it(by_hand: str, pause_s: float) -> None:
    assert service(byHand=by_hand).drift_rule.pause_s == pause_s
    assert service(byHand="follow").drift_rule.pause_s == math.inf


@pytest.mark.parametrize(
    ("code", "other", "command"),
    [
        (Obstacle.NO_SYSTEMD, UNIT, "clusterctl explain resource/application"),
        (Obstacle.MISSING, "ngin.service", "did you mean 'ngin.service'"),
        (Obstacle.MISSING, "", "systemctl list-unit-files"),
        (Obstacle.MASKED, UNIT, "systemctl unmask nginx.service"),
        (Obstacle.BROKEN, UNIT, "systemd-analyze verify nginx.service"),
        (Obstacle.ALIAS, "web.service", "write unit: web.service"),
        (Obstacle.SYSV, UNIT, "clusterctl explain resource/script"),
        (Obstacle.AT_BOOT, UNIT, "systemctl disable nginx.service"),
        (Obstacle.AT_BOOT, "nginx.socket", "systemctl disable --now nginx.socket"),
        (Obstacle.ENDS, UNIT, "systemctl edit nginx.service"),
    ],
)
async def test_a_refusal_names_the_command_that_helps(
    code: Obstacle, other: str, command: str
) -> None:
    host = MemoryHost()
    host.units.obstacles[UNIT] = UnitObstacle(code, other)
    with pytest.raises(ResourceError) as refused:
        await driver_of(RESOURCE, host).activate(permit())
    assert command in str(refused.value)
    assert not refused.value.retry
    assert host.traces() == ()


@pytest.mark.parametrize(
    ("view", "state", "reason"),
    [
        (UnitView(UnitState.INACTIVE, by_hand=True), "inactive", "somebody stopped nginx.service"),
        (UnitView(UnitState.INACTIVE, ended="exited with code 1"), "failed", "exited with code 1"),
        (UnitView(UnitState.INACTIVE), "failed", "nginx.service ended"),
        (UnitView(UnitState.BUSY, doing="restart"), "unknown", "busy with nginx.service (restart)"),
    ],
)
async def test_a_person_who_stops_it_is_told_from_a_death(
    view: UnitView, state: str, reason: str
) -> None:
    host = MemoryHost()
    driver = driver_of(RESOURCE, host)
    await driver.activate(permit())
    host.units.end(UNIT, view)
    found = await driver.observe()
    await driver.close()
    assert found.state == state
    assert reason in found.reason


async def test_it_finds_the_variables_of_the_cluster() -> None:
    host = MemoryHost()
    driver = driver_of(RESOURCE, host)
    await driver.activate(permit(7))
    await driver.close()
    assert host.units.running[UNIT] == {
        "CLUSTER_GROUP": "front",
        "CLUSTER_RESOURCE": "web",
        "CLUSTER_SERVER": "n1",
        "CLUSTER_EPOCH": "7",
    }


async def test_one_that_runs_already_is_restarted_by_the_cluster() -> None:
    host = MemoryHost()
    host.units.running[UNIT] = {}
    driver = driver_of(RESOURCE, host)
    found = await driver.observe()
    assert (found.state, found.epoch) == (ResourceState.INACTIVE, None)
    assert "the cluster did not start it" in found.reason
    await driver.activate(permit())
    await driver.close()
    assert host.units.calls == [f"stop {UNIT}", f"start {UNIT}"]


async def test_one_that_somebody_started_is_stopped_before_the_group_leaves() -> None:
    """The next server is about to start it, too."""
    host = MemoryHost()
    host.units.running[UNIT] = {}
    driver = driver_of(RESOURCE, host)
    await driver.deactivate(3)
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert host.units.calls == [f"stop {UNIT}"]


async def test_one_that_the_cluster_refuses_to_start_runs_on() -> None:
    """`apply` must not end what serves, only to refuse it on every server."""
    host = MemoryHost()
    host.units.running[UNIT] = {}
    host.units.obstacles[UNIT] = UnitObstacle(Obstacle.AT_BOOT, UNIT)
    driver = driver_of(RESOURCE, host)
    with pytest.raises(ResourceError, match="systemctl disable"):
        await driver.activate(permit())
    await driver.deactivate(1)
    assert (await driver.observe()).state is ResourceState.INACTIVE
    assert host.units.calls == []


async def test_a_start_that_an_earlier_agent_began_is_waited_for() -> None:
    host = MemoryHost()
    host.units.claimed["web"] = UnitClaim(UNIT, 1)
    host.units.ends[UNIT] = UnitView(UnitState.BUSY, doing="start")
    driver = driver_of(RESOURCE, host)
    await driver.activate(permit(1))
    await driver.close()
    assert host.units.calls == [f"start {UNIT}"]


async def test_it_is_stopped_where_its_group_does_not_run() -> None:
    host = MemoryHost()
    host.units.running[UNIT] = {}
    driver = driver_of(RESOURCE, host, found=Circumstances(active_on="n2"))
    following = asyncio.ensure_future(driver.spec.follow(driver.place))
    async with asyncio.timeout(60):
        await host.units.changes.wait()  # it was stopped
    following.cancel()
    await asyncio.wait([following])
    assert host.units.calls == [f"stop {UNIT}"]
    told = {"resource": "web", "unit": UNIT, "owner": "n2"}
    assert driver.place.events.events == [("stray_service_stopped", told)]


@pytest.mark.parametrize(("active_on", "claimed"), [("", False), ("n2", True)])
async def test_it_is_left_alone_while_no_other_server_has_it(active_on: str, claimed: bool) -> None:
    """Until the cluster runs it somewhere, what runs is all that serves."""
    host = MemoryHost()
    host.units.running[UNIT] = {}
    if claimed:
        host.units.claimed["web"] = UnitClaim(UNIT, 1)
    driver = driver_of(RESOURCE, host, found=Circumstances(active_on=active_on))
    await driver.spec._stop_stray(driver.place)
    assert host.units.calls == []


async def test_a_server_that_could_not_start_it_says_so_before() -> None:
    host = MemoryHost()
    host.units.obstacles[UNIT] = UnitObstacle(Obstacle.AT_BOOT, UNIT)
    driver = driver_of(RESOURCE, host)
    (lack,) = (await driver.spec.readiness(driver.place)).lacks
    assert "systemctl disable nginx.service" in lack.name


async def test_an_enabled_unit_warns_and_takes_over_once_the_resource_has_run() -> None:
    host = MemoryHost()
    host.units.obstacles[UNIT] = UnitObstacle(Obstacle.AT_BOOT, UNIT)
    driver = driver_of(RESOURCE, host)
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(is_new=False, is_proven=True))
    found = await driver.spec.readiness(driver.place)
    assert found.lacks == ()
    assert "systemctl disable nginx.service" in found.warnings[0].text
    await driver.activate(permit())
    await driver.close()
    assert UNIT in host.units.running


def test_unset_timeouts_are_left_out_for_older_agents() -> None:
    dumped = RESOURCE.model_dump(mode="json", by_alias=True)["spec"]
    assert {"startTimeout", "stopTimeout"}.isdisjoint(dumped)
    assert service(stopTimeout="2m").to_json()["stopTimeout"] == "2m"
    # The digest of a resource is made of this text, so it must not change between releases.
    text = RESOURCE.spec.model_dump_json(exclude_defaults=True)
    assert text == '{"group":"front","unit":"nginx.service"}'
    assert service(stopTimeout="30s").model_dump_json(exclude_defaults=True) == text
    assert service(stopTimeout="30s").to_json()["stopTimeout"] == "30s"


async def test_an_enabled_unit_that_a_change_names_is_left_alone() -> None:
    host = MemoryHost()
    host.units.running[UNIT] = {}
    host.units.obstacles[UNIT] = UnitObstacle(Obstacle.AT_BOOT, UNIT)
    driver = driver_of(RESOURCE, host, found=Circumstances(active_on="n2"))
    driver.place = replace(driver.place, elsewhere=lambda: Elsewhere(is_new=False))
    await driver.spec._stop_stray(driver.place)
    with pytest.raises(ResourceError, match="systemctl disable"):
        await driver.activate(permit())
    assert host.units.calls == []


async def test_an_umbrella_must_not_start_the_unit_of_another_group() -> None:
    host = MemoryHost()
    host.units.reviews[UNIT] = UnitReview(starts=("db@b.service",))
    driver = driver_of(RESOURCE, host)
    driver.place = replace(driver.place, other_groups_units=lambda: {"db@b.service": "b"})
    assert (await driver.spec.readiness(driver.place)).lacks
    with pytest.raises(ResourceError, match="belongs to group b"):
        await driver.activate(permit())
    assert host.units.calls == []


async def test_an_adoption_waits_for_the_package_manager() -> None:
    host = MemoryHost()
    host.units.claimed["web"] = UnitClaim(UNIT, 1)
    host.units.end(UNIT, UnitView(UnitState.INACTIVE, upgrade=Upgrade.RUNNING))
    driver = driver_of(RESOURCE, host)

    async def finish(_: float) -> None:
        host.units.calls.append("upgraded")
        host.units.end(UNIT, UnitView(UnitState.INACTIVE, upgrade=Upgrade.FINISHED))

    driver.place.clock.sleep = finish
    await driver.spec.activate(driver.place, permit())
    assert host.units.calls == ["upgraded", f"start {UNIT}"]


def test_json_keeps_both_timeouts_and_a_diff_tells_unset_from_30s() -> None:
    shown = RESOURCE.to_json()["spec"]
    assert (shown["startTimeout"], shown["stopTimeout"]) == ("30s", "30s")
    explicit = RESOURCE.model_copy(update={"spec": service(stopTimeout="30s")})
    assert [change.path for change in _fields(RESOURCE, explicit)] == ["spec.stopTimeout"]
