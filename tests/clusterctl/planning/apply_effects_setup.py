"""Setup that `test_apply_effects.py` shares with other tests."""

from reconciler.decide.records import Ownership, Phase, Verdict
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster


def failed(cluster: FakeCluster) -> None:
    """Group web failed on every server, and is tried again in a while."""
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=5, cause="failed 3 times"))
    reasons = (
        "failed 3 times, most recently on n2: no license",
        "the next attempt is at 12:00:00 UTC",
    )
    record = Verdict(
        group="web",
        phase=Phase.FAILED,
        reasons=reasons,
        next_command="clusterctl clear group/web",
        next_try_wall=WALL + 60,
    )
    cluster.put(KEYS.verdict("web"), record)
