"""Everyday situations of `adopt` and `release`, on a pair with systemd, nginx and keepalived.

docs/evidence/situations.md names their sources.
"""

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.lab import pair_lab as pair
from tests.support.lab.cut_over import ADDRESS, SERVERS, Site, doctor, run, site_in
from tests.support.lab.groups import apply, until, until_on
from tests.support.lab.lab_under_test import in_process, needs_systemd_lab
from tests.system.everyday.adopted_site import (
    STARTS_NGINX,
    AdoptedSite,
    Seen,
    install_recorder,
    refused,
    specs,
    wait_protected,
)

pytestmark = [
    *needs_systemd_lab,
    pytest.mark.long,
    *(
        pytest.mark.skipif(not shutil.which(name, path="/usr/sbin"), reason=f"needs {name}")
        for name in ("keepalived", "nginx")
    ),
]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with site_in(tmp_path_factory.mktemp("adoption"), "--servers", "2") as made:
        install_recorder(made)
        wait_protected()
        yield made


@pytest.fixture
def web(site: Site) -> Iterator[AdoptedSite]:
    made = AdoptedSite(site)
    try:
        with pair.events_shown(site.lab):
            yield made
        made.assert_safe()
    finally:
        made.clear()


def test_all_agents_restart_between_release_and_adoption(web: AdoptedSite) -> None:
    before = web.start_and_release()
    main_pid = "systemctl show -P MainPID clusterctl-agent"
    for verb in ("restart", "kill --kill-whom=main --signal=KILL"):
        old = {server: web.shell(server, main_pid) for server in SERVERS}
        with ThreadPoolExecutor() as pool:
            list(pool.map(web.shell, SERVERS, [f"systemctl {verb} clusterctl-agent"] * 2))
        for server, pid in old.items():
            is_new = f'[ "$({main_pid})" != {pid} ] && systemctl is-active clusterctl-agent'
            web.site.until(server, is_new)
        until(lambda: in_process("adopt", "web", "--dry-run")[0] == 0, "both agents answer")
    web.stays(before)
    assert "released by" in run("status")
    assert web.site.answers(until="n1") == {"n1"}
    web.adopt("n1", before)


def test_the_old_manager_takes_the_address_with_it(web: AdoptedSite) -> None:
    before = web.run_under_keepalived("n2")
    for server in SERVERS:
        web.shell(server, "systemctl stop keepalived")
    without_address = Seen([], before.pids, before.runs)
    assert web.seen() == without_address

    assert "web-ip" in refused("adopt", "web")
    web.stays(without_address)

    web.address("n2", "add")
    web.adopt("n2", before)


def test_a_part_of_the_group_is_left_on_a_second_server(web: AdoptedSite) -> None:
    """keepalived dies on its master, which keeps nginx and the address beside the new master."""
    web.run_under_keepalived("n2")
    web.kill_keepalived("n2")
    web.shell("n1", "systemctl start nginx")
    until(lambda: web.site.holders() == ["n1", "n2"], "n1 has become the master")
    web.kill_keepalived("n1")

    web.address("n2", "delete")
    assert "web-ip, web-nginx on n1 and web-nginx on n2" in refused("adopt", "web")

    web.address("n2", "add")
    web.shell("n2", "systemctl stop nginx")
    with_leftover = web.seen()
    assert "web-ip, web-nginx on n1 and web-ip on n2" in refused("adopt", "web")
    web.stays(with_leftover)

    web.address("n2", "delete")
    # The client may have learnt n2's hardware address meanwhile.
    web.shell("client", f"ip neighbour flush to {ADDRESS}")
    web.adopt("n1", web.serves_on("n1"))


def test_the_old_manager_still_controls_the_service(web: AdoptedSite) -> None:
    before = web.run_under_keepalived("n2")
    assert "keepalived is still active for group web" in refused("adopt", "web")

    # Without nginx, the forgotten standby holds nothing. It would take the address later.
    web.kill_keepalived("n2")
    assert "keepalived is still active for group web on n1" in refused("adopt", "web")
    web.stays(before)
    assert web.site.answers(until="n2") == {"n2"}

    web.shell("n1", "systemctl stop keepalived")
    web.adopt("n2", before)


def test_a_released_service_is_stopped_by_hand_and_its_server_rebooted(web: AdoptedSite) -> None:
    web.start_and_release()
    web.shell("n1", "systemctl stop nginx")
    runs = ["start n1 cluster", "stop n1"]
    web.stays(Seen(["n1"], {}, runs))

    web.reboot("n1")
    web.stays(Seen([], {}, runs))
    assert "released by" in run("status")

    run("start", "web")
    until_on(web="n1")
    assert web.serves_on("n1").runs == [*runs, "start n1 cluster"]


def test_the_other_manager_moves_a_released_service(web: AdoptedSite) -> None:
    web.start_and_release()
    web.start_keepalived("n2", 150, STARTS_NGINX)
    web.start_keepalived("n1", 100, STARTS_NGINX)
    moved = web.serves_on("n2")
    until(lambda: doctor().count("keepalived is active") == 2, "both servers report it")
    assert f"manages address {ADDRESS}" in refused("start", "web")

    # From here on, only the release keeps the cluster from stopping it as a stray.
    web.shell("n1", "systemctl stop keepalived")
    web.kill_keepalived("n2")
    until(lambda: "keepalived" not in doctor(), "no server reports it")
    web.stays(moved)
    assert "web-ip, web-nginx on n2" in refused("start", "web")

    web.adopt("n2", moved)
    web.crash("n2")
    until_on(web="n1")
    assert web.serves_on("n1").runs == [*moved.runs, "stop n2 crash", "start n1 cluster"]
    fences = [one["fields"] for one in web.events("fence_executed")]
    assert [(one["server"], one["outcome"]) for one in fences] == [("n2", "confirmed-off")]
    # docs/reference/events.md tells the administrator to check for this event.
    assert [one["fields"]["server"] for one in web.events("fence_confirmed")] == ["n2"]


def test_a_spec_changes_while_the_group_is_released(web: AdoptedSite) -> None:
    before = web.start_and_release()
    apply(web.lab, *specs("auto", prefix=32))
    web.stays(before)
    assert f"the spec means {ADDRESS}/32" in refused("adopt", "web")

    web.address("n1", "add", 32)
    web.address("n1", "delete", 24)
    assert web.site.answers(until="n1") == {"n1"}
    web.adopt("n1", before)

    # The same change does restart the service of a managed group.
    apply(web.lab, *specs("auto", prefix=24))
    restarted = [*before.runs, "stop n1", "start n1 cluster"]
    until(lambda: web.runs() == restarted, "nginx is restarted")
    assert web.serves_on("n1").pids != before.pids
