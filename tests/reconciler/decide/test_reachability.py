"""When a group leaves a server that clients cannot reach, and when it stays."""

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from clusterctl.notices.routing import item_of
from reconciler.decide.decide import decide
from reconciler.decide.hearing import PathView
from reconciler.decide.mirrors import tail
from reconciler.decide.ownership.addresses import cut_off, would_lose
from reconciler.decide.ownership.case import GroupPlan
from reconciler.decide.ownership.cut_off import with_cut_addresses
from reconciler.decide.ownership.placement import Placing, candidates
from reconciler.decide.records import EventRecord, OperationKind, OperationPhase, Phase
from reconciler.decide.records.links import Contact, LinkReport
from reconciler.decide.servers.reach import Reach, loss_after_s, reach_of
from reconciler.decide.settled import Settled
from reconciler.events import Severity
from reconciler.resources.floating_ip import FloatingIp
from specs.cluster import PROFILES
from specs.document import Metadata
from specs.resource import Mirror, Resource
from tests.support.actions.rules_setup import paused
from tests.support.decide.build import KEYS, Mirrored, Scene, agent, granted, result, verdict

LINKS = {"front": "10.0.2.0/24", "v6": "fd00:2::/64"}


def address(scene: Scene, text: str, group: str = "web", **more: Any) -> Scene:
    name = f"ip{len(scene.resources)}"
    spec = FloatingIp.model_validate({"group": group, "address": text, **more})
    scene.resources[name] = Resource(metadata=Metadata(name=name), spec=spec)
    return scene


def site(servers: str = "n1 n2 n3", *, heartbeat: bool = True, **group: Any) -> Scene:
    """n1 runs web with an address on `front`, and all links work."""
    scene = Scene(servers=servers.split()).group("web", **group).own("n1")
    networks = [{"name": n, "cidr": cidr, "heartbeat": heartbeat} for n, cidr in LINKS.items()]
    scene.cluster["networks"] = [{"name": "private", "cidr": "10.0.0.0/24"}, *networks]
    for name in scene.servers:
        peers = {other: Contact.STEADY for other in scene.servers if other != name}
        scene.links[name] = LinkReport(
            server=name,
            incarnation=agent(name),
            links=dict.fromkeys(LINKS.values(), Contact.STEADY),
            peers={network: dict(peers) for network in LINKS},
        )
    return address(scene, "10.0.2.100/24")


def cut(scene: Scene, *servers: str, on: str = "front", to: Contact = Contact.LOST) -> Scene:
    """Nobody hears these servers on the network, but their links have a carrier."""
    for name, report in scene.links.items():
        peers = report.peers[on]
        peers |= {peer: to for peer in peers if name in servers or peer in servers}
    return scene


def pull(scene: Scene, *servers: str, on: str = "front", to: Contact = Contact.LOST) -> Scene:
    for name in servers:
        scene.links[name].links[LINKS[on]] = to
    return cut(scene, *servers, on=on, to=to)


def moves_to(scene: Scene, group: str = "web") -> str | None:
    """Return the server that gets the group after a release; None if none is asked for."""
    asked = granted(decision := scene.decide(), group)
    if asked is None:
        return None
    assert asked.releasing
    new = granted(scene.store(decision).release(asked.owner or "", group=group).decide(), group)
    assert new is not None
    return new.owner


def alarm(scene: Scene, group: str = "web") -> str:
    found = verdict(scene.decide(), group)
    return found.cut_off if found else ""


@pytest.mark.parametrize(
    ("servers", "pulled", "unheard", "target", "is_critical"),
    [
        ("n1 n2 n3", "", "", None, False),
        ("n1 n2 n3", "n1", "", "n2", True),
        ("n1 n2 n3", "", "n1", "n2", True),
        ("n1 n2 n3", "", "n2", None, False),
        ("n1 n2 n3", "n1 n2", "", "n3", True),
        ("n1 n2 n3", "n2 n3", "", None, False),
        ("n1 n2 n3", "n1 n2 n3", "", None, True),
        ("n1 n2 n3", "", "n1 n2 n3", None, True),
        ("n1 n2 n3", "n1", "n2", None, True),  # n2 or n3 is fine, but which?
        ("n1 n2 n3 n4", "", "n1 n2", "n3", True),
        ("n1 n2", "n1", "", "n2", True),
        ("n1 n2", "", "n1", None, False),
    ],
)
def test_who_is_cut_off(
    servers: str, pulled: str, unheard: str, target: str | None, is_critical: bool
) -> None:
    scene = cut(pull(site(servers), *pulled.split()), *unheard.split())
    assert bool(alarm(scene)) == is_critical
    assert moves_to(scene) == target


