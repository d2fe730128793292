"""`apply` and a resource that may be partly active on a server that could not stop it."""

import pytest

from reconciler.decide.records import (
    FenceOutcome,
    FenceRecord,
    GroupStatus,
    Ownership,
    Release,
    Retry,
    Withheld,
)
from tests.support.cli.apply_setup import NEW
from tests.support.cli.fixtures import KEYS, SPECS

ADDRESS = next(one for one in SPECS.split("---\n") if "name: web-ip" in one)
REGROUPED = ADDRESS.replace("group: web", "group: db")
RENAMED = ADDRESS.replace("name: web-ip", "name: web-address")


@pytest.fixture
def online(cluster):
    assert cluster.online().run("apply", "-f", cluster.file("new.yaml", NEW)).code == 0
    return cluster


def change(cluster, key, kind, **fields):
    record = kind.from_bytes(cluster.records(key)[key])
    cluster.put(key, record.model_copy(update=fields))


def report_inactive(cluster, **fields):
    key = KEYS.group_status("n1", "web")
    resources = GroupStatus.from_bytes(cluster.records(key)[key]).resources
    inactive = tuple(one.model_copy(update={"state": "inactive"}) for one in resources)
    change(cluster, key, GroupStatus, resources=inactive, **fields)


def withheld_by_the_owner(cluster, boot_id):
    report_inactive(cluster)
    withheld = (Withheld(resource="web-ip", spec="", server="n2", boot_id=boot_id),)
    change(cluster, KEYS.group("web"), Ownership, withheld=withheld, stopped_resources=("web-ip",))


def left_by_a_stop(cluster, boot_id):
    change(cluster, KEYS.group("web"), Ownership, owner=None)
    release = Release(group="web", epoch=3, server="n2", boot_id=boot_id, left=("web-ip",))
    cluster.put(KEYS.release("web"), release)


def regroup(cluster, *options):
    return cluster.run("apply", "-f", cluster.file("moved.yaml", REGROUPED), *options)


@pytest.mark.parametrize("options", [(), ("--stop", "--yes")])
@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
def test_it_does_not_change_its_group(online, leave, options):
    leave(online, "boot-n2")
    result = regroup(online, *options)
    assert result.code == 5
    assert "partly active on n2, so it cannot change its group" in result.err


@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
def test_it_changes_its_group_after_a_reboot(online, leave):
    leave(online, "an-earlier-boot")
    assert regroup(online).code == 0


def test_it_changes_its_group_after_a_fence(online):
    left_by_a_stop(online, "boot-n2")
    online.remove(KEYS.session("n2"))
    assert regroup(online).code == 5
    fence = FenceRecord(
        server="n2", covers=("boot-n2",), outcome=FenceOutcome.CONFIRMED_OFF, executor="n1"
    )
    online.put(KEYS.fence("n2"), fence)
    assert regroup(online).code == 0


def test_a_retried_resource_is_stopped_before_it_changes_its_group(online):
    report_inactive(online, retries=(Retry(resource="web-ip", reason="exit code 1"),))
    result = regroup(online)
    assert result.code == 5
    assert "clusterctl stop resource/web-ip" in result.err


def prune(cluster, replacement, *options):
    """Apply all specs, with `replacement` in the place of the address."""
    kept = [one for one in (*SPECS.split("---\n"), NEW) if "web-ip" not in one]
    path = cluster.file("all.yaml", "---\n".join(filter(None, (*kept, replacement))))
    return cluster.run("apply", "-f", path, "--prune", *options)


def is_specified(cluster):
    return cluster.run("get", "resource/web-ip").code == 0


@pytest.mark.parametrize("options", [(), ("--stop", "--yes")])
@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
def test_it_is_not_renamed(online, leave, options):
    leave(online, "boot-n2")
    result = prune(online, RENAMED, *options)
    assert result.code == 5
    assert "resource/web-ip may be partly active on n2, so web-address cannot" in result.err
    assert is_specified(online)


@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
@pytest.mark.parametrize("replacement", [RENAMED, ""])
def test_it_is_renamed_or_deleted_after_a_reboot(online, leave, replacement):
    leave(online, "an-earlier-boot")
    assert prune(online, replacement).code == 0
    assert not is_specified(online)


@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
def test_its_deletion_needs_a_confirmation(online, leave):
    leave(online, "boot-n2")
    for result in (prune(online, ""), online.run("delete", "resource/web-ip")):
        assert result.code == 5
        assert "check that nothing of it runs there" in result.err
    assert is_specified(online)
    confirmed = online.run("delete", "resource/web-ip", "--yes")
    assert confirmed.code == 0
    assert "may be partly active on n2" in confirmed.err
    assert not is_specified(online)


@pytest.mark.parametrize("replacement", [RENAMED, ""])
def test_it_stays_if_the_stop_for_its_removal_leaves_it_behind(online, replacement):
    async def stop(*_):
        left_by_a_stop(online, "boot-n2")

    online.monkeypatch.setattr("clusterctl.planning.apply._stop", stop)
    result = prune(online, replacement, "--stop", "--yes")
    assert result.code == 5
    assert "resource/web-ip may be partly active on n2" in result.err
    assert is_specified(online)


def test_a_confirmed_deletion_goes_on_after_its_stops(online):
    async def stop(*_):
        stopped.append(True)
        change(online, KEYS.group("web"), Ownership, owner=None)

    stopped, withheld = [], (Withheld(resource="web-ip", spec="", server="n2", boot_id="boot-n2"),)
    change(online, KEYS.group("web"), Ownership, withheld=withheld)
    online.monkeypatch.setattr("clusterctl.planning.apply._stop", stop)
    assert prune(online, "", "--stop", "--yes").code == 0
    assert stopped
    assert not is_specified(online)


@pytest.mark.parametrize("leave", [withheld_by_the_owner, left_by_a_stop])
@pytest.mark.parametrize("group", ["web", "db"])
def test_a_new_resource_beside_it_needs_a_confirmation(online, leave, group):
    text = RENAMED.replace(".100", ".123").replace("group: web", f"group: {group}")
    path = online.file("more.yaml", text)
    leave(online, "boot-n2")
    result = online.run("apply", "-f", path)
    assert result.code == 5
    assert "not the same workload as web-address" in result.err
    assert online.run("apply", "-f", path, "--yes").code == 0


def test_other_changes_beside_it_need_no_confirmation(online):
    withheld_by_the_owner(online, "boot-n2")
    assert online.run("set", "resource/web-ip", "address=10.77.2.123/24").code == 0


@pytest.mark.parametrize(("replacement", "code"), [(RENAMED, 5), ("", 0)])
def test_a_retried_resource_is_renamed_only_with_a_confirmation(online, replacement, code):
    report_inactive(online, retries=(Retry(resource="web-ip", reason="exit code 1"),))
    result = prune(online, replacement)
    assert result.code == code
    assert ("may be partly active on n1" in result.err) == bool(code)
    assert prune(online, replacement, "--yes").code == 0


def test_a_new_resource_beside_a_retried_one_needs_no_confirmation(online):
    report_inactive(online, retries=(Retry(resource="web-ip", reason="exit code 1"),))
    path = online.file("more.yaml", RENAMED.replace(".100", ".123"))
    assert online.run("apply", "-f", path).code == 0


def test_a_server_that_never_started_it_is_not_blamed(online):
    withheld_by_the_owner(online, "an-earlier-boot")
    left_by_a_stop(online, "boot-n2")
    assert prune(online, RENAMED).code == 0
