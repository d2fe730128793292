"""Moves in from a real Pacemaker and back, by the steps of docs/start/from-pacemaker.md."""

import shutil
from pathlib import Path

import pytest

from tests.support.lab.cut_over import ADDRESS, SERVERS, WAIT_S, Site, doctor, run, site_in
from tests.support.lab.lab_under_test import eventually, in_process, needs_systemd_lab

pytestmark = [
    *needs_systemd_lab,
    pytest.mark.long,
    pytest.mark.skipif(not shutil.which("pacemakerd", path="/usr/sbin"), reason="needs Pacemaker"),
]

COROSYNC = """totem {
  version: 2
  cluster_name: old
}
system {
  allow_knet_handle_fallback: yes
  move_to_root_cgroup: no
}
quorum {
  provider: corosync_votequorum
  two_node: 1
}
nodelist {
%s}
"""
NODE = "  node {\n    name: %s\n    nodeid: %d\n    ring0_addr: %s\n  }\n"
# The site was moved to n2, so it does not run where a start would put it.
CONFIGURATION = f"""<configuration>
<crm_config><cluster_property_set id="cib-bootstrap-options">
  <nvpair id="o1" name="stonith-enabled" value="false"/>
  <nvpair id="o2" name="dc-deadtime" value="2s"/>
</cluster_property_set></crm_config>
<resources><group id="web">
  <meta_attributes id="m"><nvpair id="m1" name="resource-stickiness" value="100"/></meta_attributes>
  <primitive id="p_Files" class="ocf" provider="heartbeat" type="Filesystem">
    <instance_attributes id="f">
      <nvpair id="f1" name="device" value="%s"/>
      <nvpair id="f2" name="directory" value="/mnt/www"/>
      <nvpair id="f3" name="fstype" value="ext4"/>
    </instance_attributes>
    <operations><op id="f4" name="monitor" interval="5s"/></operations>
  </primitive>
  <primitive id="p_Address" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="a">
      <nvpair id="a1" name="ip" value="{ADDRESS}"/><nvpair id="a2" name="cidr_netmask" value="24"/>
    </instance_attributes>
    <operations><op id="a3" name="monitor" interval="5s"/></operations>
  </primitive>
  <primitive id="p_Nginx" class="ocf" provider="heartbeat" type="nginx">
    <operations><op id="n1-" name="monitor" interval="5s"/></operations>
  </primitive>
</group></resources>
<constraints>
  <rsc_location id="cli-prefer-web" rsc="web" role="Started" node="n2" score="INFINITY"/>
</constraints>
<op_defaults>
  <meta_attributes id="d"><nvpair id="d1" name="timeout" value="90s"/></meta_attributes>
</op_defaults>
</configuration>"""
MAINTENANCE = "crm_attribute --name maintenance-mode --update"
BOTH_ONLINE = "crm_mon -1 | grep -F 'Online: [ n1 n2 ]'"
IDLE = "crm_resource --wait --timeout=10s"


def shared_disk(site: Site) -> str:
    """Return a block device that both servers have, with the site's page."""
    make = (
        "mkdir /run/page; echo paid >/run/page/index.html; mkfs.ext4 -q -d /run/page /srv/disk 16M"
    )
    site.shell("n3", make)
    # Another lab may take the free device first.
    find = "n=$(losetup --find | tr -dc 0-9); d=/dev/loop$n; [ -b $d ] || mknod $d b 7 $n"
    site.until("n3", f"{find}; losetup $d /srv/disk && echo $n >/srv/number")
    number = (site.shared / "number").read_text().strip()
    device = f"/dev/loop{number}"
    for server in SERVERS:
        site.write(server, "/etc/tmpfiles.d/disk.conf", f"b {device} 0600 - - - 7:{number}\n")
        site.shell(server, "systemd-tmpfiles --create disk.conf")
    return device


def start_pacemaker(site: Site) -> None:
    for server in SERVERS:
        site.shell(server, "systemctl start --no-block corosync pacemaker")
    site.until("n1", BOTH_ONLINE)


