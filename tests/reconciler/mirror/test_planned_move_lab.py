"""A planned move of an asynchronous mirror in a real lab loses nothing.

If not everything can be handed over, the group stays where its data is.
"""

from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import SPECS, _is_mounted
from tests.support.mirror.mirror_lab_setup import lab as lab
from tests.support.mirror.operator_lab_setup import is_in, mirror, online, row, rows
from tests.support.mirror.pair import usable

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

ASYNC = SPECS.replace("  stopTimeout: 60s\n", "  stopTimeout: 20s\n") + (
    "  mode: async\n  queueLimit: 32MiB\n  peerTimeout: 60s\n"
)
ENGINES = (
    "for p in /proc/[0-9]*; do grep -qs 'reconciler[.]mirror' $p/cmdline && echo ${p#/proc/}; done"
)


def signal_engine(lab: LabUnderTest, node: str, name: str) -> None:
    code, _, errors = lab.run(node, "sh", "-c", f"kill -{name} $({ENGINES})")
    assert code == 0, errors


# overrides the time-out of all lab tests
@pytest.mark.timeout(900)
def test_a_tail_that_cannot_be_handed_over_keeps_the_group(
    lab: LabUnderTest, tmp_path: Path
) -> None:
    specs = tmp_path / "mirror.yaml"
    specs.write_text(ASYNC)
    clusterctl("apply", "-f", str(specs))
    online("n1")
    is_in("in-sync")
    row(lab, "n1", "first")
    signal_engine(lab, "n2", "STOP")
    try:
        row(lab, "n1", "tail")
        moved = clusterctl("move", "db", "--to", "n2", "--timeout", "150s", check=False)
        assert moved.returncode == 6, moved.stderr
        online("n1")
        assert mirror()["holders"] == ["n1"]
        assert rows(lab, "n1") == {"first", "tail"}
    finally:
        signal_engine(lab, "n2", "CONT")
    is_in("in-sync")
    row(lab, "n1", "last")
    clusterctl("move", "db", "--to", "n2")
    online("n2")
    assert rows(lab, "n2") == {"first", "tail", "last"}


@pytest.mark.timeout(900)
def test_a_drain_loses_nothing_when_the_agent_dies_during_the_stop(
    lab: LabUnderTest, tmp_path: Path
) -> None:
    specs = tmp_path / "mirror.yaml"
    specs.write_text(ASYNC)
    clusterctl("apply", "-f", str(specs))
    online("n1")
    is_in("in-sync")
    signal_engine(lab, "n2", "STOP")
    try:
        row(lab, "n1", "tail")
        clusterctl("drain", "n1", "--no-wait")
        eventually(lambda: not _is_mounted(lab, "n1"), "n1 has unmounted the disk")
        lab.lab("kill", "n1/agent")
    finally:
        signal_engine(lab, "n2", "KILL")  # the writes in its socket are gone
    online("n2")
    assert rows(lab, "n2") == {"tail"}
