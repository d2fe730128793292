"""`clusterctl simulate` on files and on a live state, and the specs that `rehearse` makes."""

import json
import re
from pathlib import Path

import pytest

from clusterctl.forecast.scenario import Subject
from clusterctl.lab import plan
from clusterctl.lab.forecast.rehearsal import states_left_out
from clusterctl.lab.forecast.stand_ins import StandIns
from clusterctl.views.stored import StoredRecords
from reconciler.decide.effective_specs import specs_of
from reconciler.decide.records import Cordon, EventRecord, ServerStatus
from reconciler.decide.records.agent_metadata import Attributes
from reconciler.decide.records.maintenance import Pause
from reconciler.plugin import Registry
from specs.loading.load import Source, load
from tests.support.cli.fixtures import KEYS, WALL, FakeCluster, cluster
from tests.support.forecast.simulate_setup import bring_online, simulate
from tests.support.forecast.site import PING, server, site, spec
from tests.support.specs.hybrid_disks_setup import disk

__all__ = ["cluster"]

EXPIRES = "onStoreLoss: stop, proofs: [released, fenced, expired]"


@pytest.mark.parametrize(
    ("rules", "faults", "expected"),
    [
        ("", "--kill alpha", "moves gamma"),
        ("", "--cut alpha/all", "moves gamma"),
        ("", "--cut server/alpha", "moves gamma"),
        ("", "--cut back", "stays alpha"),
        ("", "--cut alpha/front", "moves gamma"),
        ("", "--cut front", "unreachable alpha"),
        ("failover: {mode: manual}", "--cut alpha/front", "unreachable alpha"),
        ("", "--kill alpha --cut back", "moves gamma"),
        ("", "--kill alpha --cut beta/back --cut gamma/front", "down"),
        ("", "--kill alpha --no-fence alpha", "down"),
        ("", "--kill beta --kill gamma", "down"),
        ("failover: {mode: manual}", "--kill alpha", "down"),
        ("startup: manual", "--kill alpha", "offline"),
        (EXPIRES, "--cut back", "stays alpha"),
        (EXPIRES, "--cut back --cut front", "down"),
        (EXPIRES, "--cut alpha/back", "stays alpha"),
        (EXPIRES, "--kill alpha --no-fence alpha", "moves gamma"),
    ],
)
def test_faults_on_files(cluster: FakeCluster, rules: str, faults: str, expected: str) -> None:
    (shop,) = simulate(cluster, site(rules), faults)["groups"]
    assert [shop["result"], *shop["after"]] == expected.split()
    assert bool(shop["reason"]) == (shop["outageSeconds"] is None)


def test_single_points_of_failure_are_those_after_the_faults(cluster: FakeCluster) -> None:
    specs = site(more=spec("Group", "batch", "{servers: [beta]}"))
    for faults, expected in {
        "": {"server/beta": ["batch"], "network/front": ["shop"]},
        "--kill beta": {
            name: ["shop"] for name in ("server/alpha", "server/gamma", "network/front")
        },
    }.items():
        found = simulate(cluster, specs, faults)["singlePointsOfFailure"]
        assert {one["object"]: one["stops"] for one in found} == expected


def test_a_client_cable_is_listed_if_the_group_would_not_move(cluster: FakeCluster) -> None:
    found = simulate(cluster, site("failover: {mode: manual}"), "")["singlePointsOfFailure"]
    assert {"object": "cable/alpha/front", "stops": ["shop"]} in found


def test_a_pulled_cable_costs_the_stall_tolerance(cluster: FakeCluster) -> None:
    (shop,) = simulate(cluster, site(), "--cut alpha/front")["groups"]
    assert 4 <= shop["outageSeconds"] < 5


@pytest.mark.long
def test_a_hybrid_disk_fails_over_within_its_site_and_to_the_other(cluster: FakeCluster) -> None:
    more = server("delta", 4) + server("witness", 5) + f"---\n{disk()}"
    more += spec("ServerGroup", "left", "{servers: [alpha, beta]}")
    more += spec("ServerGroup", "right", "{servers: [gamma, delta]}")
    more += spec("Group", "db", "{serverGroups: [left, right]}")
    for dead, heir in (("alpha", "beta"), ("left", "gamma")):
        assert simulate(cluster, site(more=more), f"--kill {dead}")["groups"][0]["after"] == [heir]


def test_the_live_state_and_its_history_count_and_stay_as_they_are(cluster: FakeCluster) -> None:
    bring_online(cluster)
    assert "at least 4.0 s" in cluster.run("simulate", "--kill", "n1").out
    took = [("fence_confirmed", 4000), *(("group_online", ms) for ms in (2000, 3000, 60000))]
    for name, ms in took:
        fields = {"group": "web", "server": "n1", "duration_ms": ms}
        event = EventRecord(id=str(ms), name=name, server="n2", at_wall=1, fields=fields)
        cluster.put(KEYS.event(event.id), event)
    before = cluster.records(KEYS.root)
    assert "about 11.0 s" in cluster.run("simulate", "--kill", "n1").out
    assert cluster.records(KEYS.root) == before
    cluster.put(KEYS.cordon("n2"), Cordon(server="n2"))
    assert "drained" in cluster.run("simulate", "--kill", "n1").out
    wider = cluster.file("web.yaml", spec("Group", "web", "{}"))
    assert "given to n3" in cluster.run("simulate", "--kill", "n1", "-f", wider).out
    pause = Pause(target="cluster", for_s=3600, until_wall=WALL + 3600)
    cluster.put(KEYS.pause("cluster"), pause)
    paused = cluster.run("simulate", "--kill", "n1", "-f", wider)
    assert (paused.code, "paused" in paused.out, "proven off" in paused.out) == (1, True, False)
    assert "did you mean 'private'" in cluster.run("simulate", "--cut", "privat").err


