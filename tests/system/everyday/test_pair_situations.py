"""Everyday situations of two servers with systemd and a mirror that is being written.

docs/evidence/situations.md names their sources.
"""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from reconciler.loops.pair import BOOT_PATIENCE_S
from specs.cluster import DEAD_MAN_S
from tests.support.actions.typed import ctl
from tests.support.lab import pair_lab as pair
from tests.support.lab.lab_under_test import LabUnderTest, eventually, needs_systemd_lab
from tests.support.lab.pair_lab import SERVERS
from tests.support.mirror.mirror_lab_setup import WAIT_S
from tests.support.mirror.operator_lab_setup import is_in, online
from tests.support.mirror.pair import usable
from tests.system.everyday.serving_pair import SPECS, ServingPair

pytestmark = [
    pytest.mark.timeout(900),
    *needs_systemd_lab,
    pytest.mark.long,
    pytest.mark.skipif(usable() is not None, reason=usable() or ""),
]

TOLERANCE_S = 14.0
"""Far longer than a gap or an agent's start, so that no verdict depends on the machine's speed."""
GAP_S = 2.0
PAST_DEAD_MAN_S = DEAD_MAN_S + TOLERANCE_S + 2.0
DAY_S = 86_400
CLOCK_OFFSET = "/run/clusterctl/wall-offset"
FENCES = ("fence_requested", "machine_reset")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServingPair]:
    options = ("--servers", "2", "--systemd", "--stall-tolerance", str(TOLERANCE_S))
    with LabUnderTest.running(tmp_path_factory.mktemp("pair") / "lab", *options) as lab:
        pair.change(lab, "cluster", pair={"fenceDelay": "10s"})  # n1 wins even on a slow machine
        pair.apply(lab, SPECS)
        yield ServingPair(lab)


@pytest.fixture
def site(servers: ServingPair) -> Iterator[ServingPair]:
    """Protected and in sync, with the group on n1. No acknowledged write may be lost."""
    with pair.events_shown(servers.lab):
        pair.mend(servers.lab)
        is_in("in-sync")
        if online(*SERVERS) != "n1":
            ctl("move", "db", "--to", "n1")
            is_in("in-sync")
        servers.serves_on("n1")
        yield servers
        servers.serves_on(*SERVERS)
        pair.mend(servers.lab)
        is_in("in-sync")
        servers.assert_nothing_lost()


@pytest.fixture
def unfenced(site: ServingPair) -> Iterator[ServingPair]:
    """The same, and no server may be fenced or reset."""
    before = pair.count(site.lab, *FENCES)
    yield site
    pair.mend(site.lab)
    assert pair.count(site.lab, *FENCES) == before


@pytest.fixture
def undisturbed(unfenced: ServingPair) -> Iterator[ServingPair]:
    """The same, and the writer may not be restarted."""
    before = unfenced.serves_on("n1").run, unfenced.boots()
    yield unfenced
    time.sleep(PAST_DEAD_MAN_S)  # a timer that the fault left running would expire meanwhile
    assert (unfenced.serves_on(*SERVERS).run, unfenced.boots()) == before


def test_the_second_reboot_follows_the_first_at_once(unfenced: ServingPair) -> None:
    """A script continues when the first server has booted, not when the pair is protected."""
    boots = unfenced.boots()
    for name in SERVERS:
        run = unfenced.serves_on(name).run
        unfenced.lab.run(name, "systemctl", "reboot")
        unfenced.wait_boot(name, boots)
        assert unfenced.has_stopped_cleanly(run)
    unfenced.serves_on(*SERVERS)
    assert unfenced.boots() == {name: boots[name] + 1 for name in SERVERS}


@pytest.mark.parametrize("order", [SERVERS, SERVERS[::-1]], ids=["n1-first", "n2-first"])
def test_both_are_rebooted_at_once(unfenced: ServingPair, order: tuple[str, str]) -> None:
    """They are powered off, so that the test can choose which one boots first."""
    lab, known, boots = unfenced.lab, len(unfenced.writes()) - 1, unfenced.boots()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: lab.run(name, "systemctl", "poweroff"), SERVERS))
    for name in SERVERS:
        unfenced.wait_off(name)
    assert all(map(unfenced.has_stopped_cleanly, {one.run for one in unfenced.writes()[known:]}))
    first, second = order
    lab.lab("power", first, "on")
    unfenced.wait_boot(first, boots)
    time.sleep(PAST_DEAD_MAN_S)
    assert not pair.is_on(lab, second)
    lab.lab("power", second, "on")
    unfenced.serves_on(*SERVERS)


