"""What does not run needs no stop: a stop script that fails there costs no server."""

from tests.support.faults import marks
from tests.system.everyday.documents import group, program, script
from tests.system.everyday.everyday_cluster import EverydayCluster

pytestmark = marks.long

DAEMON = "[s]leep 7777"
LSB = {
    "start": "setsid sleep 7777 >/dev/null 2>&1 &\necho $! > /run/lsb.pid",
    # as many init scripts: an error when there is nothing to stop
    "stop": 'kill "$(cat /run/lsb.pid)" || { echo "not running"; exit 1; }\nrm -f /run/lsb.pid',
    "status": 'kill -0 "$(cat /run/lsb.pid)" 2>/dev/null || exit 3',
}

BOX = """#!/bin/sh
case $1 in start) touch /run/box;; stop) rm /run/box;; esac"""


def start_daemon(cluster: EverydayCluster) -> str:
    """Group `lsb` online; returns where."""
    cluster.apply(group("lsb"), script("lsb-daemon", "lsb", **LSB))
    cluster.wait_group(name="lsb")
    return cluster.owner("lsb")


def kill_daemon(cluster: EverydayCluster, server: str) -> None:
    (pid,) = cluster.pids(server, DAEMON)
    cluster.on(server, "kill", "-KILL", str(pid))


def test_what_is_dead_already_is_started_again(calm: EverydayCluster) -> None:
    owner = start_daemon(calm)
    epoch = calm.group("lsb")["epoch"]
    kill_daemon(calm, owner)
    calm.eventually(lambda: calm.pids(owner, DAEMON), "it was started again")
    calm.wait_group(name="lsb", on=owner)
    assert calm.group("lsb")["epoch"] == epoch


def test_a_group_moves_although_its_service_is_dead_already(calm: EverydayCluster) -> None:
    owner = start_daemon(calm)
    kill_daemon(calm, owner)
    calm.ctl("move", "group/lsb")  # long before anybody looked at the service
    calm.wait_group(name="lsb", not_on=owner)
    assert calm.pids(calm.owner("lsb"), DAEMON)


def test_a_group_is_stopped_although_its_service_is_dead_already(calm: EverydayCluster) -> None:
    kill_daemon(calm, start_daemon(calm))
    calm.ctl("stop", "group/lsb")
    assert calm.group("lsb")["phase"] == "offline"


def test_a_program_that_was_removed_while_it_ran_costs_no_server(calm: EverydayCluster) -> None:
    """A package is removed, which ends its service; then the group is to go elsewhere."""
    tool = "/var/local/boxctl"
    for server in calm.servers:
        calm.on(server, "sh", "-c", f"echo '{BOX}' > {tool}; chmod +x {tool}")
    calm.apply(
        group("box"),
        script(
            "box-one",
            "box",
            start=f"{tool} start",
            stop=f"{tool} stop",
            status="test -e /run/box || exit 3",
        ),
    )
    calm.wait_group(name="box")
    owner = calm.owner("box")
    calm.on(owner, "rm", tool, "/run/box")
    calm.ctl("move", "group/box")
    calm.wait_group(name="box", not_on=owner)


def test_one_shot_programs_that_are_not_installed_cost_no_server(calm: EverydayCluster) -> None:
    tool = "/var/local/routes"
    given = {"mode": "one-shot", "stopCommand": [tool, "del"]}
    calm.apply(group("net"), program("net-routes", "net", tool, "add", **given))
    calm.wait_failures("net-routes", 3, servers=3)
    for server in calm.servers:
        calm.on(server, "ln", "-s", "/bin/true", tool)
    calm.wait_group(name="net")


def test_a_stop_that_hangs_because_its_service_is_dead_costs_no_server(
    calm: EverydayCluster,
) -> None:
    """The stop script asks the service to end, and waits for an answer that never comes."""
    given = {**LSB, "stop": "sleep 4242", "stopTimeout": "3s"}
    calm.apply(group("lsb"), script("lsb-daemon", "lsb", **given))
    calm.wait_group(name="lsb")
    owner = calm.owner("lsb")
    kill_daemon(calm, owner)
    calm.ctl("move", "group/lsb")
    calm.wait_group(name="lsb", not_on=owner)
    calm.on(calm.owner("lsb"), "pkill", "-f", DAEMON)  # or its own stop would fail
