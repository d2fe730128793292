"""`adopt`, its dry run, and `release`, against agents that answer as they are told."""

import asyncio
import json

import pytest

from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Identity, OperationKind, Ownership, Session, Withheld
from reconciler.decide.records.readiness import OtherManager, ServerReadiness
from reconciler.decide.records.surveys import FEATURE, Presence, Survey, Surveys
from specs.loading.load import load
from specs.loading.sources import Source
from tests.support.cli.fixtures import KEYS, SPECS, FakeCluster

ONLY_ADDRESS = SPECS.rpartition("---")[0]
THERE = Presence(runs=True, detail="10.77.2.100/24 on eth1")


def beside_keepalived(cluster: FakeCluster, found: Presence = THERE) -> FakeCluster:
    """keepalived has the address on n2."""
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", ONLY_ADDRESS)).code == 0
    specs = specs_of(load([Source("specs.yaml", ONLY_ADDRESS.encode())], cluster.catalogue), 1)
    assert specs is not None
    for name in ("n1", "n2", "n3"):
        session = Session(server=name, boot_id="b", incarnation="i", lease=1, features=(FEATURE,))
        cluster.put(KEYS.session(name), session)
    manager = OtherManager(name="keepalived", items={"address 10.77.2.100": True})
    report = ServerReadiness(server="n2", boot_id="b", managers=(manager,))
    cluster.put(KEYS.server_readiness("n2"), report)
    digest = specs.digest_of("web")
    surveys = {
        "n1": Survey(spec=digest, resources={"web-ip": Presence(runs=False)}),
        "n2": Survey(spec=digest, resources={"web-ip": found}, managers=("keepalived",)),
    }

    async def answer() -> None:
        while True:
            asked = [key.rpartition("/")[2] for key in cluster.records(KEYS.inquiry(""))]
            for name, survey in surveys.items() if asked else ():
                answers = dict.fromkeys(asked, survey)
                cluster.put(KEYS.surveys(name), Surveys(server=name, boot_id="b", answers=answers))
            await asyncio.sleep(0.01)

    cluster.background.append(answer)
    return cluster


def test_a_dry_run_succeeds_beside_the_old_manager_and_requests_nothing(
    cluster: FakeCluster,
) -> None:
    result = beside_keepalived(cluster).run("adopt", "web", "--dry-run")
    assert result.code == 0, result.err
    assert "web-ip n2 running 10.77.2.100/24 on eth1" in " ".join(result.out.split())
    assert "keepalived is still active for group web on n2" in result.out
    assert cluster.operations() == []


def test_a_dry_run_names_each_difference(cluster: FakeCluster) -> None:
    beside_keepalived(cluster, Presence(runs=True, differences=("another prefix",)))
    result = cluster.run("adopt", "web", "--dry-run", "-o", "json")
    assert result.code == 5
    assert json.loads(result.out)["obstacles"] == ["web-ip on n2: another prefix"]


def test_force_still_warns_of_a_withheld_resource(cluster: FakeCluster) -> None:
    left = (Withheld(resource="web-ip", spec="", server="n1", boot_id="b"),)
    beside_keepalived(cluster).put(
        KEYS.group("web"), Ownership(group="web", epoch=1, withheld=left)
    )
    assert cluster.run("adopt", "web", "--dry-run").code == 5
    forced = cluster.run("adopt", "web", "--dry-run", "--force")
    assert forced.code == 0
    assert "warning: web-ip may be partly active on n1" in forced.out
    as_json = cluster.run("adopt", "web", "--dry-run", "--force", "-o", "json")
    assert "may be partly active on n1" in json.loads(as_json.out)["warnings"][0]
    real = cluster.run("adopt", "web", "--force", "--no-wait")
    assert real.code == 0
    assert "warning: web-ip may be partly active on n1" in real.err


