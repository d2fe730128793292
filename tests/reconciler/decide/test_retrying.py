"""What could run, runs: when a group that failed is tried again, where, and what counts."""

from dataclasses import replace

import pytest

from reconciler.decide.actions import ResetSelf
from reconciler.decide.decide import decide_locally
from reconciler.decide.ownership.retry import counted, next_try, pause_after, repeated_losses
from reconciler.decide.records import (
    Failure,
    FailureKind,
    GroupStatus,
    OperationKind,
    Phase,
    Release,
    Retry,
    Verdict,
    Wanted,
)
from reconciler.decide.servers.membership import is_heard_by_majority
from tests.support.decide.build import WALL, Scene, granted, verdict


def failed_everywhere(**failover: object) -> Scene:
    """n1, n2 and n3 failed web one after the other; n3 has just given it up."""
    scene = Scene().group("web", failover=failover).own("n3", epoch=3, since_wall=WALL - 1)
    scene.failed("n1", epoch=1, ago=2).failed("n2", epoch=2, ago=1)
    return scene.release("n3", epoch=3, cause="failed: no license")


def test_pauses_grow_from_a_second_to_five_minutes() -> None:
    assert [pause_after(n) for n in (0, 1, 2, 3, 9, 10, 1000)] == [1, 1, 2, 4, 256, 300, 300]


def test_a_group_that_failed_on_every_server_is_tried_again_without_a_person() -> None:
    scene = failed_everywhere(maxFailures=3)
    decision = scene.settle()
    told = scene.tables["verdicts"]["web"].record
    assert told.phase is Phase.FAILED
    assert told.next_try_wall == pytest.approx(WALL + 2)
    assert "the next attempt is at" in told.reasons[-1]
    assert decision.wake_at is not None
    assert granted(scene.at(1).decide()) is None
    again = granted(scene.at(2).decide())
    assert again is not None
    assert again.owner == "n1"  # where it failed longest ago
    assert again.partial


def test_two_servers_are_no_dead_end_below_the_limit_either() -> None:
    scene = Scene(servers=("n1", "n2")).own("n2", epoch=2, since_wall=WALL - 1)
    scene.failed("n1", ago=1).release("n2", epoch=2, cause="failed: no license")
    scene.settle()
    told = scene.tables["verdicts"]["web"].record
    assert told.phase is Phase.BLOCKED
    assert told.next_try_wall == pytest.approx(WALL + 2)
    assert granted(scene.at(3).decide()) is not None


def test_the_old_parking_is_there_for_who_wants_it() -> None:
    scene = failed_everywhere(maxFailures=3, retry="manual")
    scene.settle()
    scene.at(3000)
    assert granted(scene.decide()) is None
    told = scene.tables["verdicts"]["web"].record
    assert (told.phase, told.next_try_wall) == (Phase.FAILED, 0.0)


def test_clear_hastens_the_next_try() -> None:
    scene = failed_everywhere(maxFailures=3)
    scene.settle()
    scene.operation(OperationKind.CLEAR, "group/web")
    assert granted(scene.decide()) is not None


def test_a_server_that_comes_meanwhile_is_tried_at_once() -> None:
    scene = Scene().group("web", failover={"maxFailures": 2}).no_session("n3").own("n2", epoch=2)
    scene.failed("n1", ago=1).release("n2", epoch=2, cause="failed: no license")
    scene.settle()
    scene.session("n3", started_wall=WALL + 0.5).hear("n3")
    new = granted(scene.at(0.6).decide())
    assert new is not None
    assert new.owner == "n3"


def test_a_changed_group_begins_anew() -> None:
    scene = failed_everywhere(maxFailures=3)
    scene.settle()
    stored = scene.tables["verdicts"]["web"].record
    spec = scene.snapshot().specs.digest_of("web")
    failures = tuple(f.model_copy(update={"spec": spec}) for f in stored.failures)
    scene.put("verdicts", "web", stored.model_copy(update={"failures": failures}))
    scene.tables["releases"].clear()
    assert granted(scene.decide()) is None
    scene.resource("exporter")
    new = granted(scene.decide())
    assert new is not None
    assert not new.partial


