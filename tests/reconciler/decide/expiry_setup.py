"""Setup that `test_expiry.py` shares with other tests."""

from reconciler.decide.records import Identity, Ownership
from specs.rules.timing_rules import CLOCK_DRIFT, RESET_S
from tests.support.decide.build import KEYS, Scene, written

PROOFS = ["released", "fenced", "expired", "confirmed"]
D, W = 6.0, 3.0
WAIT = ((D + W) * (1 + CLOCK_DRIFT) + RESET_S) / (1 - CLOCK_DRIFT)


def scene(proofs: list[str] = PROOFS, **own: object) -> Scene:
    """n2 owned `web` under `stop` with an armed watchdog, and nobody can fence it."""
    made = Scene().server("n2", levels=0)
    made.put("identities", "n2", Identity(server="n2", virtual=False))
    made.group("web", onStoreLoss="stop", proofs=proofs)
    terms: dict[str, object] = {"on_store_loss": "stop", "dead_man_s": D, "watchdog_s": W}
    return made.own("n2", epoch=4, **{**terms, **own})


def dead(made: Scene, for_s: float) -> Scene:
    """n2 fell silent, its session ended, and so much time has passed since."""
    made.no_session("n2").at(for_s).silence("n2", since=for_s)
    return made


def takeover(made: Scene) -> Ownership | None:
    record = written(made.decide(), KEYS.group("web"))
    assert record is None or isinstance(record, Ownership)
    return record
