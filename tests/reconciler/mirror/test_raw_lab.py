"""A mirror without a file system in a real lab: a move, a power loss, and the disk's deletion."""

import pytest

from tests.support.lab.groups import apply
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.mirror.mirror_lab_setup import SPECS
from tests.support.mirror.mirror_lab_setup import lab as lab
from tests.support.mirror.operator_lab_setup import is_in, online
from tests.support.mirror.pair import usable

pytestmark = [
    pytest.mark.timeout(900),
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

RAW = SPECS.replace("  mountPoint: /srv/data\n  formatConsent: first-build", "  fileSystem: none")
PATH = "/run/clusterctl-devices/data"
WAIT_S = 120.0


def test_its_data_follows_the_group(lab: LabUnderTest) -> None:
    def shell(node: str, command: str) -> str:
        code, output, errors = lab.run(node, "sh", "-ec", command)
        assert code == 0, errors
        return output

    def serves(node: str) -> None:
        online(node)
        shell(node, f"test -b {PATH}")

    apply(lab, RAW)
    serves("n1")
    is_in("in-sync")
    # A program that the cluster does not know keeps its last write in the page cache.
    shell("n1", f"exec 3>{PATH}; printf first >&3; setsid sleep 600 </dev/null >/dev/null 2>&1 &")
    clusterctl("move", "group/db", "--to", "n2")
    serves("n2")
    assert shell("n1", "ls /run/clusterctl-devices") == ""
    assert shell("n2", f"head -c 5 {PATH}") == "first"
    is_in("in-sync")
    shell("n2", f"printf again | dd of={PATH} conv=fsync")
    lab.lab("power", "n2", "off")
    serves("n1")
    assert shell("n1", f"head -c 5 {PATH}") == "again"
    clusterctl("stop", "resource/data")
    clusterctl("delete", "resource/data", "--yes")
    eventually(lambda: not shell("n1", "ls /run/clusterctl/raw"), "it is released", WAIT_S)
    assert shell("n1", "ls /run/clusterctl-devices") == ""
