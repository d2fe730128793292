"""Synchronised files on a lab: a package update, a mistyped key, and a folder that overflows."""

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, eventually, in_process, needs_lab
from tests.support.monitors.watch import document

pytestmark = [*needs_lab, pytest.mark.long]

INSTALL = r"""mkdir /etc/shop; echo old >/etc/shop/packaged
printf '[db]\r\nsize = %s\nnode = %s\n' $0 $0 >/etc/shop.ini"""
PATHS = [{"path": "/etc/shop"}, {"path": "/etc/shop.ini", "keys": ["db/size", "db/typo"]}]


def ctl(*arguments: str) -> str:
    status, output, errors = in_process(*arguments)
    assert status == 0, f"{arguments}: {errors}{output}"
    return output


def test_local_changes_survive_and_problems_show_without_a_monitor(
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    specs = tmp_path_factory.mktemp("files") / "shop.yaml"
    specs.write_text(
        document("Group", "shop", {"servers": ["n1", "n2"]})
        + document("Resource", "files", {"group": "shop", "type": "config-sync", "paths": PATHS})
    )
    with LabUnderTest.running(specs.parent / "d", shown=[("status",), ("events",)]) as lab:
        for server in ("n1", "n2"):
            lab.output(server, "sh", "-ec", INSTALL, server)
        ctl("apply", "-f", str(specs))
        ctl("wait", "group/shop", "--for", "online", "--timeout", "120s")
        baseline = "/var/lib/clusterctl/config-baselines/files"
        eventually(lambda: lab.run("n2", "test", "-e", baseline)[0] == 0, "n2 has seen its files")

        ctl("drain", "n2")
        lab.output("n2", "sh", "-ec", "echo new >/etc/shop/packaged")
        ctl("undrain", "n2")
        ctl("move", "group/shop", "--to", "n2")
        assert lab.output("n2", "cat", "/etc/shop/packaged") == "new\n"
        assert lab.output("n2", "cat", "-v", "/etc/shop.ini") == "[db]^M\nsize = n1\nnode = n2\n"
        eventually(lambda: "db/typo" in in_process("status")[1], "status names the key")

        lab.output("n1", "sh", "-ec", "cd /etc/shop; touch $(seq 2000)")
        ctl("move", "group/shop", "--to", "n1")
        assert lab.output("n1", "cat", "/etc/shop/packaged", "/etc/shop/2000") == "new\n"
        eventually(lambda: "/etc/shop are" in in_process("status")[1], "status names the folder")
