"""Self-fencing: what a server promises, and when the coordinator may rely on it."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import Write
from reconciler.decide.local.rights import may_activate
from reconciler.decide.records import Hold, OperationKind, OperationPhase, Phase, Proof
from reconciler.decide.servers.expiry import has_unreadable_deadlines, longest_deadlines
from reconciler.decide.servers.promises import FEATURE, needs_self_fencing
from tests.reconciler.decide.expiry_setup import PROOFS, WAIT, D, W, takeover
from tests.reconciler.decide.promises_setup import lost, owner, promised, proof, with_mirror
from tests.support.decide.build import KEYS, Scene, boot, written


def hold(made: Scene) -> Scene:
    return made.put(
        "holds", "n2", Hold(server="n2", boot_id=boot("n2"), id="1", for_s=1, until_wall=0)
    )


def test_an_ordinary_group_with_a_mirror_fails_over() -> None:
    made = lost()
    write = next(w for w in made.decide().writes if w.key == KEYS.group("web"))
    assert (write.record.owner, write.record.proof) == ("n3", Proof.EXPIRED)
    promise = (KEYS.promise("n2"), made.tables["promises"]["n2"].mod_revision)
    assert {(KEYS.session("n2"), 0), (KEYS.hold("n2"), 0), promise} <= set(write.depends)


@pytest.mark.parametrize("early", [{"sessionless_s": WAIT - 1}, {"unheard_s": D + WAIT - 1}])
def test_both_waits_must_be_over(early: dict[str, float]) -> None:
    made = lost(**early)
    assert takeover(made) is None
    verdict = written(made.decide(), KEYS.verdict("web"))
    assert (verdict.phase, "within 10 s" in verdict.reasons[0]) == (Phase.STARTING, True)


def test_no_failover_is_announced_for_an_owner_that_keeps_its_session() -> None:
    for silent_s, phase in ((1.0, Phase.STARTING), (100.0, Phase.BLOCKED)):
        made = lost(unheard_s=silent_s).session("n2")
        made.challenge("n2", age=0.5)
        assert written(made.decide(), KEYS.verdict("web")).phase is phase


VOID: dict[str, Callable[[Scene], object]] = {
    "no promise": lambda made: made.tables["promises"].clear(),
    "another boot": lambda made: promised(made, boot_id="older"),
    "other servers": lambda made: promised(made, servers="others"),
    "virtual watchdog": lambda made: promised(made, hardware=False),
    "virtual profile": lambda made: made.cluster.update(timing={"profile": "virtual"}),
    "acknowledged": lambda made: made.pulse.update(unheard_since={}),
    "session": lambda made: made.session("n2"),
    "hold": hold,
    "unreadable hold": lambda made: made.unreadable.add(KEYS.hold("n2")),
    "degraded": lambda made: made.copies("n2"),
    "no record": lambda made: made.tables["mirrors"].clear(),
    "asynchronous": lambda made: with_mirror(made, "async").group("web", proofs=PROOFS),
    "still asynchronous": lambda made: made.copies("n1", "n2", async_group="web"),
    "no disk": lambda made: made.resources.clear(),
    "not listed": lambda made: made.group("web", proofs=["released", "fenced", "confirmed"]),
}


@pytest.mark.parametrize("change", VOID)
def test_time_proves_nothing(change: str) -> None:
    made = lost()
    assert proof(made) is Proof.EXPIRED
    VOID[change](made)
    assert proof(made) is None


def test_a_group_that_lists_the_proof_accepts_a_virtual_watchdog() -> None:
    assert proof(promised(lost(), hardware=False).group("web", proofs=PROOFS)) is Proof.EXPIRED


def test_a_degraded_mirror_is_named_and_a_stop_does_not_free_it() -> None:
    made = lost().copies("n2")
    verdict = written(made.decide(), KEYS.verdict("web"))
    assert (verdict.phase, "data is degraded" in verdict.reasons[-1]) == (Phase.BLOCKED, True)
    made.operation(OperationKind.STOP, "group/web", phase=OperationPhase.RUNNING)
    assert takeover(made).owner == "n2"


def promise_write(made: Scene) -> Write | None:
    decision = made.decide()
    writes = (*decision.own_writes, *decision.writes)
    return next((one for one in writes if one.key == KEYS.promise("n2")), None)


def test_a_promise_is_stored_once_and_depends_on_the_session() -> None:
    made = owner()
    write = promise_write(made)
    assert (write.record.dead_man_s, write.record.watchdog_s) == (D, W)
    assert write.depends == ((KEYS.session("n2"), made.tables["sessions"]["n2"].mod_revision),)
    assert promise_write(promised(made)) is None
    assert longest_deadlines(made.snapshot()) == (D, W)


@pytest.mark.parametrize(
    "unable",
    [{"self_fencing": False}, {"self_fencing": None}, {"watchdog_s": 0.0}, {"hardware": False}],
)
def test_nothing_is_promised_that_the_pulse_does_not_keep(unable: dict[str, Any]) -> None:
    assert promise_write(owner(**unable)) is None


@pytest.mark.parametrize(
    "pulse", [{"self_fencing": False}, {"watchdog_s": W + 1}, {"dead_man_s": D + 1}]
)
def test_nothing_starts_against_the_promise(pulse: dict[str, Any]) -> None:
    assert may_activate(promised(owner()).snapshot(), "web", 1) is None
    assert may_activate(promised(owner(**pulse)).snapshot(), "web", 1) is not None


def test_the_pulse_is_bound_until_the_promise_is_withdrawn() -> None:
    made = promised(owner()).group("web", proofs=["released", "fenced"])
    assert needs_self_fencing(made.snapshot())
    assert promise_write(made).record is None
    made.tables["promises"].clear()
    assert not needs_self_fencing(made.snapshot())


def test_a_new_agent_withdraws_nothing_before_it_knows_its_watchdog() -> None:
    assert promise_write(promised(owner(hardware=None))) is None


def test_only_a_server_that_saw_everything_stopped_is_spared_the_reset() -> None:
    made = promised(owner())
    made.proof_at = made.now - D - 0.1
    assert needs_self_fencing(made.snapshot()), "nothing is known of the group yet"
    assert needs_self_fencing(made.local("web", Phase.STOPPING).snapshot())
    assert not needs_self_fencing(made.local("web", Phase.OFFLINE).snapshot())


def test_it_is_deleted_under_an_older_coordinator_too() -> None:
    def deleted(made: Scene) -> bool:
        writes = made.decide().own_writes
        return any(w.key == KEYS.promise("n2") and w.record is None for w in writes)

    made = promised(Scene().session("n2").session("n3", features=(FEATURE,))).lead("n3")
    assert not deleted(made), "that is the coordinator's job"
    assert deleted(made.lead("n2"))


def test_the_promise_of_a_downgraded_agent_is_deleted() -> None:
    made = promised(Scene().session("n2", features=(FEATURE,)))
    assert promise_write(made) is None
    assert promise_write(made.session("n2")).record is None


@pytest.mark.parametrize("key", [KEYS.promise("n2"), KEYS.group("web")])
def test_an_unreadable_promise_or_ownership_may_limit_the_timeouts(key: str) -> None:
    snapshot = owner().local("web", Phase.ONLINE).snapshot()
    assert not has_unreadable_deadlines(replace(snapshot, unreadable={KEYS.promise("n1")}))
    assert has_unreadable_deadlines(replace(snapshot, unreadable={key}))