def test_stamps_from_the_future_count_for_nothing() -> None:
    ahead = Failure(server="n1", epoch=1, reason="x", at_wall=WALL + 4000)
    past = Failure(server="n1", epoch=2, reason="x", at_wall=WALL - 1)
    assert counted((ahead, past), "", WALL) == (past,)
    assert next_try((past,), WALL) == WALL


def tried(times: int, *, until: float, kind: FailureKind = FailureKind.FAILED) -> list[Failure]:
    """A group that failed, and at each of its next tries again."""
    failures, at_wall = list[Failure](), until
    for epoch in range(times, 0, -1):
        new = Failure(server="n1", epoch=epoch, reason="x", at_wall=at_wall, kind=kind)
        failures.insert(0, new)
        at_wall -= pause_after(epoch - 1) + 0.5
    return failures


def test_pauses_grow_with_each_try_that_was_waited_for() -> None:
    assert next_try(tried(9, until=WALL), WALL) == WALL + 256
    everywhere = [
        Failure(server=f"n{n}", epoch=n, reason="x", at_wall=WALL - 2 + n / 10)
        for n in range(1, 20)
    ]
    assert next_try(everywhere, WALL) == everywhere[-1].at_wall + 1, "however many servers"


def test_a_good_run_ends_the_row_of_failures() -> None:
    late = Failure(server="n2", epoch=9, reason="x", at_wall=WALL, ran_s=600)
    assert next_try((*tried(8, until=WALL - 600), late), WALL) == WALL + 1


def test_a_good_run_that_was_moved_in_between_ends_the_row_too() -> None:
    late = Failure(server="n2", epoch=11, reason="x", at_wall=WALL, ran_s=20)
    assert next_try((*tried(8, until=WALL - 600), late), WALL) == WALL + 1


def test_a_server_that_is_lost_after_an_outage_does_not_prolong_it() -> None:
    away = tried(8, until=WALL - 150)
    lost = Failure(server="n2", epoch=9, reason="x", at_wall=WALL, kind=FailureKind.LOST)
    assert next_try((*away, lost), WALL) == WALL
    again = Failure(server="n3", epoch=10, reason="x", at_wall=WALL + 2)
    assert next_try((*away, lost, again), WALL + 2) == WALL + 258, "what was away is still away"


def test_the_boots_of_lost_servers_do_not_end_their_row() -> None:
    assert next_try(losses(*[True] * 9), WALL) == WALL + 256


def losses(*while_starting: bool | None) -> tuple[Failure, ...]:
    """The losses of consecutive owners, 100 s apart and ending now."""
    return tuple(
        Failure(
            server=f"n{1 + n % 2}",
            epoch=n,
            reason="lost",
            at_wall=WALL - 100 * (len(while_starting) - n),
            kind=FailureKind.LOST,
            while_starting=one,
        )
        for n, one in enumerate(while_starting, 1)
    )


@pytest.mark.parametrize(
    ("failures", "backoff"),
    [
        (losses(*[False] * 9), 0),
        (losses(*[None] * 9), 0),  # as earlier releases stored them
        (losses(True, True, True, False), 0),
        (losses(True, True, False, True), 0),
        (losses(*[True] * 9)[::2], 0),  # it was moved in between
        (losses(True, None, True, True, None), 4),
    ],
)
def test_only_consecutive_fatal_starts_cause_a_backoff(failures, backoff) -> None:
    assert next_try(failures, WALL) == WALL + backoff


def test_repeated_crashes_fail_over_at_once_and_warn() -> None:
    scene = Scene().own("n3", epoch=10, since_wall=WALL - 5).status("n3", 10)
    scene.fenced("n3").no_session("n3").silence("n3")
    before = losses(*[False] * 9)
    scene.put("verdicts", "web", Verdict(group="web", phase=Phase.ONLINE, failures=before))
    decision = scene.decide()
    new = granted(decision)
    assert not new.partial
    assert "group_owners_lost" in [write.reason.name for write in decision.writes if write.reason]
    scene.settle()
    scene.status(new.owner, new.epoch).settle()
    assert "10 times, a server was lost" in scene.tables["verdicts"]["web"].record.reasons[0]
    assert repeated_losses(before, WALL + 61) == 0, "a steady run ends the warning"


