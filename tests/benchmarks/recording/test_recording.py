"""An OCF agent gets the same calls from clusterctl as from Pacemaker, except as listed."""

from pathlib import Path

import pytest

from tests.benchmarks import pacemaker
from tests.benchmarks.recording import story
from tests.benchmarks.recording.calls import unexplained
from tests.benchmarks.recording.differences import ACCEPTED
from tests.support.lab.lab_under_test import missing


@pytest.mark.long
@pytest.mark.integration
@pytest.mark.timeout(1200)
@pytest.mark.skipif(bool(missing()), reason=missing() or "a lab can be made")
@pytest.mark.skipif(not pacemaker.is_installed(), reason="needs pacemaker and fence-agents")
def test_each_difference_from_pacemaker_is_listed(tmp_path: Path) -> None:
    theirs, ours = story.under_pacemaker(), story.under_clusterctl()
    (tmp_path / "pacemaker").write_text(theirs)
    (tmp_path / "clusterctl").write_text(ours)
    found = unexplained(theirs, ours, ACCEPTED)
    assert not found, f"the recordings are in {tmp_path}\n{found}"
    for one in ACCEPTED:
        others = [each for each in ACCEPTED if each is not one]
        assert unexplained(theirs, ours, others), f"this difference is gone: {one.reason}"


NOTIFY = "notify\tnotify_type=pre\tnotify_operation=promote\tnotify_slave_uname=n1 n2"
BEGIN_1, BEGIN_2 = (f"{server}\tbegin\t{NOTIFY}" for server in ("n1", "n2"))
END_1, END_2 = (f"{server}\tend\tnotify\tcode=0" for server in ("n1", "n2"))
PROMOTE = "n1\tbegin\tpromote\tnotify_master_uname= "


def differs(*lines: str) -> bool:
    theirs = ("# switchover", BEGIN_1, BEGIN_2, END_1, END_2, PROMOTE)
    return bool(unexplained("\n".join(theirs), "\n".join(("# switchover", *lines)), ACCEPTED))


def test_the_order_within_a_step_or_a_list_is_no_difference() -> None:
    assert not differs(BEGIN_2, END_2, BEGIN_1.replace("n1 n2", "n2 n1"), END_1, PROMOTE)


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param((BEGIN_1, END_1, PROMOTE), id="a call is missing"),
        pytest.param((BEGIN_1, BEGIN_2, END_1, PROMOTE, END_2), id="a step begins early"),
        pytest.param((BEGIN_1, BEGIN_2, END_1, END_2, PROMOTE, PROMOTE), id="a call is repeated"),
        pytest.param((BEGIN_1, BEGIN_2, END_1, END_2, PROMOTE.strip()), id="a space is missing"),
        pytest.param((BEGIN_1, BEGIN_2, END_1, END_2, f"{PROMOTE}\ta=b"), id="a variable is new"),
    ],
)
def test_any_other_difference_is_found(lines: tuple[str, ...]) -> None:
    assert differs(*lines)
