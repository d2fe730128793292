"""The agents tomcat, named and iSCSITarget, with their data on a mirrored disk: two crashes."""

from pathlib import Path

import pytest

from reconciler.ports.resource_agents import ROOT
from tests.support.lab.groups import apply, document, events, ocf, until_on, until_well
from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, needs_lab

NEEDED = (ROOT, "/usr/share/tomcat10", "/usr/sbin/named", "/usr/bin/host", "/usr/sbin/tgtd")
MISSING = [path for path in NEEDED if not Path(path).exists()]
pytestmark = [
    *needs_lab,
    pytest.mark.long,
    pytest.mark.skipif(bool(MISSING), reason=f"missing: {MISSING}"),
]

ADDRESS, DATA, IQN = "10.77.2.151", "/var/lib/served", "iqn.2026-01.org.example:ocf"
FILL = f"""
cd {DATA}
mkdir -p conf logs temp webapps/ROOT
cat >conf/web.xml <<END
<web-app>
  <servlet><servlet-name>files</servlet-name>
    <servlet-class>org.apache.catalina.servlets.DefaultServlet</servlet-class></servlet>
  <servlet-mapping><servlet-name>files</servlet-name><url-pattern>/</url-pattern></servlet-mapping>
  <welcome-file-list><welcome-file>index.html</welcome-file></welcome-file-list>
</web-app>
END
cat >conf/server.xml <<END
<Server port="8005" shutdown="SHUTDOWN"><Service name="Catalina">
  <Connector address="{ADDRESS}" port="8080"/>
  <Engine name="Catalina" defaultHost="localhost"><Host name="localhost"/></Engine>
</Service></Server>
END
echo first >webapps/ROOT/index.html
cat >named.conf <<END
options {{
  directory "{DATA}"; pid-file "/run/named.pid"; listen-on {{ {ADDRESS}; }};
  recursion no; dnssec-validation no; notify no;
}};
zone "example" {{ type primary; file "zone"; }};
END
printf '@ 60 SOA www root 1 60 60 60 60\\n@ NS www\\nwww A {ADDRESS}\\n' >zone
truncate -s 8M lun
sync -f .
"""
DISK = {"type": "mirror-disk", "file": "/var/lib/clusterctl/served.img", "size": "64MiB"}
BASE = (
    document("Group", "served", servers=["n1", "n2"]),
    document("Resource", "address", group="served", type="floating-ip", address=ADDRESS),
    document("Resource", "disk", group="served", **DISK, mountPoint=DATA, formatConsent="first"),
)
TOMCAT = {
    "java_home": str(Path("/usr/bin/java").resolve().parents[1]),
    "java_opts": "-XX:TieredStopAtLevel=1",
    "catalina_home": "/usr/share/tomcat10",
    "catalina_base": DATA,
    "catalina_pid": "/run/tomcat.pid",
    "statusurl": f"http://{ADDRESS}:8080/",
}
NAMED = {
    "named_user": "root",
    "named_config": f"{DATA}/named.conf",
    "named_pidfile": "/run/named.pid",
    "monitor_request": "www.example.",
    "monitor_response": ADDRESS,
    "monitor_ip": ADDRESS,
}
TGTD = {"command": ["tgtd", "-f"], "startedWhen": {"port": 3260}, "stopSignal": "SIGKILL"}
TARGET = {"implementation": "tgt", "iqn": IQN, "tid": 1}
UNIT = {"implementation": "tgt", "target_iqn": IQN, "lun": 1, "path": f"{DATA}/lun"}
SERVERS = (
    ocf("served", "tomcat", TOMCAT, startTimeout="2m"),
    ocf("served", "named", NAMED),
    document("Resource", "tgtd", group="served", type="application", **TGTD, dependsOn=["disk"]),
    ocf("served", "iSCSITarget", TARGET, dependsOn=["tgtd"]),
    ocf("served", "iSCSILogicalUnit", UNIT, dependsOn=["iscsitarget"]),
)


def daemons(lab: LabUnderTest) -> set[str]:
    """Match command lines: a probe of a stopped resource runs the agent, also called `named`."""
    found = lab.run("n1", "pgrep", "-af", r"^(\S*/)?(java|named|tgtd) ")[1]
    return {Path(line.split()[1]).name for line in found.splitlines()}


@pytest.mark.timeout(900)
def test_each_is_back_with_its_data_after_two_crashes(tmp_path: Path) -> None:
    with LabUnderTest.running(tmp_path / "lab", shown=(("status",), ("events",))) as lab:
        apply(lab, *BASE)
        until_on(served="n1")
        lab.output("n1", "sh", "-ec", FILL)
        apply(lab, *BASE, *SERVERS)
        until_on(served="n1")
        for victim, other in (("n1", "n2"), ("n2", "n1")):
            until_well()
            write = f"echo {victim} | dd of={DATA}/webapps/ROOT/index.html conv=fsync"
            lab.output(victim, "sh", "-ec", write)
            lab.lab("crash", victim)
            until_on(served=other)
            assert lab.output("client", "wget", "-qO-", TOMCAT["statusurl"]) == f"{victim}\n"
            assert f"has address {ADDRESS}" in lab.output("client", "host", "www.example.", ADDRESS)
            assert f"{DATA}/lun" in lab.output(other, "tgtadm", "--op", "show", "--mode", "target")
            assert lab.reaches("client", ADDRESS, 3260)
        assert daemons(lab) == {"java", "named", "tgtd"}
        clusterctl("stop", "group/served", "--timeout", "120s")
        assert daemons(lab) == set()
        assert events("resource_drifted") == events("resource_stop_failed") == []