@pytest.mark.parametrize(("unheard", "target"), [("n2 n6", None), ("n1", "n2"), ("n1 n2", "n3")])
def test_neighbours_that_hear_nobody_are_no_witnesses(unheard: str, target: str | None) -> None:
    scene = site("n1 n2 n3 n4 n5 n6")
    for name, report in scene.links.items():
        ring = [peer for peer in scene.servers if abs(int(peer[1]) - int(name[1])) in (1, 5)]
        report.peers["front"] = dict.fromkeys(ring, Contact.STEADY)
    assert moves_to(cut(scene, *unheard.split())) == target


def test_a_short_loss_changes_nothing_even_beside_a_lost_peer() -> None:
    scene = cut(pull(site("n1 n2 n3 n4"), "n1", to=Contact.MISSING), "n4")
    assert not scene.decide().writes


def test_a_server_that_nobody_hears_is_cut_off_although_it_hears_them() -> None:
    scene = site()
    for name in ("n2", "n3"):
        scene.links[name].peers["front"]["n1"] = Contact.LOST
    assert moves_to(scene) == "n2"


@pytest.mark.parametrize(
    ("heard_on", "reports", "target"),
    [("disk", False, None), ("disk", True, "n1"), ("private", False, "n1")],
)
def test_an_owner_that_could_not_read_it_is_asked_for_no_release(
    heard_on: str, reports: bool, target: str | None
) -> None:
    scene = site().own("n3")
    for name in ("n1", "n2"):
        scene.links[name].peers["front"]["n3"] = Contact.LOST
    if reports:
        cut(scene, "n3")
    paths = dict.fromkeys(("private", "front", "disk"), PathView(scene.now - 5, 100))
    scene.peers["n3"] = replace(scene.peers["n3"], paths=paths | {heard_on: PathView(scene.now, 0)})
    assert alarm(scene)
    assert moves_to(scene) == target


@pytest.mark.parametrize(("reports", "target"), [(False, None), (True, "n1")])
def test_an_owner_without_a_known_network_path_moves_only_on_its_own_report(
    reports: bool, target: str | None
) -> None:
    scene = site().own("n3")
    for name in ("n1", "n2"):
        scene.links[name].peers["front"]["n3"] = Contact.LOST
    if reports:
        cut(scene, "n3")
    scene.peers["n3"] = replace(scene.peers["n3"], paths={"disk": PathView(scene.now, 0)})
    assert alarm(scene)
    assert moves_to(scene) == target


def test_without_heartbeats_on_the_network_only_the_link_counts() -> None:
    assert moves_to(cut(site(heartbeat=False), "n1")) is None
    assert moves_to(pull(site(heartbeat=False), "n1")) == "n2"


def test_the_field_turns_it_off() -> None:
    scene = pull(site(), "n1")
    scene.resources.clear()
    assert not address(scene, "10.0.2.100/24", moveIfCutOff=False).decide().writes


def test_an_older_agent_is_left_but_is_no_target() -> None:
    scene = cut(site(), "n1")
    del scene.links["n1"], scene.links["n2"]
    assert moves_to(scene) == "n3"


def test_a_report_of_an_earlier_session_does_not_count() -> None:
    scene = pull(site("n1 n2"), "n1")
    scene.links["n1"] = scene.links["n1"].model_copy(update={"incarnation": "earlier"})
    assert not scene.decide().writes


@pytest.mark.parametrize(
    ("contact", "target"), [(Contact.MISSING, None), (Contact.BACK, None), (Contact.USABLE, "n2")]
)
def test_the_target_must_have_worked_for_a_while(contact: Contact, target: str | None) -> None:
    assert moves_to(pull(pull(site("n1 n2"), "n2", to=contact), "n1")) == target


