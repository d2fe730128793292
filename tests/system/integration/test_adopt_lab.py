"""`adopt` and `release` of every type that has them, on servers that boot systemd.

The tests are the steps of one story: a group is started by hand on n2, and never restarted there.
"""

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.support.lab.groups import apply, document, events, owners, until, until_on
from tests.support.lab.lab_under_test import LabUnderTest, in_process, needs_systemd_lab

pytestmark = [*needs_systemd_lab, pytest.mark.long]

SERVERS = ("n1", "n2", "n3")
ADDRESS = "10.77.2.120"
UNIT = "[Service]\nExecStart=/bin/sleep 7001\nRestart=always\n"
# It ends as soon as nobody reads its output. The stop script forgets its worker.
DETACH = 'trap "(env -i setsid sleep 7004 &)" USR1'
QUEUE = f"{DETACH}; sleep 7002 & echo $$ >/run/queue.pid; while echo beat; do sleep 0.2; done"
START = f"setsid sh -c '{QUEUE}' &"
STOP = 'kill "$(cat /run/queue.pid)"; rm -f /run/queue.pid'
STATUS = 'kill -0 "$(cat /run/queue.pid)" 2>/dev/null || exit 3'
AGENT = """\
#!/bin/sh
case $1 in
  start) setsid sleep 7003 >/dev/null 2>&1 & ;;
  stop) pkill -xf 'sleep 7003'; exit 0 ;;
  monitor) pgrep -xf 'sleep 7003' >/dev/null || exit 7 ;;
  meta-data) echo '<resource-agent name="Daemon"><parameters/><actions/></resource-agent>' ;;
esac
"""
AGENT_PATH = "/usr/lib/ocf/resource.d/test/Daemon"
PIDS = "systemctl show -P MainPID shop; cat /run/queue.pid; pgrep -xf 'sleep 700[23]'"
# Waits until the address is withdrawn and every daemon is frozen. Fails if one has ended before.
FROZEN = f"""\
for pid in "$@"; do
  group=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$pid/cgroup)
  until grep -q '^State:.T' /proc/$pid/status || grep -q 'frozen 1' $group/cgroup.events; do
    kill -0 $pid || exit 1
    sleep 0.05
  done
done
! ip address | grep -F {ADDRESS}
"""


def resource(name: str, kind: str, **spec: object) -> str:
    return document("Resource", name, group="shop", type=kind, **spec)


def shell(line: str) -> dict[str, str]:
    return {"text": f"#!/bin/sh\n{line}\n"}


SPECS = (
    document("Group", "shop", servers=list(SERVERS), startup="manual"),
    resource("shop-ip", "floating-ip", address=f"{ADDRESS}/24"),
    resource(
        "shop-disk", "shared-disk", file="/srv/shop.img", reservation="none", mountPoint="/run/shop"
    ),
    resource("shop-unit", "service", unit="shop.service"),
    resource("shop-queue", "script", start=shell(START), stop=shell(STOP), status=shell(STATUS)),
    resource("shop-daemon", "ocf", agent="test:Daemon", instanceName="p_daemon"),
)


class Shop:
    def __init__(self, lab: LabUnderTest) -> None:
        self.lab = lab
        routes = json.loads(self.on("n2", f"ip -json route get {ADDRESS}"))
        self.interface = routes[0]["dev"]
        self.first: list[str] = []

    def on(self, server: str, line: str) -> str:
        return self.lab.output(server, "sh", "-c", line)

    def address(self, server: str, verb: str, prefix: int = 24) -> None:
        self.on(server, f"ip address {verb} {ADDRESS}/{prefix} dev {self.interface}")

    def running(self, server: str) -> list[str]:
        """The pids of the four processes and the id of the mount. Fails without the address."""
        has_address = f"ip address | grep -qF {ADDRESS}/24"
        return self.on(server, f"set -e; {has_address}; {PIDS}; findmnt -no ID /run/shop").split()

    def left(self, server: str, running: list[str]) -> str:
        """What still exists of the address and the processes."""
        line = f"ip address | grep -F {ADDRESS}; ps -o pid= {' '.join(running[:-1])}"
        return self.lab.run(server, "sh", "-c", line)[1]

    def detach(self, server: str) -> str:
        """Have the queue start a child that nothing but its cgroup ties to it. Return its pid."""
        self.on(server, 'kill -USR1 "$(cat /run/queue.pid)"')
        until(lambda: self.lab.run(server, "pgrep", "-xf", "sleep 7004")[0] == 0, "it has detached")
        return self.on(server, "pgrep -xf 'sleep 7004'").strip()

    def restart_agent(self, server: str) -> None:
        self.on(server, "systemctl restart clusterctl-agent")

    def has_session(self, server: str) -> bool | None:
        """None while the store elects its leader."""
        code, output, _ = in_process("get", f"server/{server}", "-o", "json")
        return None if code else bool(json.loads(output)[0]["status"]["version"])

    def api(self, path: str, verb: str) -> Any:
        body = json.dumps({"verb": verb, "target": "group/shop"})
        socket, url = "/run/clusterctl/api.sock", f"http://localhost/api/v1/{path}"
        return json.loads(
            self.lab.output("n3", "curl", "-s", "--unix-socket", socket, "--json", body, url)
        )

    def covered(self, server: str) -> str:
        """The kill list's entries for the group, as the heartbeat daemon has saved them."""
        saved = json.loads(self.on(server, "cat /run/clusterctl/pulse.json"))
        return json.dumps([one for one in saved["entries"] if one.get("group") == "shop"])