def install_pacemaker(site: Site) -> None:
    nodes = (site.lab.plan.server(name) for name in SERVERS)
    text = COROSYNC % "".join(NODE % (n.name, n.number, n.addresses["private"]) for n in nodes)
    (site.shared / "corosync.conf").write_text(text)
    (site.shared / "new.xml").write_text(CONFIGURATION % shared_disk(site))
    for server in SERVERS:
        site.write(server, "/etc/corosync/corosync.conf", text)
        site.shell(server, "systemctl enable --now --no-block corosync pacemaker")
    site.until("n1", BOTH_ONLINE)  # a change during the first election may never reach the winner
    site.until("n1", "cibadmin --modify --scope configuration --xml-file /srv/new.xml")
    # Unlike the visitor's errors, Pacemaker's status says why the site did not start.
    site.until("n1", "crm_mon -1rf; crm_mon -1 | grep 'p_Nginx.*Started n2'")
    site.answers(until="n2")
    site.until("n1", IDLE)


def test_import_adopt_fail_over_and_release(tmp_path: Path) -> None:
    with site_in(tmp_path) as site:
        install_pacemaker(site)
        assert (pids := site.nginx("n2"))
        site.shell("n1", "cibadmin --query >/srv/cib.xml")
        eventually(lambda: doctor().count("Pacemaker is active;") == 2, "it is noticed", WAIT_S)

        # Beside the armed Pacemaker, nothing of the group is touched.
        told = run("apply", "-f", site.imported("cib.xml", "corosync.conf"))
        assert "so the cluster does not start the group" in told
        assert "runs on n2 as its specs say" in run("adopt", "web", "--dry-run")
        assert "Pacemaker" in run("start", "group/web", "--to", "n1", code=5)
        assert "Pacemaker" in run("adopt", "web", code=5)
        site.runs_an_unrelated_group()

        site.shell("n1", f"{MAINTENANCE} true")
        run("adopt", "web")
        for server in SERVERS:
            site.shell(server, "systemctl disable --now pacemaker corosync")
        eventually(lambda: not doctor(), "it is gone", WAIT_S)
        run("wait", "group/web", "--for", "healthy", "--timeout", "90s")
        assert site.answers(until="n2") == {"n2"}
        assert (site.nginx("n1"), site.nginx("n2")) == ([], pids)
        assert "resource_drifted" not in run("events")

        site.shell("n2", "echo more >/mnt/www/new; sync /mnt/www/new /mnt/www")
        site.shell("n2", "sync /var/lib/pacemaker/cib/* /etc/systemd/system/*.wants")
        site.lab.lab("crash", "n2")
        site.answers(until="n1")
        assert site.shell("n1", "cat /mnt/www/new") == "more"
        run("wait", "server/n2", "--for", "online", "--timeout", "120s")
        run("wait", "group/web", "--for", "healthy", "--timeout", "90s")
        assert not doctor()
        assert (pids := site.nginx("n1"))

        # Pacemaker is still in maintenance mode, and only learns what runs.
        start_pacemaker(site)
        site.until("n1", "crm_resource --resource web --clear")
        site.until("n1", f"crm_mon -1 | grep 'p_Nginx.*Started n1' && {IDLE}")
        run("release", "web")
        site.shell("n1", f"{MAINTENANCE} false")
        site.until("n1", IDLE)
        eventually(lambda: "leaves the group alone" in doctor(), "it is armed", WAIT_S)
        assert site.answers(until="n1") == {"n1"}
        assert (site.nginx("n1"), site.nginx("n2")) == (pids, [])

        site.shell("n1", "crm_resource --resource web --move --node n2")
        site.answers(until="n2")
        site.until("n1", IDLE)
        assert (site.holders(), site.nginx("n1")) == (["n2"], [])
        assert "Failed" not in site.shell("n1", "crm_mon -1")
        assert "stray_stopped" not in in_process("events")[1]
