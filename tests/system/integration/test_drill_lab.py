"""`fence drill` in a real lab, as an administrator tries it."""

import json
from collections.abc import Iterator

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]
DRILL = ("fence", "drill", "n3", "--yes-i-mean", "n3")


@pytest.fixture
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory, shown = tmp_path_factory.mktemp("drill") / "d", (("status",), ("events",))
    with LabUnderTest.running(directory, "--servers", "3", shown=shown) as made:
        yield made


def last_drill() -> dict[str, str]:
    shown = json.loads(clusterctl("describe", "server/n3", "-o", "json").stdout)
    found: dict[str, str] = shown["status"]["fencing"]["drill"]
    return found


@pytest.mark.timeout(600)
def test_a_drill_switches_a_drained_server_off_and_on(three: LabUnderTest) -> None:
    refused = clusterctl(*DRILL, check=False)
    assert (refused.returncode, "next: clusterctl drain n3" in refused.stderr) == (5, True)
    clusterctl("drain", "n3")
    assert "n3 was powered off by fence level 0 and rejoined" in clusterctl(*DRILL).stdout
    assert last_drill()["result"] == "passed"

    # It goes off, its BMC never confirms that, and nobody waits: it is on again all the same.
    three.lab("bmc", "n3", "says-on")
    clusterctl(*DRILL, "--no-wait")
    eventually(lambda: last_drill()["result"] == "failed", "the drill ends", 120.0)
    assert "still reports power on" in last_drill()["detail"]
    assert three.server("n3")["power"] == "on"
    assert "fence drill n3" in clusterctl("status").stdout