def test_what_forbids_the_move_keeps_the_alarm() -> None:
    def pair(**group: Any) -> Scene:
        return pull(site(servers="n1 n2", **group), "n1")

    def mirrored(*holders: str, connected: bool) -> Scene:
        return pair().mirrored().copies(*holders).side("n1", stage="both", connected=connected)

    assert moves_to(mirrored("n1", "n2", connected=True)) == "n2"
    for number, scene in enumerate(
        (
            paused(pair()),
            pair(failover={"mode": "manual"}),
            pair(failover={"mode": "ask"}),
            pair(failover={"choice": "priority"}).failed("n2"),
            pair().lacks("n2"),
            pair().cordon("n2"),
            pair().group("log", servers=["n1"], **{"with": [{"group": "web"}]}).own("n1", "log"),
            mirrored("n1", connected=True),
            mirrored("n1", "n2", connected=False),
        )
    ):
        assert (moves_to(scene), bool(alarm(scene))) == (None, True), number


def test_an_older_agent_keeps_its_asynchronous_mirror(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Mirrored, "mirror", lambda _: Mirror(7800, ("private",), asynchronous=True))
    scene = pull(site("n1 n2"), "n1").mirrored().copies("n1", "n2")
    scene.side("n1", stage="both", connected=True)
    assert moves_to(scene) is None
    found = verdict(scene.decide(), "web")
    assert found is not None
    assert "asynchronous" in found.reasons[-1]


@pytest.mark.parametrize(("is_delivered", "target"), [(True, "n2"), (False, "n1")])
def test_an_asynchronous_mirror_moves_only_with_its_last_writes(
    monkeypatch: pytest.MonkeyPatch, is_delivered: bool, target: str
) -> None:
    monkeypatch.setattr(Mirrored, "mirror", lambda _: Mirror(7800, ("private",), asynchronous=True))
    scene = pull(site("n1 n2"), "n1").mirrored().copies("n1", "n2", epoch=1)
    scene.session("n1", features=(tail.FEATURE,)).side("n1", stage="both", connected=True)
    asked = granted(decision := scene.decide())
    assert asked is not None
    assert asked.releasing
    scene.store(decision).local("web", Phase.OFFLINE, 1).dropped["web"] = 1
    for _ in range(3):
        handed_over = {"data": 1} if is_delivered else {}
        scene.store(decide(replace(scene.snapshot(), handed_over=handed_over)))
    record = scene.tables["ownerships"]["web"].record
    assert (record.owner, record.epoch, record.releasing) == (target, 2, False)


@pytest.mark.parametrize(("network", "target"), [("front", None), ("private", "n2")])
def test_a_mirror_that_replicates_only_over_the_lost_network_keeps_the_group(
    monkeypatch: pytest.MonkeyPatch, network: str, target: str | None
) -> None:
    """Its record and its status may not show the loss yet."""
    monkeypatch.setattr(Mirrored, "mirror", lambda _: Mirror(7800, (network,), asynchronous=False))
    scene = pull(site("n1 n2"), "n1").mirrored().copies("n1", "n2")
    assert moves_to(scene.side("n1", stage="both", connected=True)) == target


def test_no_address_is_traded_for_another() -> None:
    def both() -> Scene:
        return pull(address(site("n1 n2"), "fd00:2::100/64"), "n1", on="v6")

    assert moves_to(both()) == "n2"
    assert moves_to(pull(both(), "n2")) is None
    assert moves_to(pull(both(), "n2", to=Contact.MISSING)) is None
    assert moves_to(pull(both(), "n1", "n2")) == "n2"


def test_a_leader_moves_for_the_address_of_its_follower() -> None:
    def bundle() -> Scene:
        scene = pull(site(**{"with": [{"group": "db"}]}), "n1", "n2")
        return scene.group("db").own("n1", "db")

    assert moves_to(bundle(), "db") == "n3"
    assert moves_to(paused(bundle(), "group/web"), "db") is None


