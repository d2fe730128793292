"""Everyday situations of instances on a lab. docs/evidence/situations.md names their sources."""

import itertools
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab import groups, paf
from tests.support.lab.groups import document, until
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, clusterctl, needs_systemd_lab
from tests.support.lab.paf import ADDRESS, SERVERS, needs_paf
from tests.system.everyday.replicated_database import DATA, Database
from tests.system.everyday.role_lab import GroupInLab, at_most_one, stays, told, until_told

pytestmark = [*needs_systemd_lab, pytest.mark.long]

STATEFUL = Path("/usr/lib/ocf/resource.d/pacemaker/Stateful")
STATE = "run/stateful.state"
# Stateful scores its primary highest, and does so again in each probe. This agent prefers n1.
PREFERS_N1 = f"""#!/bin/sh
{STATEFUL} "$@"; code=$?
case $1/$code/$(hostname) in monitor/[08]/n1) "$HA_SBIN_DIR/crm_attribute" --promotion -v 1001; esac
exit $code
"""
PROXY_ADDRESS = "10.77.2.128"
PROXY_SETTINGS = """defaults
    mode http
    timeout client 5s
frontend web
    bind :80
    http-request return status 200 content-type text/plain string $(hostname)
"""
REPLAY_S = 20.0
"""Four monitor intervals, and twice PAF's timeout for a monitor action."""

_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("roles") / "d"
    with LabUnderTest.running(directory, "--servers", "3", "--systemd") as made:
        yield made


@pytest.fixture
def group(lab: LabUnderTest) -> Iterator[GroupInLab]:
    with GroupInLab.named(lab, f"db{next(_numbers)}") as made:
        yield made


@pytest.fixture
def db(group: GroupInLab) -> Iterator[Database]:
    made = Database(group)
    with at_most_one(made.primaries):
        yield made


@needs_paf
def test_a_replica_is_slow_to_start(db: Database, group: GroupInLab) -> None:
    db.start()
    primary = db.postmaster("n1")
    with db.gate("replay", "n3"):
        db.control("n3", "stop")
        db.until_at_gate("replay", "n3")
        replica = db.postmaster("n3")
        refused = clusterctl("move", group.name, "--to", "n3", check=False)
        assert "refused: n3 cannot run group" in refused.stderr
        stays(lambda: (db.postmaster("n3"), db.roles()), (replica, "PR-"), REPLAY_S)
        db.write("meanwhile")
        # Once it has started, PAF scores it only when it streams from the primary.
        group.shell("n3", f"ip route add blackhole {ADDRESS}")
    try:
        until(lambda: group.instance("n3").get("role") == "replica", "n3 has started")
        refused = clusterctl("move", group.name, "--to", "n3", check=False)
        assert refused.returncode != 0
        assert "score" in refused.stderr
    finally:
        group.shell("n3", f"ip route del blackhole {ADDRESS}")
    paf.all_can_take_over()
    assert (db.postmaster("n1"), db.postmaster("n3")) == (primary, replica)

    clusterctl("move", group.name, "--to", "n3")
    assert (db.roles(), db.postmaster("n3")) == ("RRP", replica)
    db.until_notes(ADDRESS, "first", "meanwhile")
    group.assert_unharmed_but()


@needs_paf
def test_the_primary_dies_while_a_replica_is_slow_to_start(db: Database, group: GroupInLab) -> None:
    """One change of roles runs at a time, so the promotion waits, and says for what."""
    db.start()
    with db.gate("replay", "n3"):
        db.control("n3", "stop")
        db.until_at_gate("replay", "n3")
        until(lambda: group.instance("n3").get("score") == "-1000", "n3 has lost its score")
        group.lab.lab("crash", "n1")
        until_told("waiting for the start on n3 to finish", "status")
        assert db.primaries() == set()
    db.until_roles("-PR", "-RP")
    db.until_notes(ADDRESS, "first")
    group.until_online("n1")
    group.assert_unharmed_but("n1")


