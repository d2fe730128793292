"""A held server may be cut off, so what it keeps must stay out of the others' reach."""

import time

import pytest

from reconciler.decide.records import Hold, Ownership
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster


@pytest.mark.parametrize("proof", ["fenced", "none"])
@pytest.mark.parametrize(
    ("server", "left_s", "code"), [("n1", 3600, 5), ("n1", -1, 0), ("n2", 3600, 0)]
)
def test_no_new_way_to_take_over_from_a_held_owner(
    cluster: FakeCluster, proof: str, server: str, left_s: float, code: int
) -> None:
    assert cluster.run("apply", cluster.file("all.yaml", SPECS)).code == 0
    assert cluster.run("set", "group/web", "proofs=[released, confirmed]").code == 0
    cluster.put(KEYS.group("web"), Ownership(group="web", owner="n1", epoch=1, boot_id="b"))
    hold = Hold(server=server, boot_id="b", id="1", for_s=3600, until_wall=time.time() + left_s)
    cluster.put(KEYS.hold(server), hold)
    done = cluster.run("set", "group/web", f"proofs=[released, confirmed, {proof}]")
    assert (done.code, "could run twice while n1" in done.err) == (code, bool(code)), done.err
