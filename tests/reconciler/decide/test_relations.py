"""Groups that belong together or apart: where they start, who follows whom, and what is said."""

from typing import Any

from reconciler.decide.ownership.placement import Placing, candidates, choose
from reconciler.decide.records import OperationKind, OperationPhase, Ownership, Phase, Wanted
from tests.support.decide.build import KEYS, Scene, granted, result, verdict

MOVE, START = OperationKind.MOVE, OperationKind.START


def scene(web: dict[str, Any], db: dict[str, Any] | None = None, **more: Any) -> Scene:
    """Groups web and db with these specs."""
    return Scene(**more).group("web", **web).group("db", **(db or {}))


def with_db(rule: str = "require", **more: Any) -> dict[str, Any]:
    return {"with": [{"group": "db", "rule": rule}], **more}


def apart(rule: str = "require", **more: Any) -> dict[str, Any]:
    return {"apart": [{"group": "db", "rule": rule}], **more}


def online(made: Scene, server: str, group: str, epoch: int = 1) -> Scene:
    return made.own(server, group, epoch=epoch).status(server, epoch, group)


def reason(made: Scene, server: str, group: str = "web") -> str:
    found = candidates(made.snapshot(), group, Placing())
    return next(c.reason for c in found if c.server == server)


def owner(record: Ownership | None) -> str | None:
    return record.owner if record else None


# -- together --------------------------------------------------------------------------------


def test_a_group_starts_where_the_one_that_it_must_be_with_runs() -> None:
    made = online(scene(with_db()), "n2", "db")
    assert owner(granted(made.decide())) == "n2"
    assert reason(made, "n1") == "the group must run with group db, which is on n2"


def test_both_start_together_and_the_leader_chooses() -> None:
    decision = scene(with_db(servers=["n3", "n2"]), {"servers": ["n1", "n2", "n3"]}).decide()
    assert (owner(granted(decision, "db")), owner(granted(decision))) == ("n2", "n2")


def test_a_leader_prefers_a_server_that_its_follower_may_use_and_says_so() -> None:
    made = scene(with_db(servers=["n2"]))
    assert reason(made, "n1", "db") == (
        "preference 1; but the colocated group web may not run there"
    )


def test_a_group_runs_alone_while_the_other_one_is_stopped() -> None:
    made = scene(with_db()).own(None, "db", wanted=Wanted.OFFLINE, cause="stopped by an operator")
    assert owner(granted(made.decide())) == "n1"


def test_both_are_taken_over_by_the_same_server() -> None:
    made = online(online(scene(with_db()), "n3", "db"), "n3", "web").silence("n3").fenced("n3")
    decision = made.decide()
    assert (owner(granted(decision, "db")), owner(granted(decision))) == ("n1", "n1")


def test_a_follower_follows_once_the_leader_is_online_elsewhere() -> None:
    made = online(scene(with_db()), "n1", "web").own("n2", "db", epoch=2)
    assert granted(made.decide()) is None
    new = granted(made.status("n2", 2, "db").decide())
    assert new is not None
    assert new.releasing
    assert new.cause == "the group must run with group db, which is on n2"


def test_who_cannot_follow_runs_on_and_that_is_said() -> None:
    made = online(online(scene(with_db(servers=["n1"])), "n1", "web"), "n2", "db")
    decision = made.decide()
    assert granted(decision) is None
    found = verdict(decision)
    assert found is not None
    assert found.phase is Phase.ONLINE
    assert found.reasons == (
        (
            "the group must run with group db, which is on n2; "
            "it stays on n1 until a suitable server can run it"
        ),
    )


def test_a_group_that_fails_never_moves_the_one_that_it_follows() -> None:
    made = online(online(scene(with_db()), "n1", "db"), "n1", "web")
    made.release("n1", cause="failed: it broke")
    decision = made.decide()
    assert granted(decision, "db") is None
    assert granted(decision) is None
    found = verdict(decision)
    assert found is not None
    assert "n2: the group must run with group db" in " ".join(
        f"{c.server}: {c.reason}" for c in found.candidates
    )
    assert found.next_try_wall > made.wall


def test_a_preference_to_be_together_yields_to_a_server_that_is_gone() -> None:
    made = online(scene(with_db("prefer")), "n2", "db")
    assert owner(granted(made.decide())) == "n2"
    assert reason(made, "n1") == "preference 1; but not on the same server as group db"
    made.cordon("n2")
    assert owner(granted(made.decide())) == "n1"


def test_a_preference_never_moves_a_group_that_runs() -> None:
    made = online(online(scene(with_db("prefer")), "n1", "web"), "n2", "db")
    assert granted(made.decide()) is None
    assert verdict(made.decide()) is None


# -- moves -----------------------------------------------------------------------------------


def test_a_follower_cannot_be_moved_away_alone_and_the_right_command_is_named() -> None:
    made = online(online(scene(with_db()), "n1", "db"), "n1", "web")
    made.operation(MOVE, "group/web", to="n2")
    found = result(made.decide())
    assert found is not None
    assert found[0] is OperationPhase.FAILED
    assert "n2: the group must run with group db, which is on n1" in found[1]
    assert found[1].endswith(": clusterctl move db --to n2")