def test_the_backoff_of_an_earlier_failure_does_not_delay_a_failover() -> None:
    scene = Scene().own("n3", epoch=10, since_wall=WALL - 70).status("n3", 10)
    scene.fenced("n3").no_session("n3").silence("n3")
    before = tuple(tried(9, until=WALL - 71))
    scene.put("verdicts", "web", Verdict(group="web", phase=Phase.ONLINE, failures=before))
    assert granted(scene.decide()) is not None


def test_a_stopped_group_stays_stopped() -> None:
    scene = failed_everywhere(maxFailures=3)
    scene.settle()
    scene.operation(OperationKind.STOP, "group/web", id="05").settle()
    scene.at(4000)
    assert granted(scene.decide()) is None
    assert scene.tables["ownerships"]["web"].record.wanted is Wanted.OFFLINE


# -- escalation ends ---------------------------------------------------------------------------


def stuck(me: str = "n2", **local: object) -> Scene:
    """This server owns web and cannot stop it."""
    scene = Scene(me).lead("n1").own(me, epoch=5, releasing=True)
    return scene.local("web", Phase.STOPPING, epoch=5, stuck="it does not go", **local)


def reset_for_web_before(scene: Scene, ago: float) -> Scene:
    reason = "it could not be stopped: it does not go"
    failure = Failure(
        server="n1", epoch=4, reason=reason, at_wall=WALL - ago, kind=FailureKind.STUCK
    )
    record = Verdict(group="web", phase=Phase.ONLINE, failures=(failure,))
    return scene.put("verdicts", "web", record)


def cut_off(scene: Scene) -> Scene:
    scene.proof_at -= 100
    return scene.silence("n1").silence("n3").at(100)


def resets(scene: Scene) -> list[ResetSelf]:
    return [effect for effect in scene.decide().effects if isinstance(effect, ResetSelf)]


def test_what_cannot_be_stopped_costs_its_server() -> None:
    (reset,) = resets(stuck())
    assert reset.tell_first


@pytest.mark.parametrize("outdated", [None, {"stuck": ""}, {"epoch": 4}])
def test_a_reset_waits_for_its_report_unless_the_server_is_cut_off(outdated) -> None:
    scene = stuck()
    status = scene.group_status.pop(("n2", "web"))
    if outdated:
        scene.group_status["n2", "web"] = status.model_copy(update=outdated)
    assert not resets(scene)
    scene.proof_at -= 100
    assert not resets(scene), "the store is down"
    assert resets(cut_off(scene))


@pytest.mark.parametrize("action", ["reset-server", "power-off-server", "block"])
def test_a_server_that_is_recorded_as_fenced_resets_without_a_wait_or_a_limit(action) -> None:
    scene = reset_for_web_before(stuck(stop_actions=(action,)), ago=600).fenced("n2")
    scene.group_status.clear()
    scene.local("other", Phase.STOPPING)  # not even for the stop of another group
    (reset,) = resets(scene)
    assert (reset.tell_first, reset.power_off) == (False, False)


def test_a_plain_stop_that_fails_costs_no_server_unless_it_is_cut_off() -> None:
    scene = stuck().own("n2", epoch=5, releasing=True, wanted=Wanted.OFFLINE)
    assert not resets(scene)
    assert not scene.decide().own_writes  # no release: it may still run
    assert not resets(scene.no_session("n2"))  # the agent restarts; only a fence takes the group
    scene.proof_at -= 100
    assert not resets(scene), "the store is down"
    assert resets(cut_off(scene))


