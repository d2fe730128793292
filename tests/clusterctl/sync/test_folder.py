"""`clusterctl sync DIR` and `override`, as a person types them."""

import fcntl
import json
import os
import subprocess

import pytest

from tests.support.cli.fixtures import KEYS, SPECS, WALL, SteadyClock
from tests.support.sync.fixtures import Site, group


def test_a_refused_set_changes_nothing_and_stays_in_the_status_until_mended(site: Site) -> None:
    assert site.sync().code == 0
    site.save("more.yaml", group("more"))
    site.save("shop.yaml", group("shop").replace("  group: shop", "  group: shoop"))
    assert (site.sync().code, site.last.revision) == (2, 1)
    (warning,) = site.warnings()
    assert "shop.yaml:10:10" in warning
    assert site.cluster.run("sync", "status").code == 1
    site.save("shop.yaml", group("shop"))
    assert "+ group/more" in site.sync().out
    assert (site.last.revision, site.warnings()) == (2, [])
    names = [json.loads(event)["name"] for event in site.cluster.records(KEYS.events).values()]
    assert sorted(names) == ["sync_applied", "sync_applied", "sync_stalled"]


def test_only_the_inventory_is_removed_and_much_of_it_only_with_a_yes(site: Site) -> None:
    site.sync()
    assert site.cluster.run("apply", "-f", site.cluster.file("own.yaml", group("own"))).code == 0
    (site.folder / "shop.yaml").unlink()
    asked = site.sync("--max-removal", "20")
    assert (asked.code, site.last.objects) == (5, 11)
    assert "remove 2 of 9 objects" in asked.out
    assert (site.sync().code, site.last.objects) == (0, 9)
    (site.folder / "cluster.yaml").unlink()
    assert (site.sync("--yes").code, site.last.objects) == (2, 9)


def test_what_runs_is_removed_only_with_a_yes_and_once_it_has_stopped(site: Site) -> None:
    site.cluster.online()
    assert site.sync().code == 0
    site.save("cluster.yaml", "---\n".join(SPECS.split("---\n")[:4]))
    assert "confirming stops them: group/web" in site.sync("--max-removal", "100").out
    assert site.cluster.operations() == []
    site.cluster.answers["stop"] = (True, "but it has started again")
    assert (site.sync("--yes").code, site.last.objects) == (5, 9)
    end = site.cluster._end
    site.cluster._end = lambda *its: (site.cluster.remove(KEYS.group("web")), end(*its))
    assert (site.sync("--yes").code, site.last.objects) == (0, 6)


def test_a_restart_can_be_made_to_wait_for_a_yes(site: Site) -> None:
    site.cluster.online()
    site.save("more.ymal", group("more"))
    first = site.sync("--confirm-stops")
    assert (first.code, "more.ymal  warning: this file looks like a spec" in first.out) == (0, True)
    site.save("cluster.yaml", SPECS.replace("http.server", "other"))
    asked = site.sync("--confirm-stops")
    assert (asked.code, "web-server restarts on n1" in asked.out) == (5, True)


def test_the_files_of_another_cluster_are_refused(site: Site) -> None:
    site.save("cluster.yaml", SPECS.replace("demo", "staging"))
    assert "cluster.yaml:2 is for cluster staging, but this is demo" in site.sync("--yes").out


def test_objects_of_another_source_are_changed_only_with_a_yes(site: Site) -> None:
    site.cluster.applied()
    site.save("cluster.yaml", SPECS.replace("[n1, n2]", "[n2, n1]"))
    assert "objects from another source: group/web" in site.sync().out
    assert site.last.revision == 1
    assert site.sync("--yes").code == 0
    assert "confirmed by" in site.last.message


def test_a_rollback_is_undone_only_on_request(site: Site) -> None:
    site.sync()
    site.save("shop.yaml", group("shop", 7))
    site.sync()
    assert site.cluster.run("rollback", "--to", "1").code == 0
    assert "undo manual changes: resource/shop-app" in site.sync().out
    assert site.last.revision == 3
    assert (site.sync("--revert").code, site.last.revision) == (0, 4)


def test_files_that_are_valid_but_cut_short_are_not_applied(site: Site) -> None:
    whole = group("shop") + "---\n" + group("second")
    site.save("shop.yaml", whole)
    site.sync()
    for cut in (whole[:-3], "", group("shop").removesuffix("    - for-100s\n")):
        site.save("shop.yaml", cut)
        assert "may be truncated" in site.sync("--max-removal", "100").out
    with (site.folder / "shop.yaml").open("w") as file:
        file.write(group("shop"))
        file.flush()
        assert "shop.yaml is open for writing" in site.sync().out
    assert site.last.revision == 1


