"""Setup that `test_placement.py` shares with other tests."""

from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.records import Candidate
from tests.support.decide.build import Scene


def found(scene: Scene, group: str = "web", **more: object) -> tuple[Candidate, ...]:
    verdict = scene.tables["verdicts"].get(group)
    failures = verdict.record.failures if verdict else ()
    snapshot = scene.snapshot()
    return candidates(snapshot, group, Placing(failures=failures, **more))  # type: ignore[arg-type]


def chosen(scene: Scene, **more: object) -> str | None:
    candidate = choose(found(scene, **more))
    return candidate.server if candidate else None


def reason(scene: Scene, server: str, **more: object) -> str:
    return next(c.reason for c in found(scene, **more) if c.server == server)
