"""The campaign of cuts in the middle of writes. `PAIR_CUTS` and `PAIR_SEED` change it."""

import os
import statistics
from pathlib import Path

import pytest

from tests.support.lab.etcd_cluster import RELEASES, Release
from tests.support.spare.cuts import cut_once
from tests.support.spare.rig import running_pair

pytestmark = [pytest.mark.integration, pytest.mark.long]


@pytest.mark.timeout(0)  # every step has its own
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_many_cuts_lose_no_acknowledged_write(tmp_path: Path, release: Release) -> None:
    count, seed = int(os.environ.get("PAIR_CUTS", "300")), int(os.environ.get("PAIR_SEED", "1"))
    cuts = []
    with running_pair(tmp_path, release) as pair:
        for number in range(count):
            cuts.append(cut_once(pair, seed, number))
            print(f"{release}, seed {seed}, cut {number}: {cuts[-1]}", flush=True)
        assert pair.n1.call("read", "cut/") == pair.n2.call("read", "cut/")
    times = [each.writable_s for each in cuts]
    print(
        f"{release}: {count} cuts, {sum(each.acknowledged for each in cuts)} writes, none lost; "
        f"proof to writable: median {statistics.median(times):.2f} s, worst {max(times):.2f} s"
    )
