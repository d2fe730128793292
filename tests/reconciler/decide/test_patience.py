"""What is decided while a silence is tolerated. `tests/simulation/test_patience.py` has stories."""

from dataclasses import replace
from typing import Any

import pytest

from reconciler.decide.actions import Decision
from reconciler.decide.decide import decide
from reconciler.decide.records import FenceIntent, Ownership, Proof
from reconciler.decide.servers.patience import lost_at, tolerated_until
from tests.reconciler.decide.expiry_setup import takeover
from tests.reconciler.decide.promises_setup import with_mirror
from tests.support.decide.build import KEYS, Scene


def silent(since: float, **group: Any) -> Scene:
    """The owner n2 is silent and has not answered, under the default timing."""
    scene = Scene().group("web", **group).own("n2").silence("n2", since).challenge("n2", age=0.2)
    scene.cluster["timing"] = {}
    return scene


def fences(decision: Decision) -> bool:
    return any(isinstance(write.record, FenceIntent) for write in decision.writes)


def test_the_fence_follows_the_tolerance_at_once() -> None:
    scene = silent(3.9)
    decision = scene.decide()
    assert not fences(decision)
    assert decision.wake_at == pytest.approx(scene.now + 0.1, abs=0.002)
    assert fences(scene.at(0.102).decide())


def test_an_old_heartbeat_of_a_distant_server_is_not_the_start_of_its_silence() -> None:
    snapshot = silent(3600.0).snapshot()
    assert fences(decide(snapshot))
    assert not fences(decide(replace(snapshot, suspected_at={"n2": snapshot.now - 1.0})))


@pytest.mark.parametrize(("ago", "counts"), [(0.1, True), (2.0, False)])
def test_evidence_counts_only_from_this_silence(ago: float, counts: bool) -> None:
    snapshot = silent(1.0).snapshot()
    assert fences(decide(replace(snapshot, read_off_at={"n2": snapshot.now - ago}))) is counts


def test_who_hears_no_majority_counts_from_the_return_of_the_store() -> None:
    def until(scene: Scene, **changes: float) -> float:
        snapshot = replace(scene.snapshot(), **changes)  # type: ignore[arg-type]
        return tolerated_until(snapshot, "n2", scene.now - 8.0) - scene.now

    alone = silent(8.0).silence("n3", 8.0)
    assert until(alone) == -4.0
    assert until(alone, complete_since=alone.now - 1.0) == 3.0
    assert until(alone, proof_at=alone.now - 8.0) == 4.0
    assert until(silent(8.0), complete_since=alone.now - 1.0) == -4.0


def test_a_silent_coordinator_is_deposed_without_a_fence() -> None:
    decision = silent(0.5).lead("n2").decide()
    assert (decision.take_coordinator, decision.writes) == (True, ())
    assert not silent(0.5).lead("n2").answer("n2").decide().take_coordinator


def test_a_group_without_proofs_moves_at_detection() -> None:
    scene = silent(0.5, proofs=["released", "none"])
    decision = scene.decide()
    (write,) = (one for one in decision.writes if isinstance(one.record, Ownership))
    assert isinstance(write.record, Ownership)
    assert (write.record.owner, write.record.proof, fences(decision)) == ("n1", Proof.NONE, False)
    assert dict(write.depends)[KEYS.session("n2")] == scene.snapshot().sessions["n2"].mod_revision


def test_it_stays_if_a_proof_is_near_its_owner_answers_or_nobody_could_run_it() -> None:
    at_once = silent(0.5, proofs=["released", "none"])
    at_once.cluster["timing"] = {"stallTolerance": "0s"}
    for scene in (
        silent(0.5, proofs=["released", "fenced", "none"]),
        silent(0.5, proofs=["released", "none"]).answer("n2"),
        silent(0.5, proofs=["released", "none"], servers=["n2"]),
        at_once,
    ):
        assert not any(isinstance(write.record, Ownership) for write in scene.decide().writes)


def test_a_group_without_proofs_does_not_wait_after_a_fence() -> None:
    writes = silent(0.5, proofs=["released", "none"]).fenced("n2").decide().writes
    assert [one.record.owner for one in writes if isinstance(one.record, Ownership)] == ["n1"]


def test_a_mirror_waits_for_a_silent_side_until_it_is_fenced() -> None:
    scene = silent(1.0)
    assert lost_at(scene.snapshot(), "n2") == pytest.approx(scene.now + 3.0)
    assert lost_at(scene.slot("n2").snapshot(), "n2") < scene.now


@pytest.mark.parametrize("mode", ["sync", "async"])
def test_a_stall_does_not_take_a_disk_from_its_owner(mode: str) -> None:
    scene = with_mirror(silent(0.5, proofs=["released", "none"]).server("n2", levels=0), mode)
    assert takeover(scene) is None
    assert takeover(scene.no_session("n2").silence("n2", 24.0)).proof is Proof.NONE