@pytest.mark.skipif(not STATEFUL.exists(), reason="needs pacemaker-resource-agents")
def test_the_old_primary_returns_with_the_best_score(group: GroupInLab) -> None:
    def role(server: str) -> str:
        try:
            return (group.root(server) / STATE).read_text()[:1]
        except OSError:
            return "-"

    def roles() -> str:
        return "".join(map(role, SERVERS))

    install = 'mkdir -p "${0%/*}"; printf %s "$1" >"$0"; chmod 755 "$0"; sync -f "$0"'
    for server in SERVERS:
        agent = STATEFUL.parents[1] / "test/PrefersN1"
        group.lab.output(server, "sh", "-ec", install, str(agent), PREFERS_N1)
    spec = {"type": "ocf", "agent": "test:PrefersN1", "runs": "primary-replica"}
    spec |= {"group": group.name, "monitorInterval": "1s"}
    state = document("Resource", "state", parameters={"state": f"/{STATE}"}, **spec)
    with at_most_one(lambda: {server for server in SERVERS if role(server) == "P"}):
        group.apply(document("Group", group.name) + state)
        until(lambda: roles() == "PUU", "n1 is the primary")
        groups.until_on(**{group.name: "n1"})
        group.lab.lab("crash", "n1")
        until(lambda: roles() in ("UPU", "UUP"), "n1 returns as a replica")
        after = roles()
        successor = SERVERS[after.index("P")]
        until(lambda: group.instance("n1").get("score") == "1001", "n1 has the best score")
        groups.until_well()
        stays(roles, after)
    assert int(group.instance(successor)["score"]) < 1001
    assert group.servers_with("instance_promoted") == ["n1", successor]
    group.assert_unharmed_but("n1")


@needs_paf
def test_a_replica_returns_with_a_broken_configuration(db: Database, group: GroupInLab) -> None:
    db.start()
    others = [db.postmaster("n1"), db.postmaster("n2")]
    db.configure("n3", "shared_bufers = 64MB")
    group.lab.lab("crash", "n3")
    group.until_online("n3")
    # PAF gets no setting from a broken file, and reports the first one that it needs.
    until_told('Parameter "recovery_target_timeline" MUST be set', "status")
    assert "the instance on n3" in told("status")
    until_told('parameter "shared_bufers"', "logs", group.ref, "--server", "n3")
    assert clusterctl("status", "--check", check=False).returncode != 0
    stays(db.roles, "PR-")
    db.write("meanwhile")

    group.shell("n3", f"sed -i /shared_bufers/d {DATA}/postgresql.conf")
    db.until_notes("n3", "first", "meanwhile")
    groups.until_well()
    assert (db.roles(), [db.postmaster("n1"), db.postmaster("n2")]) == ("PRR", others)
    assert group.servers_with("instance_promoted") == ["n1"]
    group.assert_unharmed_but("n3")


@needs_paf
def test_the_spec_changes_during_a_failover(db: Database, group: GroupInLab) -> None:
    def settings() -> list[list[str]]:
        return [paf.sql(group.lab, server, "show shared_buffers") for server in SERVERS]

    db.start()
    with db.gate("promotion", "n2", "n3"):
        group.lab.lab("crash", "n1")
        db.until_at_gate("promotion", "n2", "n3")
        group.apply(db.specs(start_opts="-c shared_buffers=48MB"))
    successor = db.until_roles("-PR", "-RP")
    db.write("after")

    # PAF does not start a crashed primary, and no instance restarts while one is unhealthy.
    group.until_online("n1")
    until_told("copy its data from the present primary", "status")
    assert db.primaries() == {successor}
    db.copy_primary_to("n1")
    until(lambda: settings() == [["48MB"]] * 3, "all instances have the change")
    db.until_roles("PRR", "RPR", "RRP")
    groups.until_well()
    for server in SERVERS:
        db.until_notes(server, "first", "after")
    group.assert_unharmed_but("n1")