@pytest.mark.parametrize(("for_s", "is_reset"), [(1, False), (60, True)])
def test_a_server_that_no_majority_hears_is_cut_off_too(for_s, is_reset) -> None:
    scene = stuck().own("n2", epoch=5, releasing=True, wanted=Wanted.OFFLINE)
    scene.proof_at -= 100
    snapshot = scene.snapshot()
    effects = decide_locally(replace(snapshot, majority_heard_at=snapshot.now - for_s)).effects
    assert any(isinstance(effect, ResetSelf) for effect in effects) is is_reset


@pytest.mark.parametrize("state", [{"paused": True}, {"pulse_alive": False}])
def test_a_stalled_or_dead_heartbeat_daemon_shows_no_majority(state) -> None:
    snapshot = stuck().snapshot()
    assert is_heard_by_majority(snapshot.peers, "n2", snapshot.specs.servers)
    assert not is_heard_by_majority(replace(snapshot.peers, **state), "n2", snapshot.specs.servers)


def test_an_armed_server_of_a_pair_counts_as_heard() -> None:
    scene = stuck().own("n2", epoch=5, releasing=True, wanted=Wanted.OFFLINE)
    scene.proof_at -= 100
    snapshot = scene.snapshot()
    armed = replace(snapshot.pair_standing, keeps=True)
    snapshot = replace(snapshot, majority_heard_at=snapshot.now - 60, pair_standing=armed)
    assert not any(isinstance(effect, ResetSelf) for effect in decide_locally(snapshot).effects)


def test_a_new_heartbeat_daemon_shows_no_majority() -> None:
    snapshot = stuck().snapshot()
    peers = {name: replace(peer, heard_at=None) for name, peer in snapshot.peers.peers.items()}
    view = replace(snapshot.peers, peers=peers)
    assert not is_heard_by_majority(view, "n2", snapshot.specs.servers)


def test_a_failed_stop_is_still_reported_when_its_server_has_lost_the_store() -> None:
    scene = Scene().own("n2", epoch=5, releasing=True).no_session("n2")
    scene.group_status["n2", "web"] = GroupStatus(
        group="web", server="n2", epoch=5, phase=Phase.STOPPING, stuck="disk: busy"
    )
    assert verdict(scene.decide()).reasons[0] == "n2 cannot stop the group: disk: busy"


def test_a_group_costs_one_server_an_hour() -> None:
    assert not resets(reset_for_web_before(stuck(), ago=600))
    assert resets(reset_for_web_before(stuck(), ago=3700))


def test_neither_changed_specs_nor_clear_let_it_cost_another_one() -> None:
    lost = Scene().own("n2", epoch=5).status("n2", 5).fenced("n2").silence("n2").no_session("n2")
    status = lost.group_status["n2", "web"]
    lost.group_status["n2", "web"] = status.model_copy(update={"stuck": "it does not go"})
    taken = granted(lost.decide())
    assert (taken.epoch, taken.resets) == (6, (WALL,))
    assert not resets(stuck().own("n2", epoch=5, releasing=True, resets=(WALL - 600,)))
    assert resets(stuck().own("n2", epoch=5, releasing=True, resets=(WALL - 3700,)))


def test_a_reset_that_is_reported_after_the_takeover_counts() -> None:
    scene = Scene().own("n1", epoch=6, since_wall=WALL - 1).local("web", Phase.ONLINE, 6)
    scene.group_status["n3", "web"] = GroupStatus(
        group="web", server="n3", epoch=5, phase=Phase.STOPPING, stuck="disk: busy"
    )
    scene.settle()
    assert scene.tables["ownerships"]["web"].record.resets == (WALL,)


def test_what_never_ran_costs_no_server() -> None:
    assert not resets(stuck(stuck_untried=True))


def test_a_group_that_this_agent_never_ran_costs_no_server_even_without_a_session() -> None:
    """A restarted agent checks a released group again, and may be unable to observe it."""
    for unused in (False, True):
        scene = cut_off(stuck(stuck_untried=True, unused=unused).no_session("n2"))
        assert resets(scene), "it is not released, so its list of resources may be lost"
        release = Release(group="web", epoch=5, server="n2", boot_id="any")
        assert bool(resets(scene.put("releases", "web", release))) is not unused
        assert bool(resets(scene.own("n1", epoch=6))) is not unused
        assert resets(scene.fenced("n2"))