def test_a_dry_run_refuses_without_every_server(cluster: FakeCluster) -> None:
    beside_keepalived(cluster).remove(KEYS.session("n1"))
    result = cluster.run("adopt", "web", "--dry-run")
    assert (result.code, "n1 is not online" in result.err) == (5, True)


def test_both_are_operations_of_the_coordinator(cluster: FakeCluster) -> None:
    beside_keepalived(cluster).answers.update(adopt=(True, "adopted"), release=(True, "released"))
    assert cluster.run("adopt", "web").code == cluster.run("release", "web", "--force").code == 0
    asked = {one.kind: one.even_unready for one in cluster.operations()}
    assert asked == {OperationKind.ADOPT: False, OperationKind.RELEASE: True}


def test_nothing_is_stored_that_an_older_agent_could_not_read(cluster: FakeCluster) -> None:
    cluster.online()
    for verb in ("adopt", "release"):
        result = cluster.run(verb, "web")
        assert (result.code, "too old to adopt or release" in result.err) == (5, True)
    assert cluster.operations() == []


def test_a_released_group_is_not_started_beside_an_older_agent(cluster: FakeCluster) -> None:
    cluster.online().put(KEYS.group("web"), Ownership(group="web", epoch=1, left_on="n2"))
    result = cluster.run("start", "web")
    assert (result.code, "too old" in result.err, cluster.operations()) == (5, True, [])


def test_a_running_group_does_not_get_a_released_resource(cluster: FakeCluster) -> None:
    left = Ownership(group="old", epoch=1, left_on="n2", proven={"old-ip": "digest"})
    cluster.online().put(KEYS.group("old"), left)
    head = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: old-ip}\n"
    spec = "spec: {group: web, type: floating-ip, address: 10.77.2.101/24}\n"
    result = cluster.run("apply", "-f", cluster.file("moved.yaml", head + spec))
    assert (result.code, "may run on n2" in " ".join(result.err.split())) == (5, True)


def test_a_released_group_is_not_renamed_beside_an_older_agent(cluster: FakeCluster) -> None:
    left = Ownership(group="old", epoch=1, left_on="n2", proven={"old-ip": "digest"})
    cluster.online().put(KEYS.group("old"), left)
    text = (
        "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: new}\nspec: {}\n---\n"
        "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: old-ip}\n"
        "spec: {group: new, type: floating-ip, address: 10.77.2.101/24}\n"
    )
    result = cluster.run("apply", "-f", cluster.file("renamed.yaml", text))
    assert (result.code, "would start it again" in " ".join(result.err.split())) == (5, True)


@pytest.mark.parametrize(("boots", "expected"), [(("a", "b"), "b"), ((), "before-generation-0")])
def test_a_confirmation_names_the_last_boot_of_a_released_groups_server(
    cluster: FakeCluster, boots: tuple[str, ...], expected: str
) -> None:
    cluster.applied().answers["confirm-fence"] = (True, "n2 is now treated as off")
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=1, left_on="n2"))
    cluster.put(KEYS.identity("n2"), Identity(server="n2", boots=boots))
    assert cluster.run("fence", "confirm", "n2", "--yes-i-mean", "n2").code == 0
    assert cluster.operations()[0].boot_id == expected


@pytest.mark.parametrize(
    ("group", "resource", "recorded", "is_refused"),
    [
        ("shop", "shop-ip", "web-ip", True),
        ("shop", "web-ip", "earlier-ip", True),  # no coordinator has seen the first rename
        ("shop", "web-ip", "web-ip", False),
        ("web", "shop-ip", "web-ip", False),
    ],
)
def test_a_released_group_keeps_one_of_its_names(
    cluster: FakeCluster, group: str, resource: str, recorded: str, is_refused: bool
) -> None:
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", ONLY_ADDRESS)).code == 0
    left = Ownership(group="web", epoch=1, left_on="n2", proven={recorded: "digest"})
    cluster.put(KEYS.group("web"), left)
    text = ONLY_ADDRESS.replace("web-ip", "@").replace("web", group).replace("@", resource)
    result = cluster.run("apply", "-f", cluster.file("specs.yaml", text), "--prune", "--yes")
    assert ("may be a renamed resource" in " ".join(result.err.split())) is is_refused
    assert result.code == (5 if is_refused else 0), result.err