def test_a_file_that_never_had_a_last_line_end_needs_none(site: Site) -> None:
    for seconds in (1, 2):
        site.save("shop.yaml", group("shop", seconds).rstrip())
        assert (site.sync().code, site.last.revision) == (0, seconds)


@pytest.mark.long
@pytest.mark.skipif(os.geteuid() != 0, reason="mounting needs root")
def test_a_folder_on_a_full_disk_is_not_applied(site: Site) -> None:
    site.sync()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", site.folder], check=True)
    try:
        site.save("cluster.yaml", SPECS)
        for name in ("ballast", "shop.yaml"):
            with pytest.raises(OSError, match="No space"):
                site.save(name, group("shop") * 2000)
        assert "the disk is full" in site.sync().out
        (site.folder / "ballast").unlink()
        assert "shop.yaml is empty" in site.sync().out
    finally:
        subprocess.run(["umount", site.folder], check=True)
    assert site.last.revision == 1


def test_an_override_holds_one_object_and_ends_by_itself(site: Site) -> None:
    run, ref = site.cluster.run, "resource/shop-app"
    site.sync()
    by_hand = site.cluster.file("fix.yaml", group("shop", 7))
    assert run("apply", "-f", by_hand).code == 4
    assert run("override", ref, "--for", "1h", "--reason", "incident").code == 0
    assert run("apply", "-f", by_hand).code == 0
    site.save("more.yaml", group("more"))
    assert (site.sync("--revert").code, site.last.objects) == (0, 11)
    assert "- for-7s" in run("get", ref, "-o", "yaml").out
    assert "incident" in site.warnings(ref)[0]
    assert "incident" in run("override").out
    shown = json.loads(run("sync", "status", "-o", "json").out)
    assert [one["object"] for one in shown["differences"]] == [ref]
    site.cluster.monkeypatch.setattr(SteadyClock, "wall", lambda _: WALL + 3600)
    assert site.sync().code == 0
    assert "- for-100s" in run("get", ref, "-o", "yaml").out
    assert (site.warnings(ref), run("apply", "-f", by_hand).code) == ([], 4)


def test_an_overridden_object_that_left_the_files_goes_when_the_override_ends(site: Site) -> None:
    site.sync()
    site.cluster.run("override", "resource/shop-app", "--reason", "keep")
    site.save("shop.yaml", group("shop").partition("---")[0])
    assert (site.sync().code, site.last.objects) == (0, 9)
    assert site.cluster.run("override", "resource/shop-app", "--end").code == 0
    assert (site.sync().code, site.last.objects) == (0, 8)


def test_suspend_resume_and_forget(site: Site) -> None:
    run = site.cluster.run
    site.sync()
    run("sync", "suspend", "--reason", "audit")
    site.save("more.yaml", group("more"))
    assert (site.sync("--yes").code, site.last.revision) == (5, 1)
    assert "+ group/more" in run("sync", "status").out
    assert "audit" in site.warnings()[0]
    assert (run("sync", "resume").code, run("sync", "now").code, site.sync().code) == (0, 6, 0)
    assert run("sync", "forget").code == 0
    assert run("apply", "-f", site.cluster.file("fix.yaml", group("shop", 7))).code == 0
    assert site.cluster.records(KEYS.sync) == {}


def test_wrong_command_lines_are_refused(site: Site) -> None:
    for line, text in {
        "sync staus": "did you mean 'status'",
        "sync . --git x": "either DIR",
        "sync . --yes": "--once",
        "sync --git x --path ../y": "inside the repository",
        "sync --git https://me:secret@127.0.0.1/x": "credential helper",
        "sync suspend --for 0": "expected 1s",
        "override group/web": "--reason",
        "override group/web --end": "has no override",
    }.items():
        result = site.cluster.run(*line.split())
        assert (result.code, text in result.err, "secret" in result.err) == (2, True, False), line


def test_a_writer_is_found_where_there_are_no_leases(site: Site) -> None:
    site.sync()
    site.cluster.monkeypatch.setattr(fcntl, "F_SETLEASE", 99999)  # which no kernel knows
    with (site.folder / "shop.yaml").open("w") as file:
        print(group("shop", 7), end="", file=file, flush=True)
        assert "shop.yaml is open for writing" in site.sync().out
    with (site.folder / "shop.yaml").open():
        assert (site.sync().code, site.last.revision) == (0, 2)


async def test_a_json_file_that_is_being_written_anew_keeps_its_objects(site: Site) -> None:
    more = {"apiVersion": "clusterctl/v1", "kind": "Group", "metadata": {"name": "a"}, "spec": {}}
    site.save("more.json", json.dumps(more))
    syncer = site.syncer()
    await syncer.step()
    with (site.folder / "more.json").open("w"):
        assert (await syncer.step()).problems == ("more.json is open for writing",)
    assert "Group/a" in (await site.connection().repository.read()).objects