def test_the_last_servers_that_make_a_majority_stay() -> None:
    assert not resets(stuck().no_session("n3").silence("n3"))


def test_no_limit_binds_a_server_that_may_have_lost_the_group() -> None:
    scene = reset_for_web_before(stuck(stuck_untried=True), ago=600)
    (reset,) = resets(cut_off(scene))
    assert not reset.tell_first


def test_what_cannot_be_stopped_is_a_failure_before_the_machine_is_gone() -> None:
    scene = Scene().own("n2", epoch=5, since_wall=WALL - 4000).status("n2", 5)
    status = scene.group_status["n2", "web"]
    scene.group_status["n2", "web"] = status.model_copy(update={"stuck": "it does not go"})
    told = verdict(scene.decide())
    assert told is not None
    assert told.phase is Phase.BLOCKED
    assert [f.kind for f in told.failures] == [FailureKind.STUCK]
    assert told.next_command == "clusterctl fence n2"


def test_a_group_that_ends_one_server_after_the_other_is_slowed_down() -> None:
    scene = Scene().own("n3", epoch=3, since_wall=WALL - 5).fenced("n3").no_session("n3")
    scene.silence("n3")
    lost = losses(True, True)
    scene.put("verdicts", "web", Verdict(group="web", phase=Phase.ONLINE, failures=lost))
    scene.settle()
    assert granted(scene.decide()) is None
    assert granted(scene.at(5).decide()) is not None


def test_a_server_that_is_lost_after_a_good_run_is_no_failure_of_the_group() -> None:
    scene = Scene().own("n3", epoch=3, since_wall=WALL - 500).fenced("n3").no_session("n3")
    scene.silence("n3")
    new, told = granted(scene.decide()), verdict(scene.decide())
    assert new is not None
    assert told is None


# -- what came up before -----------------------------------------------------------------------


def test_a_grant_remembers_what_came_up_and_forgets_what_has_changed() -> None:
    scene = Scene().resource("site").resource("exporter").own("n2", epoch=5, proven={"gone": "x"})
    scene.status("n2", 5, site="active", exporter="failed").release("n2", epoch=5)
    new = granted(scene.decide())
    assert new is not None
    assert set(new.proven or {}) == {"site"}


def test_a_group_that_was_applied_again_remembers_its_next_failure() -> None:
    scene = Scene().own(None, epoch=3, cause="the group was deleted")
    scene.settle()
    owner = scene.tables["ownerships"]["web"].record.owner
    scene.release(owner, epoch=4, cause="failed: no license")
    new = granted(scene.decide())
    assert new is not None
    assert new.owner != owner


def part_of_it_runs(**status: object) -> Scene:
    """n1 and n2 failed to start all of web, so n2 runs what it can; n3 has just come."""
    scene = Scene().own("n2", epoch=3, partial=True, since_wall=WALL - 100).status("n2", 3)
    scene.failed("n1", epoch=1, ago=110).failed("n2", epoch=2, ago=105)
    retries = (Retry(resource="site", reason="not installed"),)
    known = scene.group_status["n2", "web"]
    scene.group_status["n2", "web"] = known.model_copy(update={"retries": retries, **status})
    return scene.session("n3", started_wall=WALL - 1)


def test_a_server_that_may_run_all_of_a_group_gets_it() -> None:
    asked = granted(part_of_it_runs().decide())
    assert asked is not None
    assert asked.releasing


def test_a_group_that_is_whole_stays() -> None:
    assert granted(part_of_it_runs(retries=()).decide()) is None


def test_a_new_resource_with_a_mistake_does_not_move_a_group_that_failed_before() -> None:
    """It runs whole since, but its grant says that a part would do."""
    scene = part_of_it_runs()
    known = scene.tables["verdicts"]["web"].record
    before = tuple(f.model_copy(update={"spec": "without it"}) for f in known.failures)
    scene.put("verdicts", "web", known.model_copy(update={"failures": before}))
    assert granted(scene.decide()) is None
