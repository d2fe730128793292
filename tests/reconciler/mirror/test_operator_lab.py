"""An operator and a mirrored disk in a real lab.

This tests every `clusterctl mirror` command, and the way out when the only good side is lost.
"""

import json
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import SPECS, WAIT_S
from tests.support.mirror.operator_lab_setup import is_in, mirror, online, row, rows
from tests.support.mirror.operator_lab_setup import lab as lab
from tests.support.mirror.pair import usable

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]


# overrides the time-out of all lab tests
@pytest.mark.timeout(900)
def test_an_operator_sees_and_decides(lab: LabUnderTest, tmp_path: Path) -> None:
    specs = tmp_path / "mirror.yaml"
    specs.write_text(SPECS)
    clusterctl("apply", "-f", str(specs))
    online("n1")
    is_in("in-sync")
    row(lab, "n1", "first")

    assert "both sides are identical" in clusterctl("mirror", "verify", "data").stdout
    assert "n1 and n2 have all data" in clusterctl("mirror", "resync", "data", "--full").stdout
    assert "have all data" in clusterctl("mirror", "resync", "data", "--checksum").stdout
    assert "limited to 8MiB/s" in clusterctl("mirror", "limit", "data", "8MiB").stdout
    clusterctl("mirror", "limit", "data", "none")

    clusterctl("mirror", "isolate", "data", "--ttl", "10m", "--why", "backup")
    is_in("alone")
    row(lab, "n1", "second")
    refused = clusterctl("move", "db", "--to", "n2", check=False)
    assert refused.returncode == 5
    assert "only n1 has all acknowledged data" in refused.stderr
    clusterctl("mirror", "rejoin", "data")
    is_in("in-sync")

    clusterctl("mirror", "isolate", "data", "--ttl", "10m")
    is_in("alone")
    row(lab, "n1", "third")
    clusterctl("fence", "n1", "--yes-i-mean", "n1")
    told = "n2: data: only n1 has all acknowledged data"
    eventually(
        lambda: told.split(": ", 1)[1] in clusterctl("why", "group/db", check=False).stdout,
        "the reason is shown",
        WAIT_S,
    )
    blocked = json.loads(clusterctl("get", "group/db", "-o", "json").stdout)[0]["status"]
    assert blocked["phase"] == "blocked"
    assert "promote" not in clusterctl("events").stdout

    unsure = clusterctl("mirror", "promote", "data", "--server", "n2", check=False)
    assert unsure.returncode == 5
    words = ("mirror", "promote", "data", "--server", "n2", "--accept-data-loss")
    clusterctl(*words, "--why", "n1 burnt down")
    online("n2")
    assert rows(lab, "n2") == {"first", "second"}
    found = mirror()
    assert found["givenUp"] == ["n1"]
    assert found["forcedBy"]
    assert "mirror_forced" in clusterctl("events").stdout

    lab.lab("power", "n1", "on")
    is_in("split-brain")
    assert mirror()["next"] == "clusterctl mirror discard data --server n1"
    own = clusterctl("mirror", "discard", "data", "--server", "n2", check=False)
    assert own.returncode == 5
    clusterctl("mirror", "discard", "data", "--server", "n1", "--why", "n2 goes on")
    is_in("in-sync")
    assert "both sides are identical" in clusterctl("mirror", "verify", "data").stdout
    assert mirror()["forcedBy"] is None
    clusterctl("move", "db", "--to", "n1")
    online("n1")
    assert rows(lab, "n1") == {"first", "second"}
