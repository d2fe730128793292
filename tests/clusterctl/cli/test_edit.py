"""edit, set, earlier revisions, drift, and the ways to name objects."""

import errno
import json
import shlex
from pathlib import Path
from unittest.mock import Mock

import pytest

from clusterctl.cli.commands.edit import Draft
from reconciler.decide.records import ServerStatus
from reconciler.decide.records.sync import SyncStatus
from tests.support.cli.check_setup import PARTS
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster

GROUP = PARTS[4]


@pytest.fixture(autouse=True)
def _drafts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("VISUAL", "sed -i s/n2/n3/")


def text_of(cluster: FakeCluster) -> str:
    return cluster.run("get", "group/web", "-o", "yaml").out


def drafts(cluster: FakeCluster) -> list[Path]:
    return list(cluster.directory.glob("clusterctl-edit-*/*"))


def test_set_keeps_the_text_and_history_shows_the_change(cluster: FakeCluster) -> None:
    assert cluster.applied().run("set", "web", "failover.maxFailures=5", "labels.v=1.10").code == 0
    labelled = GROUP.replace("web}", 'web, labels: {v: "1.10"}}')
    assert text_of(cluster) == labelled + "  failover:\n    maxFailures: 5\n"
    assert cluster.run("get", "group/web", "--rev", "1").out == GROUP
    assert cluster.run("history").out.splitlines()[1].endswith("~ group/web")
    assert "maxFailures: 3 → 5" in cluster.run("history", "r2").out
    assert "maxFailures: 5 → 3" in cluster.run("diff", "--rev", "r2..r1").out
    assert [cluster.run("diff", "--rev", span).code for span in ("2", "0..", "9", "x")] == [
        0,
        1,
        2,
        2,
    ]


def test_set_refuses_what_apply_would_and_what_does_nothing(cluster: FakeCluster) -> None:
    cluster.applied()
    for word, said in {
        "sevrers=[n1]": "did you mean 'servers'",
        "sevrers-": "did you mean 'servers'",
        "servers[0]=n9": "there is no Server 'n9'",
        "servers=": "expected a list",
        "metadata.name=shop": "kind and name cannot change",
    }.items():
        result = cluster.run("set", "group/web", word)
        assert (result.code, said in result.err) == (2, True), result.err
    assert text_of(cluster) == GROUP


def test_an_edit_is_applied_or_kept(cluster: FakeCluster) -> None:
    assert cluster.applied().run("edit", "web").code == 0
    assert cluster.run("edit", "web").out == "group/web unchanged\n"
    assert (text_of(cluster), drafts(cluster)) == (GROUP.replace("n2", "n3"), [])
    cluster.monkeypatch.setenv("VISUAL", "sed -i s/n3/n9/")
    result = cluster.run("edit", "web")
    (kept,) = drafts(cluster)
    assert (result.code, f"{kept}:5:" in result.err, "n9" in kept.read_text()) == (2, True, True)


def test_a_mistake_leads_back_into_the_editor(cluster: FakeCluster) -> None:
    cluster.applied().monkeypatch.setattr("clusterctl.cli.commands.edit.on_terminal", lambda: True)
    cluster.monkeypatch.setenv("VISUAL", "sed -i -e s/n9/n3/ -e s/n2/n9/")
    result = cluster.run("edit", "web", stdin=b"\n")
    assert (result.code, "no Server 'n9'" in result.err) == (0, True)
    assert (text_of(cluster), drafts(cluster)) == (GROUP.replace("n2", "n3"), [])


def test_the_second_of_two_people_sees_both_versions(cluster: FakeCluster) -> None:
    edit = Draft.open

    def outrun(self: Draft, editor: list[str]) -> None:
        cluster.run("set", "web", "startup=manual")
        edit(self, editor)

    cluster.applied().monkeypatch.setattr(Draft, "open", outrun)
    result = cluster.run("edit", "web")
    theirs, _, yours = result.err.partition("\nyours:")
    assert (result.code, "+  startup: manual" in theirs) == (4, True)
    assert "+  servers: [n1, n3]" in yours
    assert "manual" in text_of(cluster)
    take_mine = yours.partition("apply your version: clusterctl")[2].splitlines()[0]
    assert cluster.run(*shlex.split(take_mine)).code == 0
    assert text_of(cluster) == GROUP.replace("n2", "n3")


def test_scripts_stay_with_their_object(cluster: FakeCluster) -> None:
    cluster.applied().file("bin/run.sh", "#!/bin/sh\necho kept\n")
    script = "script, start: {file: bin/run.sh}, stop: {file: bin/run.sh}} # n2\n"
    cluster.run("apply", cluster.file("s.yaml", PARTS[6].partition("application")[0] + script))
    assert cluster.run("edit", "web-server").out.endswith("r3\n")
    assert cluster.run("set", "web-server", "startTimeout=9s").out.endswith("r4\n")
    shown = cluster.run("get", "all", "-o", "json").out
    assert "echo kept" in shown
    assert cluster.run("check", "-", stdin=shown.encode()).code == 0


