"""check and convert need no cluster."""

import json
from pathlib import Path

from tests.support.cli.check_setup import PARTS, WEB
from tests.support.cli.fixtures import FakeCluster


def test_files_of_one_service_are_checked_without_a_store(cluster: FakeCluster) -> None:
    cluster.store_errors.append(AssertionError("the store was opened"))
    path = cluster.file("web.yaml", WEB)
    for words in (["check"], ["validate"], ["apply", "--dry-run=client", "-f"]):
        result = cluster.run(*words, path)
        assert (result.code, result.out) == (0, "3 objects, no errors\n")
        assert "not checked: references to servers" in result.err
    assert cluster.run("check", "--strict", path, cluster.file("c.yaml", PARTS[0])).code == 0
    assert cluster.run("check", "--strict", cluster.file("g.yaml", PARTS[4])).code == 1
    group, address, _ = json.loads(cluster.run("check", path, "-o", "json").out)["objects"]
    assert (group["references"], group["spec"]["startup"]) == (["server/n1", "server/n2"], "auto")
    assert (address["references"], address["line"]) == (["group/web"], 7)


def test_references_between_the_files_are_checked(cluster: FakeCluster) -> None:
    path = cluster.file("web.yaml", WEB.replace("group: web", "group: wep", 1))
    result = cluster.run("check", path, "-o", "json")
    (error,) = json.loads(result.out)["errors"]
    assert (result.code, error["code"], error["line"]) == (2, "E0201", 10)


def test_servers_and_networks_come_from_a_saved_get(cluster: FakeCluster) -> None:
    saved = cluster.file("saved.yaml", cluster.applied().run("get", "all", "-o", "yaml").out)
    wrong = cluster.file("web.yaml", WEB.replace("n2", "n9").replace("10.77.2", "10.1.1"))
    assert cluster.run("check", wrong).code == 0
    shown = json.loads(cluster.run("check", wrong, "--against", saved, "-o", "json").out)
    assert ([one["code"] for one in shown["errors"]], shown["notChecked"]) == (
        ["E0201", "E0304"],
        [],
    )


def test_convert_changes_the_form_and_keeps_the_comments(cluster: FakeCluster) -> None:
    good = "# 店\n" + WEB.replace("n2]", "n2]\n  failover: {maxFailures: 2} # two") + "---\n# end\n"
    old = good.replace("floating-ip", "fip").replace("maxFailures", "max_failures")
    data = old.replace(" # two", "\t# two").replace("\n", "\r\n").encode("cp932")
    path = Path(cluster.file("web.yaml", data))
    assert (cluster.run("convert", str(path), "--in-place").code, path.read_bytes()) == (2, data)
    assert cluster.run("convert", str(path), "--in-place", "--encoding", "cp932").code == 0
    assert path.read_bytes() == good.encode()
    as_json = cluster.run("convert", str(path), "-o", "json").out
    back = cluster.run("convert", "-", stdin=as_json.encode()).out
    assert (back.count("---\n"), "  failover:\n    maxFailures: 2\n" in back) == (2, True)


def test_a_broadcast_address_is_known_by_its_prefix(cluster: FakeCluster) -> None:
    result = cluster.run("check", cluster.file("web.yaml", WEB.replace("2.100/", "2.255/")))
    assert (result.code, "broadcast address of 10.77.2.0/24" in result.err) == (2, True)
