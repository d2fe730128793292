"""Clocks that are wrong by a day, ahead or behind, neither keep a group down nor harm it."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.support.faults import marks
from tests.system.everyday.documents import group, program
from tests.system.everyday.everyday_cluster import PATIENCE_S, EverydayCluster

pytestmark = marks.long

DAY_S = 86400
OFFSET = "/run/clusterctl/wall-offset"
SWITCH = "/srv/licence"


@contextmanager
def clock_of(cluster: EverydayCluster, offset_s: int, *servers: str) -> Iterator[None]:
    """These servers' clocks are wrong by so much; then they are right again."""
    for server in servers:
        cluster.on(server, "sh", "-c", f"echo {offset_s} > {OFFSET}")
    try:
        yield
    finally:
        for server in servers:
            cluster.on(server, "rm", "-f", OFFSET)


def apply_licensed(cluster: EverydayCluster, *servers: str, free: bool = False) -> None:
    """A group that runs only while the file SWITCH is there, which all servers see."""
    cluster.on("n1", *(["touch"] if free else ["rm", "-f"]), SWITCH)
    ask = f"test -e {SWITCH}"
    run = f"{ask} || exit 1; while {ask}; do sleep 0.1; done"
    cluster.apply(
        group("cad", *servers), program("cad-job", "cad", "sh", "-c", run, startGrace="500ms")
    )


@pytest.mark.parametrize("offset_s", [DAY_S, -DAY_S], ids=["ahead", "behind"])
def test_a_group_that_failed_under_a_wrong_clock_comes_back_after_it_is_put_right(
    calm: EverydayCluster, offset_s: int
) -> None:
    """The coordinator stamps failures and next tries with its own clock."""
    with clock_of(calm, offset_s, calm.coordinator()):
        apply_licensed(calm)
        calm.wait_failures("cad-job", 4, servers=3)
    calm.on("n1", "touch", SWITCH)
    calm.wait_group(name="cad", timeout_s=PATIENCE_S)


@pytest.mark.parametrize("offset_s", [DAY_S, -DAY_S], ids=["ahead", "behind"])
def test_a_group_comes_back_while_the_coordinators_clock_is_wrong(
    calm: EverydayCluster, offset_s: int
) -> None:
    """It failed before the clock was set, and is free again after that."""
    apply_licensed(calm)
    calm.wait_failures("cad-job", 4, servers=3)
    with clock_of(calm, offset_s, calm.coordinator()):
        calm.on("n1", "touch", SWITCH)
        calm.wait_group(name="cad", timeout_s=PATIENCE_S)


def test_servers_whose_clocks_differ_by_days_give_a_group_to_each_other(
    calm: EverydayCluster,
) -> None:
    with clock_of(calm, DAY_S, "n1"), clock_of(calm, -DAY_S, "n2"):
        apply_licensed(calm, "n1", "n2", free=True)
        calm.wait_group(name="cad", on="n1")
        for server in ("n2", "n1"):
            calm.ctl("move", "group/cad", "--to", server)
            calm.wait_group(name="cad", on=server)


def test_a_coordinator_with_the_right_clock_takes_over_from_one_a_day_ahead(
    cluster: EverydayCluster,
) -> None:
    """What the old one wrote is from the future: it must not put off the next try for a day."""
    old = cluster.coordinator()
    with clock_of(cluster, DAY_S, old):
        apply_licensed(cluster, *(name for name in cluster.servers if name != old))
        cluster.wait_failures("cad-job", 5, servers=2)
        boot = cluster.boots()[old]
        cluster.break_("crash", old)
        cluster.wait_new_boot(old, boot)
    cluster.on("n1", "touch", SWITCH)
    cluster.wait_group(name="cad", timeout_s=PATIENCE_S)