def test_a_failover_avoids_a_cut_off_server_unless_it_is_the_only_one() -> None:
    for pulled, heir in ((["n2"], "n3"), (["n2", "n3"], "n2")):
        new = granted(pull(site(), *pulled).cordon("n1").release("n1").decide())
        assert new is not None
        assert new.owner == heir


def test_a_reachable_group_is_neither_drained_nor_moved_to_a_cut_off_server() -> None:
    assert moves_to(pull(site("n1 n2"), "n2").cordon("n1")) is None
    scene = pull(site(), "n2").operation(OperationKind.MOVE, "group/web", to="n2")
    phase, text = result(scene.decide()) or (None, "")
    assert phase is OperationPhase.FAILED
    assert "the link of 10.0.2.100 is down on n2" in text


@pytest.mark.parametrize("contact", list(Contact))
def test_a_failback_waits_for_a_steady_link(contact: Contact) -> None:
    scene = pull(site(failback="auto").own("n2"), "n1", to=contact).at(60)
    assert moves_to(scene) == ("n1" if contact is Contact.STEADY else None)


def test_a_settled_group_is_planned_again() -> None:
    scene, settled = site(), Settled()
    before = scene.snapshot()
    assert not decide(before, settled).writes
    after = pull(site(), "n1").snapshot()
    object.__setattr__(after, "specs", before.specs)
    assert granted(decide(after, settled)) is not None


def test_one_error_event_begins_the_alarm_and_one_ends_it() -> None:
    def events(scene: Scene) -> list[str]:
        decision = scene.decide()
        scene.store(decision)
        return [w.reason.name for w in decision.writes if w.reason and w.key == KEYS.verdict("web")]

    scene = pull(site(), "n1", "n2", "n3")
    assert events(scene) + events(scene) == ["address_cut_off"]
    assert events(pull(scene, "n1", to=Contact.BACK)) == ["address_cut_off_ended"]
    event = EventRecord(id="", name="address_cut_off", server="n1", at_wall=0)
    assert item_of(event).severity is Severity.ERROR


@pytest.mark.parametrize("profile", PROFILES)
def test_a_loss_counts_after_the_tolerance_and_after_all_have_reported_it(profile: str) -> None:
    timing = PROFILES[profile]
    assert loss_after_s(timing) >= timing.stall_tolerance
    assert loss_after_s(timing) > timing.silence


def test_peers_that_only_just_hear_each_other_are_no_witnesses() -> None:
    """They may be about to lose each other too. Then all are cut off, not only n1."""
    scene = site("n1 n2 n3 n4")
    del scene.links["n1"].peers["front"]["n4"], scene.links["n4"].peers["front"]["n1"]
    del scene.links["n1"].peers["front"]["n3"], scene.links["n3"].peers["front"]["n1"]
    assert not alarm(cut(cut(scene, "n2", "n3", to=Contact.MISSING), "n1"))


def test_losing_dead_servers_says_nothing_about_the_network() -> None:
    scene = cut(site(), "n2", "n3").no_session("n2").no_session("n3")
    assert reach_of(scene.snapshot(), "n1", LINKS["front"], "front") is Reach.STEADY


def test_a_server_that_hears_nobody_is_cut_off_although_it_is_heard() -> None:
    scene = site()
    scene.links["n1"].peers["front"] = dict.fromkeys(("n2", "n3"), Contact.LOST)
    assert moves_to(scene) == "n2"


def test_an_address_that_was_stopped_moves_nothing() -> None:
    scene = pull(site(), "n1").own("n1", stopped_resources=("ip0",))
    assert not cut_off(scene.snapshot(), "web", "n1")


def test_the_address_of_a_follower_that_does_not_run_moves_nothing() -> None:
    scene = pull(site(**{"with": [{"group": "db"}]}), "n1").group("db").own("n1", "db")
    assert cut_off(scene.snapshot(), "db", "n1")
    assert not cut_off(scene.own(None).snapshot(), "db", "n1")


def test_a_group_that_is_being_stopped_may_go_to_a_cut_off_server() -> None:
    scene = pull(site("n1 n2"), "n2")
    assert would_lose(scene.snapshot(), "web", "n2")
    assert would_lose(scene.own("n1", releasing=True).snapshot(), "web", "n2") is None


