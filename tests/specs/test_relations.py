"""Relations between groups: what cannot be met is refused, with the names and both places."""

import pytest

from specs.errors import SpecProblem
from specs.relations import relations_of
from tests.specs.sets import SOUND, checked, loaded, only, refused


def group(name: str, *lines: str, servers: str = "[n1, n2, n3]") -> str:
    """A group with a resource; `lines` are fields of its spec."""
    fields = "".join(f"  {line}\n" for line in lines)
    return f"""\
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: {name}}}
spec:
  servers: {servers}
{fields}---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}-run}}
spec: {{group: {name}, type: application, command: [sleep, "1"]}}
"""


def problems(*groups: str) -> list[SpecProblem]:
    return checked(*SOUND[:4], *groups)


def test_groups_that_can_be_together_and_apart_are_fine() -> None:
    assert not problems(
        group("db", "apart: [{group: backup, rule: prefer}]"),
        group("app", "with: [{group: db}]"),
        group("web", "with: [{group: app}, {group: db}]", "apart: [{group: backup}]"),
        group("backup", "with: [{group: spare, rule: prefer}]"),
        group("spare"),
    )


def test_an_unknown_group_is_named_with_the_nearest_one() -> None:
    problem = only(problems(group("web", "with: [{group: databse}]"), group("database")))
    assert (problem.path, problem.code) == ("spec.with[0].group", "E0201")
    assert "did you mean 'database'?" in problem.message


def test_a_group_is_listed_once() -> None:
    text = group("web", "apart: [{group: db}, {group: db}]")
    assert "'db' is listed twice" in refused(text)[0].message


def test_a_circle_is_named_in_order_with_each_place() -> None:
    found = only(
        problems(
            group("web", "with: [{group: app}]"),
            group("db", "with: [{group: web}]"),
            group("app", "with: [{group: db}]"),
        )
    )
    assert found.code == "E0209"
    assert found.message == (
        "the group is colocated with itself: app -> db (web.yaml:55) -> web (web.yaml:43) -> app"
    )
    assert found.path == "spec.with[0].group"


def test_preferences_may_go_in_a_circle() -> None:
    near = "with: [{group: %s, rule: prefer}]"
    assert not problems(group("web", near % "db"), group("db", near % "web"))


def test_apart_and_together_through_a_chain_is_refused_with_the_chain() -> None:
    found = only(
        problems(
            group("web", "with: [{group: app}]", "apart: [{group: db}]"),
            group("app", "with: [{group: db}]"),
            group("db"),
        )
    )
    assert (found.code, found.path) == ("E0208", "spec.apart[0].group")
    assert found.message == (
        "'web' and 'db' must run apart, but are also colocated: "
        "web (web.yaml:43) -> app (web.yaml:56) -> db"
    )


def test_two_followers_of_one_group_cannot_be_apart() -> None:
    found = only(
        problems(
            group("web", "with: [{group: db}]", "apart: [{group: app, rule: prefer}]"),
            group("app", "with: [{group: db}]"),
            group("db"),
        )
    )
    assert "web (web.yaml:43) -> db and app (web.yaml:56) -> db" in found.message


@pytest.mark.parametrize("key", ["with", "apart"])
def test_a_group_is_no_other_group(key: str) -> None:
    found = only(problems(group("web", f"{key}: [{{group: web}}]")))
    assert "itself" in found.message


def test_two_groups_that_may_part_cannot_both_be_followed() -> None:
    found = only(
        problems(group("web", "with: [{group: db}, {group: app}]"), *map(group, ("db", "app")))
    )
    assert found.path == "spec.with[1].group"
    assert "'db' and 'app' may run on different servers" in found.message


def test_together_without_a_server_in_common_is_refused_with_both_places() -> None:
    found = only(
        problems(
            group("web", "with: [{group: db}]", servers="[n1]"), group("db", servers="[n2, n3]")
        )
    )
    assert found.message == (
        "no server may run 'web' (n1) together with 'db' (n2, n3; web.yaml:54)"
    )


def test_a_server_where_nobody_could_follow_is_a_warning() -> None:
    found = only(problems(group("web", "with: [{group: db}]", servers="[n1, n2]"), group("db")))
    assert found.code == "W0618"
    assert "'db' may also run on n3" in found.message


def test_apart_with_one_server_for_both_is_refused() -> None:
    found = only(
        problems(group("web", "apart: [{group: db}]", servers="[n1]"), group("db", servers="[n1]"))
    )
    assert "must be apart, but can both run only on n1" in found.message


def test_together_although_neither_shares_its_server_is_refused() -> None:
    alone = "exclusion: require"
    found = only(problems(group("web", "with: [{group: db}]", alone), group("db", alone)))
    assert found.path == "spec.exclusion"
    assert "to share a server with 'db' (web.yaml:" in found.message


def test_a_long_chain_is_followed_to_its_end() -> None:
    chain = [group(f"g{n}", f"with: [{{group: g{n + 1}}}]") for n in range(300)]
    relations = relations_of(loaded(*SOUND[:4], *chain, group("g300")).groups)
    assert set(relations.leader.values()) == {"g300"}
    assert len(relations.followers["g300"]) == 300