@pytest.mark.parametrize("step_s", [-DAY_S, DAY_S], ids=["back", "forward"])
def test_the_time_of_day_steps(site: ServingPair, step_s: int) -> None:
    """Nothing happens, and the server with the wrong clock can still take over."""
    lab, before = site.lab, (site.serves_on("n1").run, pair.count(site.lab, *FENCES))
    lab.output("n2", "sh", "-c", f"echo {step_s} > {CLOCK_OFFSET}")
    try:
        time.sleep(PAST_DEAD_MAN_S)
        assert (site.serves_on(*SERVERS).run, pair.count(lab, *FENCES)) == before
        lab.lab("crash", "n1")
        site.serves_on("n2")
        assert abs(pair.events(lab, "n2")[-1]["at_wall"] - time.time() - step_s) < DAY_S / 2
    finally:
        lab.run("n2", "rm", "-f", CLOCK_OFFSET)


def test_a_backup_stalls_each_server_in_turn(undisturbed: ServingPair) -> None:
    for name in SERVERS * 3:
        undisturbed.lab.lab("pause", name)
        time.sleep(GAP_S)
        undisturbed.lab.lab("resume", name)
        undisturbed.serves_on("n1")


def test_the_links_flap(undisturbed: ServingPair) -> None:
    """Each gap is shorter than `stallTolerance`, but their sum is longer than `deadMan`."""
    suspicions = pair.count(undisturbed.lab, "server_suspected")
    for _ in range(round(PAST_DEAD_MAN_S / GAP_S)):
        undisturbed.lab.lab("cut", "n1", "--network", "all")
        time.sleep(GAP_S)
        undisturbed.lab.lab("heal")
        time.sleep(1.0)
    assert pair.count(undisturbed.lab, "server_suspected") > suspicions


def test_the_cluster_daemons_are_killed_on_the_owner(undisturbed: ServingPair) -> None:
    """Its resources keep running, so the peer must not start them."""
    lab = undisturbed.lab
    starts, freezes = pair.count(lab, "pulse_started"), pair.count(lab, "group_frozen")
    lab.lab("pause", "n1/agent")  # or it could replace the heartbeat daemon before it is killed
    lab.lab("kill", "n1/pulse")
    lab.lab("kill", "n1/agent")
    eventually(lambda: pair.count(lab, "pulse_started") > starts, "both are back", WAIT_S)
    pair.mend(lab)
    assert pair.count(lab, "group_frozen") == freezes


def wait_for_alert(site: ServingPair, server: str, alerts: int) -> None:
    """This takes longer than the stall tolerance and the fence delay."""
    eventually(
        lambda: pair.count(site.lab, "pair_blocked", on=(server,)) > alerts,
        f"{server} logs why it waits",
        BOOT_PATIENCE_S + WAIT_S,
    )


def test_a_fenced_server_boots_while_the_network_is_still_down(site: ServingPair) -> None:
    lab, boots, run = site.lab, site.boots(), site.serves_on("n1").run
    alerts = pair.count(lab, "pair_blocked", on=("n2",))
    lab.lab("cut", "n1", "--network", "all", "--from", "n2")
    site.wait_boot("n2", boots)
    wait_for_alert(site, "n2", alerts)
    assert site.serves_on(*SERVERS).run == run
    pair.mend(lab)
    assert site.boots() == {"n1": boots["n1"], "n2": boots["n2"] + 1}


def test_the_server_with_old_data_returns_alone(unfenced: ServingPair) -> None:
    lab, boots = unfenced.lab, unfenced.boots()
    alerts = pair.count(lab, "pair_blocked", on=("n1",))
    lab.run("n1", "systemctl", "poweroff")
    unfenced.wait_off("n1")
    unfenced.serves_on("n2")
    lab.lab("power", "n2", "off")
    last = unfenced.writes()[-1]
    lab.lab("power", "n1", "on")
    unfenced.wait_boot("n1", boots)
    wait_for_alert(unfenced, "n1", alerts)
    assert "store recover --lost n2" in "".join(lab.run("n1", "clusterctl", "status")[1:])
    assert (unfenced.writes()[-1], pair.is_on(lab, "n2")) == (last, False)
    lab.lab("power", "n2", "on")
    assert unfenced.serves_on(*SERVERS).number > last.number


def test_a_group_is_moved_to_a_side_that_has_not_caught_up(undisturbed: ServingPair) -> None:
    ctl("mirror", "isolate", "data", "--for", "1h")
    try:
        undisturbed.serves_on("n1")
        assert "only n1 has all acknowledged data" in ctl("move", "db", "--to", "n2", code=5)
    finally:
        ctl("mirror", "rejoin", "data")
