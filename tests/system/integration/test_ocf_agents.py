"""Ten of Debian's resource agents, unmodified, in one group of a lab: start, move, crash, stop."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from reconciler.ports.resource_agents import ROOT
from tests.support.lab.lab_under_test import (
    LabUnderTest,
    clusterctl,
    eventually,
    needs_lab,
)
from tests.system.integration.ocf_agents_setup import is_whole

AGENTS = Path(ROOT) / "resource.d/heartbeat"
PROGRAMS = ("/usr/sbin/apache2", "/usr/bin/rsync", "/usr/bin/wget", "/usr/sbin/modprobe")
POSTGRES = sorted(Path("/usr/lib/postgresql").glob("*/bin"))[-1:]
MISSING = [str(path) for path in (AGENTS, *map(Path, PROGRAMS)) if not path.exists()]

pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(bool(MISSING or not POSTGRES), reason=f"missing: {MISSING or 'postgresql'}"),
]

PREPARE = """
cat >/etc/apache2-ocf.conf <<END
ServerRoot /etc/apache2
ServerName ocf
PidFile /run/apache2-ocf.pid
ErrorLog /run/apache2-ocf.log
Listen 10.77.2.150:80
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule status_module /usr/lib/apache2/modules/mod_status.so
<Location /server-status>
  SetHandler server-status
</Location>
END
mkdir -p /etc/apache2 /var/lib/ocf-pg
cd /
echo 'pid file = /run/rsyncd-ocf.pid' >/etc/rsyncd-ocf.conf
install -d -o postgres /run/postgresql
chown postgres /var/lib/ocf-pg
su postgres -s /bin/sh -c 'BIN/initdb -D /var/lib/ocf-pg -A trust >/dev/null'
"""

PARAMETERS: dict[str, dict[str, object]] = {
    "Dummy": {},
    "Delay": {"startdelay": 0, "stopdelay": 0, "mondelay": 0},
    "IPaddr2": {"ip": "10.77.2.150", "cidr_netmask": 24},
    "Route": {"destination": "10.99.0.0/24", "gateway": "10.77.2.1"},
    "Filesystem": {"device": "tmpfs", "directory": "/srv/ocf", "fstype": "tmpfs"},
    "symlink": {"link": "/run/ocf-link", "target": "/srv/ocf"},
    "anything": {"binfile": "/bin/sleep", "cmdline_options": "1000", "pidfile": "/run/any.pid"},
    "apache": {
        "configfile": "/etc/apache2-ocf.conf",
        "httpd": "/usr/sbin/apache2",
        "statusurl": "http://10.77.2.150/server-status",
    },
    "rsyncd": {"binpath": "/usr/bin/rsync", "conffile": "/etc/rsyncd-ocf.conf"},
    "pgsql": {
        "pgctl": "BIN/pg_ctl",
        "psql": "BIN/psql",
        "pgdata": "/var/lib/ocf-pg",
        "pgport": 5433,
    },
}

TRACES = """
ip -br address | grep -o 10.77.2.150
ip route | grep -o 10.99.0.0
mount | grep -o '/srv/ocf '
find /run/ocf-link /run/resource-agents/Dummy-ocf-dummy.state 2>/dev/null
pgrep -f "[s]leep 1000|[a]pache2-ocf|[r]syncd-ocf|[/]var/lib/ocf-pg"
true
"""


def specs() -> str:
    head = {"apiVersion": "clusterctl/v1"}
    group = {**head, "kind": "Group", "metadata": {"name": "ocf"}}
    found = [{**group, "spec": {"servers": ["n1", "n2"]}}]
    for agent, parameters in PARAMETERS.items():
        spec = {"group": "ocf", "type": "ocf", "agent": f"heartbeat:{agent}"}
        spec |= {"monitorInterval": "2s", "parameters": parameters}
        name = {"name": f"ocf-{agent.lower()}"}
        found.append({**head, "kind": "Resource", "metadata": name, "spec": spec})
    return "\n---\n".join(map(json.dumps, found)).replace("BIN", str(POSTGRES[0]))


@pytest.fixture
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    with LabUnderTest.running(tmp_path_factory.mktemp("ocf") / "d", "--servers", "3") as made:
        for server in ("n1", "n2"):
            made.output(server, "sh", "-ec", PREPARE.replace("BIN", str(POSTGRES[0])))
        yield made


def traces(lab: LabUnderTest, server: str) -> list[str]:
    return lab.output(server, "sh", "-c", TRACES).split()


@pytest.mark.timeout(900)
def test_ten_agents_start_move_survive_a_crash_and_stop(lab: LabUnderTest, tmp_path: Path) -> None:
    file = tmp_path / "ocf.yaml"
    file.write_text(specs())
    clusterctl("apply", "-f", str(file))
    eventually(lambda: is_whole("n1"), "all ten run on n1", 120)
    assert len(traces(lab, "n1")) >= 9
    clusterctl("move", "group/ocf", "--to", "n2", "--timeout", "120s")
    eventually(lambda: is_whole("n2"), "all ten run on n2", 120)
    assert traces(lab, "n1") == []
    drifted = clusterctl("events", "--group", "ocf", "--name", "resource_drifted").stdout
    assert drifted == ""
    lab.lab("crash", "n2")
    eventually(lambda: is_whole("n1"), "all ten run on n1 again", 120)
    clusterctl("stop", "group/ocf", "--timeout", "120s")
    assert traces(lab, "n1") == []
