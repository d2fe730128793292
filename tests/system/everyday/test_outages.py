"""What passes by itself ends by itself: a group that could not run comes back without a person."""

from tests.support.faults import marks
from tests.system.everyday.documents import address, group, program
from tests.system.everyday.everyday_cluster import PATIENCE_S, EverydayCluster

pytestmark = marks.long


def test_an_address_that_was_in_use_for_a_while_comes_up_once_it_is_free(
    calm: EverydayCluster,
) -> None:
    taken = "10.77.2.122/24"
    calm.on("client", "ip", "address", "add", taken, "dev", "eth1")
    calm.apply(group("print"), address("print-ip", "print", taken), program("print-job", "print"))
    calm.wait_failures("print-ip", 5, servers=3)
    calm.on("client", "ip", "address", "del", taken, "dev", "eth1")
    calm.wait_group(name="print", timeout_s=PATIENCE_S)


def test_a_program_whose_configuration_appears_later_starts_by_itself(
    calm: EverydayCluster,
) -> None:
    """It is given out by another system, some time after the servers were installed."""
    file = "/etc/tickets.conf"
    calm.apply(
        group("tickets"),
        program(
            "tickets-web", "tickets", "sh", "-c", f". {file}; exec sleep $TIME", startGrace="1s"
        ),
    )
    calm.wait_failures("tickets-web", 4, servers=3)
    for server in calm.servers:
        calm.on(server, "sh", "-c", f"echo TIME=9999 > {file}")
    calm.wait_group(name="tickets", timeout_s=PATIENCE_S)


def test_a_program_whose_directory_is_not_mounted_yet_starts_by_itself(
    calm: EverydayCluster,
) -> None:
    """A share that every server mounts at its boot, and whose server came up late."""
    place = "/var/local/share"
    calm.apply(group("docs"), program("docs-web", "docs", cwd=f"{place}/docs"))
    calm.wait_failures("docs-web", 4, servers=3)
    mount = f"mkdir -p {place} && mount -t tmpfs share {place} && mkdir {place}/docs"
    for server in calm.servers:
        calm.on(server, "sh", "-c", mount)
    calm.wait_group(name="docs", timeout_s=PATIENCE_S)
    calm.ctl("stop", "group/docs")
    for server in calm.servers:
        calm.on(server, "umount", place)


def test_a_dependency_that_is_away_for_a_while_moves_the_group_about_but_not_for_good(
    calm: EverydayCluster,
) -> None:
    """A program ends with its database, which is none of the cluster's, and can not start."""
    ask = "test -e /srv/database"
    run = f"{ask} || exit 1; while {ask}; do sleep 0.1; done"
    calm.on("n1", "touch", "/srv/database")
    calm.apply(group("app"), program("app-web", "app", "sh", "-c", run, startGrace="500ms"))
    calm.wait_group(name="app")
    calm.on("n1", "rm", "/srv/database")
    calm.wait_failures("app-web", 4, servers=3)
    calm.on("n1", "touch", "/srv/database")
    calm.wait_group(name="app", timeout_s=PATIENCE_S)


def test_the_server_with_the_only_copy_of_a_program_gets_its_group_when_it_is_back(
    cluster: EverydayCluster,
) -> None:
    """The program was installed on one server only, which is found out when that one dies."""
    tool = "/var/local/reports"
    home = next(name for name in cluster.servers if name != cluster.owner())
    cluster.on(
        home, "sh", "-c", f"printf '#!/bin/sh\\nexec sleep infinity\\n' > {tool}; chmod +x {tool}"
    )
    others = [name for name in cluster.servers if name != home]
    cluster.apply(group("reports", home, *others), program("reports-job", "reports", tool))
    cluster.wait_group(name="reports", on=home)
    boot = cluster.boots()[home]
    cluster.break_("crash", home)
    cluster.wait_failures("reports-job", 1)
    cluster.wait_new_boot(home, boot)
    cluster.wait_group(name="reports", on=home, timeout_s=PATIENCE_S)


def test_a_network_that_is_restarted_costs_no_program(calm: EverydayCluster) -> None:
    """Its tools set the server's own address again, and know nothing of the floating one."""
    taken = "10.77.2.123/24"
    calm.apply(group("one"), address("one-ip", "one", taken), program("one-job", "one"))
    calm.wait_group(name="one")
    owner, began = calm.owner("one"), calm.resource("one-job")["since"]
    own = calm.lab.plan.server(owner).addresses["public"]
    down = "ip link set eth1 down; ip address flush dev eth1"
    calm.on(owner, "sh", "-c", f"{down}; ip link set eth1 up; ip address add {own}/24 dev eth1")
    calm.wait_event("resource_drift_ended", calm.began, resource="one-ip")
    calm.eventually(lambda: taken in calm.on(owner, "ip", "address"), "the address is back")
    assert calm.resource("one-job")["since"] == began


def test_the_only_server_of_a_group_runs_it_again_when_its_network_is_back(
    calm: EverydayCluster,
) -> None:
    taken = "10.77.2.124/24"
    calm.apply(group("two", "n2"), address("two-ip", "two", taken), program("two-job", "two"))
    calm.wait_group(name="two")
    calm.on("n2", "ip", "address", "flush", "dev", "eth1")
    calm.wait_failures("two-ip", 1)
    own = calm.lab.plan.server("n2").addresses["public"]
    calm.on("n2", "ip", "address", "add", f"{own}/24", "dev", "eth1")
    calm.eventually(lambda: taken in calm.on("n2", "ip", "address"), "it is back", PATIENCE_S)
    calm.wait_group(name="two")
