"""`stallTolerance` on real processes. It is long, so that no verdict depends on the machine."""

import time
from collections.abc import Iterator

import pytest

from tests.support.faults.cluster_under_test import ClusterUnderTest, now_wall
from tests.support.lab.lab_under_test import needs_lab
from tests.support.mirror.mirror_lab_setup import SPECS as MIRROR
from tests.support.mirror.pair import usable

pytestmark = [
    pytest.mark.timeout(500),
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

TOLERANCE_S = 30.0
FAULT_S = 7.0
"""Longer than the dead-man time and the mirror's time-out where no stall is tolerated."""
HARM = ("fence_requested", "group_granted", "resource_started", "dead_man_fired", "server_silent")


@pytest.fixture(scope="module")
def patient(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ClusterUnderTest]:
    options = ("--profile", "virtual", "--stall-tolerance", str(TOLERANCE_S))
    made = ClusterUnderTest.start(tmp_path_factory.mktemp("stalls") / "d", 3, *options)
    try:
        made.apply_group()
        path = made.lab.directory / "mirror.yaml"
        path.write_text(MIRROR)
        made.ctl("apply", str(path))
        made.wait_group(on="n1")
        made.beats_on("n1")
        made.wait_group(on="n1", name="db")
        made.wait_event("mirror_record_changed", 0.0, servers=["n1", "n2"])
        yield made
        made.assert_safe()
    finally:
        made.down()


@pytest.mark.parametrize(("fault", "server"), [("pause", "n1"), ("pause", "n2"), ("cut", "n1")])
def test_a_stall_or_link_loss_costs_nothing(
    patient: ClusterUnderTest, fault: str, server: str
) -> None:
    began, life = now_wall(), patient.last_run()
    patient.break_(fault, server, *(("--network", "all") if fault == "cut" else ()))
    time.sleep(FAULT_S)
    patient.break_(*(("heal",) if fault == "cut" else ("resume", server)))
    patient.wait_servers()
    patient.beats_on("n1")
    patient.beats_for(2.0)
    assert patient.last_run().pid == life.pid
    assert patient.events("server_suspected", since=began)
    assert not patient.events(*HARM, since=began), patient.story()
    mirrored = [one for one in patient.events(since=began) if one["event"].startswith("mirror_")]
    assert not mirrored, patient.story()


def test_a_bmc_that_reads_off_ends_the_wait(patient: ClusterUnderTest) -> None:
    began = now_wall()
    patient.break_("power", "n1", "off")
    patient.wait_group(not_on="n1")
    patient.wait_group(on="n2", name="db")
    suspected = patient.wait_event("server_suspected", began, server="n1")
    fenced = patient.wait_event("fence_requested", began, server="n1")
    assert fenced["at_wall"] - suspected["at_wall"] < TOLERANCE_S / 2