def test_what_follows_git_is_not_edited_behind_its_back(cluster: FakeCluster) -> None:
    cluster.run("apply", cluster.file("a.yaml", SPECS), "--source", "sync")
    cluster.put(KEYS.sync_status, SyncStatus(syncer="gone", origin="/srv/site", source="sync"))
    for words in (("edit", "web"), ("apply", cluster.file("b.yaml", GROUP + "# x\n"))):
        result = cluster.run(*words)
        assert (result.code, "clusterctl override group/web" in result.err) == (4, True)
    assert "cannot be determined now: no sync process is running" in cluster.run("drift").out


def test_spec_drift_and_state_drift_are_apart(cluster: FakeCluster) -> None:
    path = cluster.online().file("a.yaml", SPECS)
    for name in ("n1", "n2", "n3"):
        status = ServerStatus(server=name, boot_id="", incarnation="", revision=1 + (name != "n3"))
        cluster.put(KEYS.server_status(name), status)
    assert cluster.run("drift", path).code == 0
    cluster.run("set", "web", "servers=[n2]")
    result = cluster.run("drift", path, "-o", "json")
    shown = json.loads(result.out)
    assert (result.code, [one["object"] for one in shown["spec"]["differences"]]) == (
        1,
        ["group/web"],
    )
    found = {one["object"]: one["found"] for one in shown["state"]}
    assert found == {"server/n3": "at r1", "group/web": "on n1"}


def test_objects_are_named_by_labels_and_bare_names(cluster: FakeCluster) -> None:
    cluster.online().run("set", "web-ip", "labels.tier=front")
    for selector, name in {
        "tier in (a, front),!old": "web-ip",
        "tier!=front": "web-server",
    }.items():
        assert cluster.run("get", "res", "-l", selector, "-o", "name").out == f"resource/{name}\n"
    assert "\n\nRESOURCE " in cluster.run("get", "all").out
    assert cluster.run("why", "web").out == cluster.run("why", "group/web").out != ""
    assert cluster.run("wait", "web", "server/n1", "--for", "online").out.count("online") == 2
    assert cluster.run("wait", "web", "group/db", "--for", "online", "--timeout", "20ms").code == 7


def test_a_shell_completes_live_names(cluster: FakeCluster) -> None:
    def completed(line: str) -> list[str]:
        cluster.monkeypatch.setenv("COMP_WORDS", f"clusterctl {line}")
        cluster.monkeypatch.setenv("COMP_CWORD", str(line.count(" ") + 1))
        result = cluster.run()
        assert result.err == ""
        return result.out.replace("plain,", "").split()

    cluster.applied().monkeypatch.setenv("_CLUSTERCTL_COMPLETE", "bash_complete")
    cluster.monkeypatch.setattr("clusterctl.cli.completion.REPLY_TIMEOUT_S", 30.0)
    assert completed("move ") == ["web"]
    assert completed("move web --to ") == ["n1", "n2", "n3"]
    assert (completed("why gr"), completed("get gr")) == (["group/web"], ["groups"])
    cluster.store_errors.append(PermissionError())
    assert completed("move ") == []


def test_explain_lists_types_fits_the_terminal_and_ends_with_an_example(
    cluster: FakeCluster,
) -> None:
    assert "resource/floating-ip\n" in cluster.run("explain").out
    assert "installed: application" in cluster.run("explain", "resource/nginx").err
    cluster.monkeypatch.setenv("COLUMNS", "50")
    text, _, example = cluster.run("explain", "resource/fip").out.partition("Example:")
    assert max(map(len, text.splitlines())) <= 50
    assert "type: floating-ip" in example


def test_describe_takes_a_bare_name(cluster: FakeCluster) -> None:
    assert cluster.online().run("describe", "web").out.startswith("group/web ")
    assert "did you mean 'web-server'" in cluster.run("describe", "web-sever").err


def test_a_full_disk_is_named_and_leaves_nothing_behind(cluster: FakeCluster) -> None:
    path = cluster.applied().file("a.yaml", GROUP.replace("kind: ", "kind:\t"))
    before = set(cluster.directory.iterdir())
    cluster.monkeypatch.setattr("os.fchmod", Mock(side_effect=OSError(errno.ENOSPC, "full")))
    assert cluster.run("convert", path, "--in-place").err == f"{path}: full\n"
    assert cluster.run("edit", "web").err.startswith(f"{cluster.directory}: full\n")
    assert set(cluster.directory.iterdir()) == before


def test_ctrl_c_in_the_editor_keeps_the_edit(cluster: FakeCluster) -> None:
    cluster.applied().monkeypatch.setenv("VISUAL", "sh -c 'echo >> $0; kill -INT $$'")
    assert (cluster.run("edit", "web").code, len(drafts(cluster))) == (130, 1)
