"""An operator on the survivor of a pair, whose peer has lost its power together with its BMC."""

import json
from collections.abc import Iterator

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab

pytestmark = [*needs_lab, pytest.mark.long]
CONFIRM = ("fence", "confirm", "n2", "--yes-i-mean", "n2")


@pytest.fixture
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with LabUnderTest.running(tmp_path_factory.mktemp("confirm") / "d", "--servers", "2") as made:
        yield made


def await_condition(lab: LabUnderTest, server: str, wanted: str) -> str:
    """Return the next command that `status` names once the server reports this condition."""
    found: dict[str, str] = {}

    def is_shown() -> bool:
        _, out, error = lab.run(server, "clusterctl", "status", "-o", "json")
        print(server, error)
        found.update(json.loads(out or "{}").get("pair") or {})
        return found.get("condition") == wanted

    eventually(is_shown, f"{server} reports {wanted}", 90.0)
    return found["next"]


def test_the_survivor_continues_after_a_confirmation(pair: LabUnderTest) -> None:
    pair.lab("bmc", "n2", "dead")
    pair.lab("crash", "n2")
    assert await_condition(pair, "n1", "fence-failed") == "clusterctl fence confirm n2"
    elsewhere = clusterctl(*CONFIRM, check=False)
    assert (elsewhere.returncode, "on the surviving server" in elsewhere.stderr) == (3, True)

    pair.lab("pause", "n1/agent")
    assert await_condition(pair, "n1", "no-agent") == "systemctl restart clusterctl-agent"
    pair.lab("kill", "n1/agent")
    await_condition(pair, "n1", "fence-failed")
    done = json.loads(pair.output("n1", "clusterctl", *CONFIRM, "-o", "json"))
    assert (done["phase"], done["target"]) == ("done", "server/n2")
    eventually(lambda: clusterctl("status", check=False).returncode == 0, "a quorum", 60.0)
    clusterctl("wait", "server/n2", "--for", "fenced")

    # n2 lacks what n1 has written since, so it must not continue alone.
    pair.lab("crash", "n1")
    pair.lab("bmc", "n2", "ok")
    pair.lab("power", "n2", "on")
    assert "store recover --lost n1" in await_condition(pair, "n2", "not-current")
    code, _, error = pair.run("n2", "clusterctl", "fence", "confirm", "n1", "--yes-i-mean", "n1")
    assert (code, "so it waits" in error) == (5, True)