@needs_paf
def test_the_destination_dies_during_a_slow_demotion(db: Database, group: GroupInLab) -> None:
    db.start()
    with db.gate("archive", "n1"):
        clusterctl("move", group.name, "--to", "n3", "--no-wait")
        db.until_at_gate("archive", "n1")
        group.switch_off("n3")
        until(lambda: "n3" in group.fence_targets(), "n3 is missed")
    primary = db.until_roles("PR-", "RP-")
    db.write("after")
    db.until_notes(ADDRESS, "first", "after")

    # The cluster stops fencing a server that owns no group, so no fence powers it on.
    until_told("server/n3: offline", "status")
    group.lab.lab("power", "n3", "on")
    group.until_online("n3")
    group.lab.lab("bmc", "n3", "ok")
    db.until_notes("n3", "first", "after")
    groups.until_well()
    assert db.primaries() == {primary}
    group.assert_unharmed_but("n3")

    (failure,) = (one for one in groups.events("operation_failed") if one["target"] == group.ref)
    assert "n3 could not take" in failure["result"]
    assert f"clusterctl why {group.ref}" in failure["result"]


@needs_paf
def test_the_old_primary_returns_while_its_successor_is_down(
    db: Database, group: GroupInLab
) -> None:
    """The database runs on n1 and n2, and n3 only votes."""
    db.start(("n1", "n2"))
    group.switch_off("n1")
    group.confirm_off("n1")
    db.until_roles("-P-")
    db.write("only-n2", commit="local")

    group.switch_off("n2")
    group.lab.lab("power", "n1", "on")
    group.until_online("n1")
    group.confirm_off("n2")
    until(lambda: group.status().get("phase") == "blocked", "the group is blocked")
    until_told("n1: the instance of group", "why", group.ref)
    stays(db.primaries, set())
    until_told("blocked", "status", "--check")

    # A primary whose server has crashed does not start again, although n2 has the newest data.
    group.lab.lab("power", "n2", "on")
    group.until_online("n2")
    until(lambda: "crashed as a primary" in group.instance("n2").get("reason", ""), "n2 says why")
    assert db.primaries() == set()
    clusterctl("stop", group.name)
    assert db.timeline("n2") > db.timeline("n1")  # how the guide identifies the last primary
    db.recover_offline("n2")
    clusterctl("start", group.name, "--no-wait")
    db.until_roles("-P-")
    db.copy_primary_to("n1")
    db.until_notes("n1", "first", "only-n2")
    assert db.roles() == "RP-"
    assert group.servers_with("instance_promoted") == ["n1", "n2", "n2"]
    group.assert_unharmed_but("n1", "n2")


@pytest.mark.skipif(not shutil.which("haproxy"), reason="needs haproxy")
def test_the_proxy_fails_everywhere_and_recovers_on_a_standby(lab: LabUnderTest) -> None:
    def answer(host: str) -> str:
        return lab.run("client", "curl", "-s", "--max-time", "2", f"http://{host}/")[1]

    def repair(server: str) -> None:
        group.shell(server, f"cat >/etc/haproxy/haproxy.cfg <<END\n{PROXY_SETTINGS}END")

    with GroupInLab.named(lab, "edge") as group:
        for server in SERVERS:
            repair(server)
        group.apply((SOURCE / "examples/27-haproxy-everywhere/front.yaml").read_text())
        until(lambda: answer(PROXY_ADDRESS) == "n1", "n1 serves")
        groups.until_well()
        for server in reversed(SERVERS):
            group.shell(server, "echo mistake >>/etc/haproxy/haproxy.cfg")
            group.shell(server, "systemctl kill --signal KILL haproxy")
            until(lambda s=server: group.instance(s).get("reason"), f"{server} has failed")
        down = ["n1"], "CRITICAL"
        until_told("CRITICAL - demo: group/edge does not serve", "status", "--check")
        stays(lambda: (group.holders(PROXY_ADDRESS), told("status", "--check")[:8]), down)

        repair("n3")
        until(lambda: answer(PROXY_ADDRESS) == "n3", "the address moves to n3")
        repair("n1")
        repair("n2")
        until(lambda: list(map(answer, SERVERS)) == list(SERVERS), "all instances run")
        groups.until_well()
        stays(lambda: group.holders(PROXY_ADDRESS), ["n3"])
        granted = [one for one in groups.events("group_granted") if one["group"] == "edge"]
        assert [one["server"] for one in granted] == ["n1", "n3"]
        group.assert_unharmed_but()
