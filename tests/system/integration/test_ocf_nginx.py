"""Debian's agents for nginx and a route are ready on a standby, and move unforced."""

from pathlib import Path

import pytest

from reconciler.ports.resource_agents import ROOT
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, eventually, needs_lab
from tests.support.monitors.watch import document
from tests.system.integration.ocf_agents_setup import is_whole

NEEDED = (Path(ROOT) / "resource.d/heartbeat/nginx", Path("/usr/sbin/nginx"))
pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(not all(map(Path.exists, NEEDED)), reason="needs nginx and its agent"),
]
CONFIGURE = """
cat >/etc/nginx-ocf.conf <<END
pid /run/nginx-ocf.pid;
error_log /run/nginx-ocf.log;
events {}
http {
  access_log off;
  server {
    listen 10.77.2.150:80;
  }
}
END
"""
PARAMETERS = {
    "IPaddr2": {"ip": "10.77.2.150", "cidr_netmask": 24},
    "Route": {"destination": "10.99.0.0/24", "gateway": "10.77.2.1", "source": "10.77.2.150"},
    "nginx": {"configfile": "/etc/nginx-ocf.conf"},
}


def status() -> str:
    return clusterctl("status", check=False).stdout


@pytest.mark.timeout(480)
def test_nginx_moves_without_force(tmp_path: Path) -> None:
    text = document("Group", "ocf", {"servers": ["n1", "n2", "n3"]})
    for agent, parameters in PARAMETERS.items():
        spec = {"group": "ocf", "type": "ocf", "agent": f"heartbeat:{agent}"}
        spec |= {"dependsOn": ["ipaddr2"]} if agent != "IPaddr2" else {}
        text += document("Resource", agent.lower(), spec | {"parameters": parameters})
    (tmp_path / "ocf.yaml").write_text(text)
    with LabUnderTest.running(tmp_path / "d", "--servers", "3") as lab:
        for server in ("n1", "n2"):
            lab.output(server, "sh", "-ec", CONFIGURE)
        lab.output("n3", "sh", "-ec", f"{CONFIGURE}echo 'misspelt on;' >>/etc/nginx-ocf.conf")
        clusterctl("apply", "-f", str(tmp_path / "ocf.yaml"), "--yes")
        eventually(lambda: is_whole("n1"), "it runs on n1", 120)
        eventually(lambda: "can't go to n3" in status(), "the real error is still found", 120)
        assert "can't go to n2" not in status()
        clusterctl("move", "group/ocf", "--to", "n2", "--timeout", "120s")
        eventually(lambda: is_whole("n2"), "it runs on n2", 120)