def done(*words: str) -> str:
    code, output, errors = in_process(*words)
    assert code == 0, f"{words}: {output}{errors}"
    return output


def refused(*words: str) -> str:
    code, output, errors = in_process(*words)
    assert code == 5, f"{words}: {output}{errors}"
    return " ".join(errors.split())


def status() -> dict[str, Any]:
    found: dict[str, Any] = json.loads(done("get", "group/shop", "-o", "json"))[0]["status"]
    return found


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    directory = tmp_path_factory.mktemp("adopt") / "d"
    with LabUnderTest.running(directory, "--systemd", shown=[("events",), ("status",)]) as lab:
        made, image = Shop(lab), directory / "shared/shop.img"
        subprocess.run(["mkfs.ext4", "-q", "-F", str(image), "32M"], check=True, timeout=60)
        (directory / "shared/unit").write_text(UNIT)
        (directory / "shared/agent").write_text(AGENT)
        for server in SERVERS:
            made.on(server, f"install -D -m 755 /srv/agent {AGENT_PATH}")
            made.on(
                server, "cp /srv/unit /etc/systemd/system/shop.service; systemctl daemon-reload"
            )
        start_by_hand(made)
        apply(lab, *SPECS)
        yield made


def start_by_hand(shop: Shop) -> None:
    """The daemons are left in the cgroup of a manager that has ended, as Pacemaker leaves them."""
    shop.address("n2", "add")
    shop.on("n2", "mkdir /run/shop; mount -o loop /srv/shop.img /run/shop; systemctl start shop")
    script = Path(shop.lab.directory, "shared/manager")
    script.write_text(f"{START}\nOCF_RESOURCE_INSTANCE=p_daemon {AGENT_PATH} start\n")
    options = "--unit clusterpro-old -p KillMode=process -p StandardOutput=null --wait"
    shop.on("n2", f"systemd-run {options} sh /srv/manager")
    until(lambda: len(shop.lab.run("n2", "sh", "-c", PIDS)[1].split()) == 4, "the daemons run")
    shop.first = shop.running("n2")


def test_a_dry_run_shows_what_runs_and_changes_nothing(shop: Shop) -> None:
    shown = done("adopt", "shop", "--dry-run")
    assert "group shop runs on n2 as its specs say" in shown
    assert f"process {shop.first[1]}" in shown
    assert "warning" not in shown
    assert (status()["owner"], shop.covered("n2")) == (None, "[]")
    until(lambda: "adopt shop --dry-run" in in_process("status")[1], "status proposes it")


def test_a_second_instance_and_a_difference_are_refused(shop: Shop) -> None:
    shop.on("n3", "systemctl start shop")
    assert "shop-unit on n3" in refused("adopt", "shop")
    shop.on("n3", "systemctl stop shop")
    shop.address("n2", "add", 32)
    assert f"the spec means {ADDRESS}/24" in refused("adopt", "shop", "--dry-run")
    shop.address("n2", "delete", 32)
    assert shop.running("n2") == shop.first


