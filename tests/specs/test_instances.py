"""`runs`, `withInstance`, `placement` and `whenStopped`: what is accepted, and what is refused."""

import json
from typing import Any

import pytest

from specs.errors import SpecErrors, SpecProblem
from specs.instances import (
    action_name,
    action_names,
    instance_name,
    is_instance,
    plain_name,
    server_of,
    without_action,
)
from specs.loading.load import Source, SpecSet, load
from specs.placement import PlacementRule
from specs.rules.check import check
from specs.rules.proof_rules import unguarded
from tests.specs.sets import CLUSTER, joined, only, server
from tests.support.resources.places import REGISTRY

PROGRAM = {"type": "application", "command": ["/bin/sleep", "1"]}
AGENT = {"type": "ocf", "agent": "pacemaker:Stateful"}
SHARE = {"type": "nas-mount", "source": "nas:/export", "mountPoint": "/srv/d"}
SERVERS = [
    server(number)
    .split("  fencing:")[0]
    .replace(f"name: n{number}}}", f"name: n{number}, labels: {{zone: {zone}}}}}")
    for number, zone in ((1, "a"), (2, "a"), (3, "b"))
]


def document(kind: str, name: str, spec: dict[str, Any]) -> str:
    whole = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    return json.dumps(whole) + "\n"


def group(name: str = "db", **spec: Any) -> str:
    return document("Group", name, spec)


def resource(name: str = "pg", of: str = "db", **spec: Any) -> str:
    return document("Resource", name, {"group": of, **spec})


def loaded(*documents: str) -> SpecSet:
    return load([Source("db.yaml", joined(CLUSTER, *SERVERS, *documents).encode())], REGISTRY)


def errors(*documents: str) -> list[SpecProblem]:
    return [problem for problem in check(loaded(*documents)) if problem.code.startswith("E")]


def refusal(*documents: str) -> str:
    problem = only(errors(*documents))
    return f"{problem.code} {problem.message}"


def test_derived_names_lead_back_to_the_users_names() -> None:
    name = instance_name("pg", "n1")
    action = action_name(name, 2)
    assert (plain_name(action), server_of(action), without_action(action)) == ("pg", "n1", name)
    assert (is_instance(name), is_instance("pg"), server_of("pg")) == (True, False, "")
    assert action_names(name, [name, action, action_name("pg@n10", 1)]) == [action]


def test_a_user_cannot_write_a_derived_name() -> None:
    with pytest.raises(SpecErrors, match="db@n1"):
        loaded(group("db@n1"))


@pytest.mark.parametrize(
    "spec",
    [
        {**PROGRAM, "runs": "everywhere"},
        {"type": "service", "unit": "haproxy.service", "runs": "everywhere"},
        {"type": "script", "start": {"text": "#!/bin/sh\n"}, "runs": "everywhere"},
        {**SHARE, "exclusive": False, "runs": "everywhere"},
        {
            **AGENT,
            "agent": "heartbeat:pgsql",
            "runs": "primary-replica",
            "parameters": {"rep_mode": "sync"},
        },
        {**AGENT, "runs": "everywhere"},
        {**AGENT, "runs": "primary-replica"},
        {**AGENT, "runs": "all-primary"},
    ],
    ids=lambda spec: f"{spec['type']}-{spec['runs']}",
)
def test_a_mode_that_the_type_supports_is_accepted(spec: dict[str, Any]) -> None:
    assert not errors(group(), resource(**spec))


@pytest.mark.parametrize(
    ("spec", "why"),
    [
        ({**PROGRAM, "runs": "primary-replica"}, "the type application has no roles"),
        ({**PROGRAM, "runs": "all-primary"}, "the type application has no roles"),
        (
            {"type": "floating-ip", "address": "10.77.2.100/24", "runs": "everywhere"},
            "the type floating-ip runs only on the group's owner",
        ),
        ({**AGENT, "agent": "heartbeat:IPaddr2", "runs": "everywhere"}, "addresses and disks"),
        ({**AGENT, "agent": "heartbeat:Filesystem", "runs": "everywhere"}, "addresses and disks"),
        ({**SHARE, "exclusive": True, "runs": "everywhere"}, "only a mount with"),
        ({**AGENT, "agent": "heartbeat:redis", "runs": "all-primary"}, "heartbeat:redis does not"),
        (
            {**AGENT, "agent": "heartbeat:galera", "runs": "primary-replica"},
            "heartbeat:galera does",
        ),
        ({**AGENT, "agent": "heartbeat:pgsql", "runs": "primary-replica"}, "heartbeat:pgsql has"),
    ],
)
def test_a_mode_that_the_type_cannot_support_is_refused(spec: dict[str, Any], why: str) -> None:
    assert refusal(group(), resource(**spec)).startswith(f"E0210 {why}")


def test_a_group_has_one_resource_with_roles() -> None:
    second = resource("redis", **AGENT, runs="all-primary")
    told = refusal(group(), resource(**AGENT, runs="primary-replica"), second)
    assert told.startswith("E0210 pg already has roles in group db")


def test_an_instance_cannot_depend_on_what_runs_once() -> None:
    clone = {**PROGRAM, "runs": "everywhere"}
    told = refusal(group(), resource("one", **PROGRAM), resource(**clone, dependsOn=["one"]))
    assert told.startswith("E0210 one runs only on the owner")
    assert not errors(group(), resource("one", **PROGRAM, dependsOn=["pg"]), resource(**clone))