def test_a_failback_does_not_wait_for_the_report_of_an_older_agent() -> None:
    scene = site(failback="auto").own("n2").at(60)
    del scene.links["n1"]
    assert moves_to(scene) == "n1"


def test_the_server_that_is_checked_is_the_one_that_would_get_the_group() -> None:
    """With `dynamic` that is n3, which has fewer groups."""
    scene = pull(site(failover={"mode": "dynamic"}), "n1").group("db").own("n2", "db")
    assert moves_to(scene) == "n3"
    scene = pull(site(failover={"mode": "dynamic"}), "n1", "n2", "n3").group("db").own("n2", "db")
    order = [one.server for one in verdict(scene.decide(), "web").candidates]
    assert order.index("n3") < order.index("n2")


def with_follower() -> Scene:
    """n1 is cut off, and has a group `log` with a mirror that must stay with web."""
    scene = pull(site("n1 n2"), "n1").group("log", **{"with": [{"group": "web"}]}).own("n1", "log")
    return scene.mirrored(group="log").copies("n1", "n2")


@pytest.mark.parametrize(
    ("connected", "stage", "is_asynchronous", "leaves"),
    [
        (True, "both", False, True),
        (False, "both", False, False),
        (True, "alone", False, False),
        (True, "both", True, False),
    ],
)
def test_the_mirror_of_a_follower_must_be_able_to_follow(
    monkeypatch: pytest.MonkeyPatch,
    connected: bool,
    stage: str,
    is_asynchronous: bool,
    leaves: bool,
) -> None:
    mirror = Mirror(7800, ("front", "private"), asynchronous=is_asynchronous)
    monkeypatch.setattr(Mirrored, "mirror", lambda _: mirror)
    decision = with_follower().side("n1", stage=stage, connected=connected).decide()
    assert any(granted(decision, group) for group in ("web", "log")) is leaves


def test_a_mirror_does_not_keep_a_group_from_a_server_with_the_same_disk(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(Mirrored, "mirror", lambda _: Mirror(7800, ("front",), asynchronous=True))
    scene = site(serverGroups=["here", "there"])
    scene.server_group("here", "n1", "n2").server_group("there", "n3")
    scene = pull(scene, "n1").mirrored(between="server-groups").copies("here")
    assert moves_to(scene.side("n1", stage="alone", connected=False)) == "n2"


def test_a_server_that_can_run_the_followers_too_comes_first() -> None:
    scene = pull(site(), "n1").group("log", **{"with": [{"group": "web"}]})
    scene.lacks("n2", group="log")
    found = candidates(scene.own("n1", "log").snapshot(), "web", Placing(previous="n1"))
    assert found[0].server == "n3"


def test_a_group_that_leaves_is_not_said_to_stay() -> None:
    found = verdict(pull(site(), "n1").decide(), "web")
    assert found.cut_off
    assert not any("stays" in reason for reason in found.reasons)


def test_a_group_that_does_not_run_raises_no_alarm() -> None:
    assert not alarm(pull(site(), "n1", "n2", "n3").release("n1"))


def test_a_verdict_that_is_kept_is_not_changed() -> None:
    case = SimpleNamespace(snapshot=pull(site(), "n1").snapshot(), owner="n1", name="web")
    plan = GroupPlan(keep_verdict=True)
    assert with_cut_addresses(case, plan) is plan


@pytest.mark.parametrize("end", ["recovery", "fence"])
def test_the_alarm_outlasts_the_session_of_the_owner(end: str) -> None:
    def ends(scene: Scene) -> bool:
        scene.store(decision := scene.decide())
        return any(w.reason and w.reason.name == "address_cut_off_ended" for w in decision.writes)

    scene = pull(site(failover={"mode": "manual"}).own("n3").status("n3", 1), "n3")
    assert not ends(scene)
    assert not ends(scene.no_session("n3"))
    assert not ends(scene)
    assert scene.tables["verdicts"]["web"].record.cut_off
    if end == "recovery":
        pull(scene.session("n3"), "n3", to=Contact.STEADY)
    else:
        scene.silence("n3").fenced("n3")
    assert ends(scene)