def test_a_lab_gets_addresses_and_ports_but_no_program_and_no_device() -> None:
    types = Registry.discover()
    stand_ins = StandIns(specs_of(load([Source("s", site(EXPIRES, PING).encode())], types), 1))
    lab = plan.Plan(Path(), "lab", 0, "/python", Path(), Path(), (), (), plan.make_nodes(0, 3))
    text = "\n---\n".join(stand_ins.texts(lab).values())
    made = load([Source("lab", text.encode())], types)
    assert made.eligible_servers("shop") == ("n1", "n3")
    assert made.groups["shop"].spec.on_store_loss == "stop"
    assert stand_ins.endpoints() == {"shop": [("192.0.2.80", 8443)]}
    assert not [word for word in ("/own", "127.0.9.", "192.0.2.254", "/dev/watch") if word in text]


@pytest.mark.parametrize(
    ("runs", "rule", "attributes", "successor"),
    [
        ("everywhere", "{label: zone, values: [own]}", {}, ["n3"]),
        ("all-primary", "{attribute: own, atLeast: 1}", {"own": "1 0 2"}, ["n3"]),
        ("primary-replica", "", {}, ["n2"]),
        ("primary-replica", "", {"master-pg": "9 1 5"}, ["n3"]),
        ("primary-replica", "", {"master-pg": "9 -1 -INFINITY"}, []),
    ],
)
def test_a_lab_follows_instances_labels_attributes_and_scores(
    cluster: FakeCluster, runs: str, rule: str, attributes: dict[str, str], successor: list[str]
) -> None:
    more = spec("Group", "db", f"{{placement: [{rule}]}}")
    more += spec("Resource", "pg", f"{{group: db, type: ocf, agent: 'own:pg', runs: {runs}}}")
    given = site("withInstance: [{group: db}]", more)
    for name in ("alpha", "gamma"):
        given = given.replace(f"{{name: {name}}}", f"{{name: {name}, labels: {{zone: own}}}}")
    kept = {
        name: Attributes(kept={key: values.split()[number] for key, values in attributes.items()})
        for number, name in enumerate(("alpha", "beta", "gamma"))
    }
    types = Registry.discover()
    real = specs_of(load([Source("s", given.encode())], types), 1)
    lab = plan.Plan(Path(), "lab", 0, "/python", Path(), Path(), (), (), plan.make_nodes(0, 3))
    text = "\n---\n".join(StandIns(real, StoredRecords(attributes=kept)).texts(lab).values())
    assert not re.search(r"\bown\b|@", text)
    text = text.replace("192.0.2.80/32", "10.77.2.80/24")  # unlike a lab, `simulate` checks it
    after = {one["name"]: one["after"] for one in simulate(cluster, text, "--kill n1")["groups"]}
    assert after == {"db": successor, "shop": ["n3"]}


def test_a_lab_from_files_assumes_the_attributes_as_simulate_does() -> None:
    given = site("placement: [{attribute: pingd, atLeast: 1}]", "")
    real = specs_of(load([Source("s", given.encode())], Registry.discover()), 1)
    lab = plan.Plan(Path(), "lab", 0, "/python", Path(), Path(), (), (), plan.make_nodes(0, 3))
    texts = StandIns(real).texts(lab)
    assert '"label": "rehearsal-0-0"' in texts["Group/shop"]
    assert '"rehearsal-0-0": "met"' in texts["Server/n1"]
    # A real cluster without the attribute gets one that no lab server has.
    texts = StandIns(real, StoredRecords()).texts(lab)
    assert '"attribute": "rehearsal-0-0"' in texts["Group/shop"]


def test_a_move_by_the_files_themselves_is_named(cluster: FakeCluster) -> None:
    bring_online(cluster)
    elsewhere = cluster.file("web.yaml", spec("Group", "web", "{servers: [n3]}"))
    assert "web first stops on n1 and starts on n3" in cluster.run("simulate", "-f", elsewhere).out


def test_a_group_whose_server_is_dead_already_has_not_survived(cluster: FakeCluster) -> None:
    bring_online(cluster)
    cluster.remove(KEYS.session("n1"))
    for key in map(KEYS.server_status, ("n2", "n3")):
        status = ServerStatus.from_bytes(cluster.records(key)[key])
        heartbeats = {**status.heartbeats, "n1": {"private": "lost", "public": "lost"}}
        cluster.put(key, status.model_copy(update={"heartbeats": heartbeats}))
    for faults, expected in {"--no-fence n1": (1, "down"), "": (0, "moves")}.items():
        result = cluster.run("simulate", "-o", "json", *faults.split())
        (web,) = json.loads(result.out)["groups"]
        assert (result.code, web["result"], web["before"]) == (*expected, "n1")
    assert web["outageSeconds"] > 0


def test_a_rehearsal_names_the_pause_that_its_lab_lacks() -> None:
    specs = specs_of(load([Source("s", site().encode())], Registry.discover()), 1)
    records = StoredRecords(pauses={"cluster": Pause(target="cluster", for_s=60)})
    notes = states_left_out(Subject(specs, {}, WALL, records))
    assert list(notes) == ["the lab does not reproduce the pause of cluster"]