def test_all_is_adopted_and_released_untouched(shop: Shop) -> None:
    assert done("adopt", "shop").strip().endswith("group shop was adopted on n2")
    assert shop.on("n2", "systemctl show -P Restart shop") == "no\n"
    alarms = len(events("stray_found"))
    assert "keeps running on n2" in done("release", "shop")
    assert shop.covered("n2") == "[]"
    assert shop.on("n2", "systemctl show -P Restart shop") == "always\n"
    assert "was released" in refused("stop", "shop")
    assert "runs outside the cluster" in refused("start", "shop", "--to", "n1")
    assert "released by" in done("status")
    assert len(events("stray_found")) == alarms
    why = done("why", "group/shop")
    assert "may run on n2, outside the cluster" in why
    assert "n2 is asked to leave the group running" in why
    assert {one["state"] for one in status()["resources"]} == {"unknown"}
    assert shop.running("n2") == shop.first


def test_an_adoption_through_the_api_lasts_through_an_agent_restart(shop: Shop) -> None:
    assert "adopted on n2" in str(shop.api("operations/plan", "adopt"))
    shop.api("operations", "adopt")
    until(lambda: len(events("group_adopted")) == 2, "it is adopted")
    # That event is the coordinator's. n2 stores its own, and must do so before its agent ends.
    until(lambda: len(events("group_online")) == 2, "n2 has reported it")
    shop.restart_agent("n2")
    until(lambda: len(events("group_online")) == 3, "the agent is back")
    until(lambda: "shop" in owners(), "its status is stored")
    assert (owners()["shop"], shop.running("n2")) == ("n2", shop.first)


def test_an_isolated_server_freezes_and_ends_it_and_it_fails_over(shop: Shop) -> None:
    """With its fence device gone, only n2 itself can end the group."""
    shop.first.insert(0, shop.detach("n2"))
    shop.lab.lab("bmc", "n2", "dead")
    with ThreadPoolExecutor() as pool:
        frozen = pool.submit(shop.lab.run, "n2", "sh", "-c", FROZEN, "sh", *shop.first[:-1])
        shop.on("n2", "systemctl kill --kill-whom=main --signal=STOP clusterctl-agent")
        shop.lab.lab("cut", "n2", "--network", "all")
        assert frozen.result() == (0, "", "")
    until(lambda: not shop.left("n2", shop.first), "the dead-man has fired")
    shop.lab.lab("bmc", "n2", "ok")
    until_on(shop="n1")
    shop.lab.lab("heal")


def test_what_the_cluster_started_survives_everything_after_its_release(shop: Shop) -> None:
    before = shop.running("n1")
    done("wait", "server/n2", "--for", "online", "--timeout", "5m")
    done("release", "shop")
    assert shop.on("n1", "ls /run/clusterctl/groups") == ""  # the package can be removed
    done("drain", "n1")
    done("undrain", "n1")
    shop.restart_agent("n1")
    until(lambda: in_process("adopt", "shop", "--dry-run")[0] == 0, "every server answers")
    shop.lab.lab("cut", "n1", "--network", "all")
    # Its session outlasts its dead-man timer.
    until(lambda: shop.has_session("n1") is False, "n1 has lost its session")
    assert "n1 is not online" in refused("start", "shop")
    shop.lab.lab("heal")
    until(lambda: in_process("adopt", "shop", "--dry-run")[0] == 0, "every server answers")
    assert (status()["owner"], shop.running("n1"), shop.covered("n1")) == (None, before, "[]")


def test_a_move_ends_everything_that_was_adopted(shop: Shop) -> None:
    before = shop.running("n1")
    done("adopt", "shop")
    assert shop.running("n1") == before
    before.insert(0, shop.detach("n1"))
    done("move", "shop", "--to", "n3")
    assert len(shop.running("n3")) == 5
    assert shop.left("n1", before) + shop.lab.run("n1", "findmnt", "/run/shop")[1] == ""


def test_a_deleted_release_holds_new_names_until_it_is_forgotten(shop: Shop) -> None:
    before = shop.running("n3")
    done("release", "shop")
    done("delete", "group/shop", "--cascade", "--yes")
    file = Path(shop.lab.directory, "store.yaml")
    unit = document("Resource", "unit", group="store", type="service", unit="shop.service")
    file.write_text("\n---\n".join((document("Group", "store", startup="manual"), unit)))
    assert "second instance of what was released" in refused("apply", "-f", str(file))
    done("release", "shop", "--forget")
    done("apply", "-f", str(file))
    assert shop.running("n3") == before
