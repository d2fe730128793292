"""A paused virtual machine stops its watchdog too, so only a disk makes time a proof there."""

from collections.abc import Callable

import pytest

from reconciler.decide.records import Identity, Phase, Proof
from specs.rules.proof_rules import PAUSABLE
from tests.reconciler.decide.expiry_setup import PROOFS, WAIT, dead, scene
from tests.reconciler.decide.promises_setup import lost, owner, promised, proof
from tests.support.decide.build import KEYS, Scene, boot, written


def reported(made: Scene) -> Scene:
    return made.put("identities", "n2", Identity(server="n2", virtual=True, boots=(boot("n2"),)))


SIGNS: dict[str, Callable[[Scene], object]] = {
    "reported": reported,
    "profile": lambda made: made.cluster.update(timing={"profile": "virtual"}),
    "older agent": lambda made: made.put("identities", "n2", Identity(server="n2")),
    "oldest agent": lambda made: made.tables["identities"].clear(),
    "unreadable": lambda made: made.unreadable.add(KEYS.identity("n2")),
}


def listed() -> Scene:
    return promised(lost(), hardware=False).group("web", proofs=PROOFS)


@pytest.mark.parametrize("sign", SIGNS)
@pytest.mark.parametrize("policy", ["keep", "stop"])
def test_a_group_without_a_disk_stays_blocked(sign: str, policy: str) -> None:
    made = listed() if policy == "keep" else dead(scene(), WAIT + 0.1)
    made.resources.clear()
    made.put("identities", "n2", Identity(server="n2", virtual=False))
    assert proof(made) is Proof.EXPIRED
    SIGNS[sign](made)
    assert proof(made) is None


def test_the_verdict_says_why() -> None:
    made = reported(listed())
    made.resources.clear()
    verdict = written(made.decide(), KEYS.verdict("web"))
    assert (verdict.phase, verdict.reasons[-1]) == (Phase.BLOCKED, PAUSABLE)


@pytest.mark.parametrize("sign", SIGNS)
def test_a_disk_that_refuses_the_old_writer_is_enough(sign: str) -> None:
    made = listed()
    SIGNS[sign](made)
    assert proof(made) is Proof.EXPIRED


def test_a_server_reports_it_once_and_a_new_agent_does_not_take_it_back() -> None:
    def report(made: Scene, virtual: bool | None) -> Identity | None:
        made.virtual_watchdog = virtual
        found = (w.record for w in made.decide().own_writes if w.key == KEYS.identity("n2"))
        return next(found, None)

    first = report(owner().machine("n2", ""), True)
    assert (first.virtual, first.boots) == (True, (boot("n2"),))
    assert report(reported(owner()), True) is None
    assert report(reported(owner()), None) is None
    assert report(reported(owner()), False).virtual is False