@pytest.mark.parametrize("keeps_group", [True, False])
def test_a_new_group_is_suspect_only_if_a_released_one_loses_something(
    cluster: FakeCluster, keeps_group: bool
) -> None:
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", ONLY_ADDRESS)).code == 0
    left = Ownership(group="web", epoch=1, left_on="n2", proven={"web-ip": "digest"})
    cluster.put(KEYS.group("web"), left)
    if keeps_group:
        text = ONLY_ADDRESS.replace("web-ip", "web-vip")
        spec = "type: floating-ip, address: 10.77.2.109/24"
    else:
        text, spec = ONLY_ADDRESS.rsplit("---", 2)[0], "type: application, command: [sleep, '9']"
    text += (
        "---\napiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: shop}\nspec: {}\n---\n"
        "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: more}\n"
        f"spec: {{group: shop, {spec}}}\n"
    )
    result = cluster.run("apply", "-f", cluster.file("specs.yaml", text), "--prune", "--yes")
    assert (result.code, "renamed" in result.err) == ((0, False) if keeps_group else (5, True))


@pytest.mark.parametrize(
    ("group", "resource", "is_held"),
    [
        ("shop", "shop-app", True),
        ("web", "shop-app", True),
        ("old", "shop-app", False),
        ("shop", "old-app", False),
    ],
)
def test_a_deleted_release_holds_what_no_name_ties_to_it(
    cluster: FakeCluster, group: str, resource: str, is_held: bool
) -> None:
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", ONLY_ADDRESS)).code == 0
    left = Ownership(group="old", epoch=1, left_on="n2", proven={"old-app": "", "old-ip": ""})
    cluster.put(KEYS.group("old"), left)
    text = (
        f"apiVersion: clusterctl/v1\nkind: Group\nmetadata: {{name: {group}}}\nspec: {{}}\n---\n"
        f"apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {{name: {resource}}}\n"
        f"spec: {{group: {group}, type: application, command: [sleep, '9']}}\n"
    )
    result = cluster.run("apply", "-f", cluster.file("more.yaml", text))
    assert result.code == (5 if is_held else 0), result.err
    assert ("clusterctl release old --forget" in " ".join(result.err.split())) is is_held


def test_a_copy_of_a_released_group_is_held(cluster: FakeCluster) -> None:
    """The file was renamed throughout, and applied without --prune."""
    assert cluster.run("apply", "-f", cluster.file("specs.yaml", SPECS)).code == 0
    proven = {"web-ip": "", "web-server": ""}
    cluster.put(KEYS.group("web"), Ownership(group="web", epoch=1, left_on="n2", proven=proven))
    text = SPECS.replace("web", "shop").replace(".100", ".101")
    result = cluster.run("apply", "-f", cluster.file("shop.yaml", text))
    told = " ".join(result.err.split())
    assert (result.code, "second instance" in told, "--forget" in told) == (5, True, False)


def test_a_deleted_group_can_be_forgotten(cluster: FakeCluster) -> None:
    beside_keepalived(cluster).answers["forget-release"] = (True, "forgotten")
    assert cluster.run("release", "old", "--forget").code == 0
    assert [(one.kind, one.target) for one in cluster.operations()] == [
        (OperationKind.FORGET_RELEASE, "group/old")
    ]


@pytest.mark.parametrize("flags", [(), ("--confirm-off",)])
def test_only_the_flag_confirms_that_fenced_servers_are_off(
    cluster: FakeCluster, flags: tuple[str, ...]
) -> None:
    beside_keepalived(cluster).answers["start"] = (True, "started")
    assert cluster.run("start", "web", *flags).code == 0
    assert [one.even_unready for one in cluster.operations()] == [bool(flags)]