def test_with_instance_needs_instances_on_a_shared_server() -> None:
    web = group("web", servers=["n3"], withInstance=[{"group": "db"}])
    clone = resource(**PROGRAM, runs="everywhere")
    assert not errors(web, group(), clone)
    assert "no resource of group db runs on every" in refusal(web, group(), resource(**PROGRAM))
    assert "shares no server" in refusal(web, group(servers=["n1", "n2"]), clone)
    assert "db" in refusal(web)


@pytest.mark.parametrize(
    ("runs", "exposed"),
    [("once", ["pg"]), ("primary-replica", ["pg"]), ("everywhere", []), ("all-primary", [])],
)
def test_only_a_single_writer_needs_a_proof(runs: str, exposed: list[str]) -> None:
    assert unguarded(loaded(group(), resource(**AGENT, runs=runs)).resources.values()) == exposed


@pytest.mark.parametrize(
    ("test", "value", "why"),
    [
        ({}, "", None),
        ({}, None, "is not set"),
        ({"values": ["a", "b"]}, "b", None),
        ({"values": ["a", "b"]}, "c", "is c, not a or b"),
        ({"notValues": ["c"]}, None, None),
        ({"notValues": ["c"]}, "c", "is c"),
        ({"atLeast": 1}, "1", None),
        ({"atLeast": 1}, "INFINITY", None),
        ({"atLeast": 0}, "-INFINITY", "is -INFINITY, not at least 0"),
        ({"atLeast": 1}, "many", "is many, not at least 1"),
        ({"atLeast": 1}, "nan", "is nan, not at least 1"),
    ],
)
def test_a_rule_says_why_a_value_fails(
    test: dict[str, Any], value: str | None, why: str | None
) -> None:
    found, other = {} if value is None else {"x": value}, {"x": "of the other kind"}
    by_label = PlacementRule.model_validate({"label": "x", **test})
    by_attribute = PlacementRule.model_validate({"attribute": "x", **test})
    assert by_label.mismatch(found, other) == (why and f"label x {why}")
    assert by_attribute.mismatch(other, found) == (why and f"attribute x {why}")


@pytest.mark.parametrize(
    ("rule", "why"),
    [
        ({}, "either label or attribute"),
        ({"label": "zone", "attribute": "pingd"}, "either label or attribute"),
        ({"label": "zone", "values": ["a"], "atLeast": 0}, "only one of values"),
        ({"label": "zone", "values": []}, "values"),
    ],
)
def test_a_rule_has_one_subject_and_one_test(rule: dict[str, Any], why: str) -> None:
    with pytest.raises(SpecErrors, match=why):
        loaded(group(placement=[rule]))


def test_required_labels_that_no_server_has_together_are_refused() -> None:
    in_a, in_b = ({"label": "zone", "values": [zone]} for zone in "ab")
    assert not errors(group(placement=[in_a, {**in_b, "rule": "prefer"}, {"attribute": "pingd"}]))
    assert refusal(group(placement=[in_b, in_a])) == (
        "E0205 no server of the group matches (n3: label zone is b, not a)"
    )


def test_groups_that_stop_with_each_other_could_never_start() -> None:
    web = group("web", **{"with": [{"group": "db", "whenStopped": "stop"}]})
    assert not errors(web, group(after=[{"group": "web"}]))
    told = refusal(web, group(after=[{"group": "web", "whenStopped": "stop"}]))
    assert told.startswith("E0209 each group waits for the next (whenStopped)")


@pytest.mark.parametrize(("policy", "count"), [("stop", 1), ("keep", 0)])
def test_a_proof_by_time_that_instances_rule_out_gets_a_warning(policy: str, count: int) -> None:
    web = group("web", onStoreLoss=policy, proofs=["released", "expired"])
    found = check(loaded(web, group(), resource(runs="everywhere", **PROGRAM)))
    assert [p.code for p in found if "an instance of group db" in p.message] == ["W0605"] * count


def warnings(*documents: str) -> list[str]:
    return [problem.message for problem in check(loaded(*documents)) if problem.code == "W0649"]


@pytest.mark.parametrize(("program", "warns"), [("/srv/d/bin/app", True), ("/srv/data/app", False)])
def test_an_instance_cannot_use_the_owners_disk(program: str, warns: bool) -> None:
    disk = resource("disk", **SHARE, exclusive=True)
    clone = resource(type="application", command=[program], runs="everywhere")
    assert bool(warnings(group(), disk, clone)) == warns


@pytest.mark.parametrize(("host", "warns"), [("10.77.2.10", True), ("10.77.2.100", False)])
def test_the_monitor_of_an_instance_needs_a_local_address(host: str, warns: bool) -> None:
    address = resource("ip", type="floating-ip", address="10.77.2.10/24")
    probe = {"type": "http", "target": "resource/pg", "url": f"http://{host}/"}
    clone = resource(**PROGRAM, runs="everywhere")
    assert bool(warnings(group(), address, clone, document("Monitor", "m", probe))) == warns


def test_an_instance_cannot_use_a_raw_device() -> None:
    disk = resource("u1", type="mirror-disk", file="/var/u1", size="64MiB", fileSystem="none")
    command = ["/bin/cat", "/run/clusterctl-devices/u1"]
    clone = resource(type="application", command=command, runs="everywhere")
    found = errors(group(servers=["n1", "n2"]), disk, clone)
    assert any("exists only on the group's owner" in problem.message for problem in found)