def test_a_move_is_refused_where_a_follower_may_not_go() -> None:
    made = online(online(scene(with_db(servers=["n1", "n2"])), "n1", "db"), "n1", "web")
    made.operation(MOVE, "group/db", to="n3")
    found = result(made.decide())
    assert found is not None
    assert found[0] is OperationPhase.FAILED
    assert "n3: the colocated group web may not run there" in found[1]
    made.operation(MOVE, "group/db", to="n2")
    assert result(made.decide()) == (OperationPhase.RUNNING, "")


def test_a_leader_on_a_drained_server_leaves_first_and_its_follower_follows() -> None:
    made = online(online(scene(with_db()), "n1", "db"), "n1", "web").cordon("n1")
    decision = made.decide()
    new = granted(decision, "db")
    assert new is not None
    assert new.releasing
    assert granted(decision) is None
    made.store(decision).release("n1", "db")
    decision = made.decide()
    assert owner(granted(decision, "db")) == "n2"
    new = granted(decision)
    assert new is not None
    assert new.releasing


def test_a_follower_is_not_stranded_while_its_leader_leaves_the_drained_server() -> None:
    made = online(online(scene(with_db()), "n1", "db"), "n1", "web").cordon("n1")
    made.operation(OperationKind.DRAIN, "server/n1", phase=OperationPhase.RUNNING)
    found = verdict(made.decide())
    assert found is not None
    assert not found.stranded
    assert found.reasons == (
        "n1 is drained; the group is colocated with group db, which moves first",
    )
    made.store(made.decide()).release("n1", "db")
    assert result(made.decide()) is None


# -- apart -----------------------------------------------------------------------------------


def test_groups_apart_start_on_two_servers_and_the_one_that_says_so_gives_way() -> None:
    decision = scene(apart()).decide()
    assert (owner(granted(decision, "db")), owner(granted(decision))) == ("n1", "n2")
    decision = Scene().group("web").group("db", apart=[{"group": "web"}]).decide()
    assert (owner(granted(decision, "db")), owner(granted(decision))) == ("n2", "n1")
    assert reason(online(scene(apart()), "n1", "web"), "n1", "db") == (
        "the group must not share a server with group web, which is there"
    )


def test_with_too_few_servers_the_one_that_runs_keeps_its_place() -> None:
    made = online(scene(apart()), "n1", "web").no_session("n2").no_session("n3")
    decision = made.decide()
    assert granted(decision) is None
    found = verdict(decision, "db")
    assert found is not None
    assert found.phase is Phase.BLOCKED
    told = {c.server: c.reason for c in found.candidates}
    assert told["n1"] == "the group must not share a server with group web, which is there"


def test_who_ran_before_comes_before_who_did_not() -> None:
    """Both compete for the last server: db was blocked, web has just lost its server."""
    made = online(scene(apart()), "n3", "web").own(None, "db").silence("n3").fenced("n3")
    made.cordon("n2")
    decision = made.decide()
    assert owner(granted(decision)) == "n1"
    assert granted(decision, "db") is None


def test_a_group_that_was_released_keeps_no_server_from_another() -> None:
    made = scene(apart(servers=["n1"]), {"servers": ["n1"]}).own("n1", "web")
    made.release("n1", "web", cause="failed: it broke")
    decision = made.decide()
    assert granted(decision) is None
    assert owner(granted(decision, "db")) == "n1"


def test_two_that_run_on_one_server_when_the_rule_comes_part() -> None:
    made = online(online(scene(apart()), "n1", "web"), "n1", "db")
    decision = made.decide()
    leaving = [name for name in ("web", "db") if granted(decision, name)]
    assert leaving == ["db"]
    new = granted(decision, "db")
    assert new is not None
    assert new.releasing
    assert new.cause == "the group must not share a server with group web, which is also on n1"


def test_two_that_cannot_part_run_on_and_that_is_said() -> None:
    made = online(online(scene(apart()), "n1", "web"), "n1", "db").cordon("n2").cordon("n3")
    decision = made.decide()
    assert granted(decision) is None
    assert granted(decision, "db") is None
    found = verdict(decision)
    assert found is not None
    assert found.phase is Phase.ONLINE
    assert "it stays on n1" in found.reasons[0]


def test_a_preference_to_be_apart_shares_when_it_must() -> None:
    made = online(scene(apart("prefer"), {"servers": ["n1"]}), "n1", "db")
    assert owner(granted(made.decide())) == "n2"
    made.cordon("n2").cordon("n3")
    assert owner(granted(made.decide())) == "n1"


def test_a_grant_compares_where_the_other_group_is() -> None:
    made = online(scene(apart()), "n1", "db")
    write = next(w for w in made.decide().writes if w.key == KEYS.group("web"))
    assert KEYS.group("db") in dict(write.depends)


def test_nothing_changes_for_groups_without_relations() -> None:
    made = Scene().group("db")
    assert choose(candidates(made.snapshot(), "web", Placing())).server == "n1"  # type: ignore[union-attr]


def test_a_move_names_the_group_that_does_not_list_the_target() -> None:
    made = online(online(scene(with_db(), {"servers": ["n2", "n3"]}), "n2", "db"), "n2", "web")
    ended = result(made.operation(OperationKind.MOVE, "group/web", to="n1").decide())
    assert ended[1] == "n1 cannot run group web (it is not in the server list of group db)"
