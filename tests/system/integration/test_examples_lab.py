"""The examples of services and of operating forms: applied, failed over, and used by a client."""

import re
import shutil
from pathlib import Path

import pytest

from tests.support.lab.groups import apply, events, owners, until, until_on, until_well
from tests.support.lab.lab_under_test import SOURCE, LabUnderTest, clusterctl, needs_systemd_lab
from tests.system.integration.create_lab_setup import RELEASE

pytestmark = [pytest.mark.timeout(900), *needs_systemd_lab, pytest.mark.long]

EXAMPLES = SOURCE / "examples"
SHOWN = (("status",), ("events",))
PROGRAMS = ("haproxy", "pg_ctlcluster")
MISSING = [name for name in PROGRAMS if not shutil.which(name, path="/usr/sbin:/usr/bin")]


def until_served(lab: LabUnderTest, *ends: str) -> None:
    """Wait until the client gets a page from each of these ends of addresses."""
    urls = [f"http://10.77.2.{end}/GPL-3" for end in ends]
    fetch = ("curl", "--silent", "--noproxy", "*", "--max-time", "10", *urls)
    page = Path("/usr/share/common-licenses/GPL-3").read_text()
    until(lambda: lab.run("client", *fetch)[1] == page * len(urls), f"{urls} are served")


def ran_on(group: str) -> list[str]:
    return [each["server"] for each in events("group_granted") if each["group"] == group]


def test_one_way_and_two_way_standby(tmp_path: Path) -> None:
    home = {"blue": "n1", "green": "n2", "pages": "n1", "daytime": "n2"}
    with LabUnderTest.running(tmp_path / "lab", shown=SHOWN) as lab:
        clusterctl("apply", "examples/12-one-way-standby", "examples/13-two-way-standby")
        until_on(shop="n1", **home)
        for victim, other in (("n1", "n2"), ("n2", "n1")):
            keep_away(lab, victim)
            until_on(shop=other, **dict.fromkeys(home, other))
            until_served(lab, "130:8080", "131:8080", "132:8080", "133:8080")
            assert lab.reaches("client", "10.77.2.134", 1313)
            let_back(lab, victim)
            until_on(**home)
            assert owners()["shop"] == other


def test_each_spare_takes_one_group(tmp_path: Path) -> None:
    with LabUnderTest.running(tmp_path / "lab", "--servers", "5", shown=SHOWN) as lab:
        clusterctl("apply", "examples/14-n-plus-m")
        until_on(sales="n1", stock="n2", billing="n3")
        keep_away(lab, "n1")
        until_on(sales="n4")
        keep_away(lab, "n2")
        until_on(sales="n4", stock="n5", billing="n3")
        until_served(lab, "135:8080", "136:8080", "137:8080")
        let_back(lab, "n1")
        clusterctl("wait", "server/n1", "--for", "online", "--timeout", "120s")
        clusterctl("move", "sales", "--to", "n1")
        until_on(sales="n1", stock="n5")
        assert ran_on("billing") == ["n3"]


def keep_away(lab: LabUnderTest, server: str) -> None:
    """Crash a server. When its fence has switched it on again, it starts no agent."""
    lab.output(server, "install", "-D", "/dev/null", "/etc/clusterctl/disabled/agent")
    lab.lab("crash", server)


def let_back(lab: LabUnderTest, server: str) -> None:
    (lab.plan.node_directory(server) / "clusterctl/disabled/agent").unlink()


@pytest.mark.skipif(bool(MISSING), reason=f"not installed: {', '.join(MISSING)}")
def test_haproxy_and_postgres_survive_two_crashes(tmp_path: Path) -> None:
    orders = (EXAMPLES / "11-postgres-service/orders.yaml").read_text().replace("17", RELEASE)
    typed = [line[1:] for line in orders.splitlines() if line.startswith("#       ")]
    steps = [
        f"test -e /etc/postgresql/{RELEASE}/main || pg_createcluster {RELEASE} main",
        *(line for line in typed if "apt-get" not in line),
    ]
    psql = ("env", "PGPASSWORD=word", "psql", "-h", "10.77.2.122", "-Ushop", "postgres", "-qAtc")
    with LabUnderTest.running(tmp_path / "lab", "--systemd", shown=SHOWN) as lab:
        shutil.copy(EXAMPLES / "10-haproxy/haproxy.cfg", lab.directory / "shared")
        for server in ("n1", "n2"):
            lab.output(server, "sh", "-ec", "\n".join(steps))
        for server in ("n1", "n2", "n3"):
            lab.output(server, "cp", "/srv/haproxy.cfg", "/etc/haproxy/")
        apply(lab, orders)
        clusterctl("apply", "examples/10-haproxy", "examples/13-two-way-standby/same.yaml")
        until_on(orders="n1", front="n1")
        first = "create user shop password 'word'; create table t (x text); grant all on t to shop"
        lab.output("n1", "runuser", "-u", "postgres", "--", "psql", "-c", first)
        for victim, other in (("n1", "n2"), ("n2", "n1")):
            until_well()
            lab.output("client", *psql, f"insert into t values ('{victim}')")  # noqa: S608
            lab.lab("crash", victim)
            until_on(orders=other)
            until_served(lab, "121")
            assert ran_on("front")[-1] != victim
        assert lab.output("client", *psql, "select x from t order by x").split() == ["n1", "n2"]


@pytest.mark.skipif("haproxy" in MISSING, reason="not installed: haproxy")
def test_an_address_moves_between_running_haproxys(tmp_path: Path) -> None:
    readme = (EXAMPLES / "27-haproxy-everywhere/README.md").read_text()
    prepare, commands = re.findall(r"```sh machine\n(.*?)```", readme, re.DOTALL)
    servers = ("n1", "n2", "n3")
    with LabUnderTest.running(tmp_path / "lab", "--systemd", shown=SHOWN) as lab:

        def pids() -> list[str]:
            show = ("systemctl", "show", "--value", "--property=MainPID", "haproxy")
            return [lab.output(server, *show).strip() for server in servers]

        shutil.copytree(EXAMPLES / "10-haproxy", lab.directory / "shared/examples/10-haproxy")
        for server in servers:
            lab.output(server, "sh", "-ec", prepare.replace("apt-get install haproxy", "cd /srv"))
        clusterctl("apply", "examples/13-two-way-standby/same.yaml")  # the backends
        *start, move = (line.split()[1:] for line in commands.splitlines())
        for words in start:
            clusterctl(*words)
        before = pids()
        clusterctl(*move)
        until_served(lab, "128")
        assert (ran_on("edge"), pids()) == (["n1", "n2"], before)

        lab.output("n2", "systemctl", "kill", "--signal=KILL", "haproxy")
        until_on(edge="n1")
        until_served(lab, "128")
        until(lambda: pids()[1] not in ("0", before[1]), "HAProxy runs again on n2")
