"""Moves in from a real keepalived and back, by the steps of docs/start/from-keepalived.md."""

import shutil
from pathlib import Path

import pytest

from tests.support.lab.cut_over import ADDRESS, SERVERS, WAIT_S, Site, doctor, run, site_in
from tests.support.lab.lab_under_test import eventually, needs_systemd_lab

pytestmark = [
    *needs_systemd_lab,
    pytest.mark.long,
    pytest.mark.skipif(not shutil.which("keepalived", path="/usr/sbin"), reason="needs keepalived"),
]

CONFIGURATION = f"""global_defs {{
  router_id %(server)s
  script_user root
}}
vrrp_script nginx {{
  script "/usr/bin/pgrep -x nginx"
  interval 2
  timeout 30
  fall 2
}}
vrrp_instance web {{
  state BACKUP
  interface eth1
  virtual_router_id 51
  priority %(priority)d
  advert_int 2
  virtual_ipaddress {{
    {ADDRESS}
  }}
  track_script {{
    nginx
  }}
}}
"""


def install_keepalived(site: Site) -> None:
    for server, priority in zip(SERVERS, (150, 100), strict=True):
        text = CONFIGURATION % {"server": server, "priority": priority}
        (site.shared / f"{server}.conf").write_text(text)
        site.write(server, "/etc/keepalived/keepalived.conf", text)
        site.shell(server, "echo paid >/mnt/www/index.html; systemctl start nginx")
        site.shell(server, "systemctl enable --now keepalived")
    site.answers(until="n1")


def test_import_adopt_fail_over_and_release(tmp_path: Path) -> None:
    with site_in(tmp_path) as site:
        install_keepalived(site)
        assert (pids := site.nginx("n1"))
        eventually(lambda: doctor().count("keepalived is active") == 2, "it is noticed", WAIT_S)

        told = run("apply", "-f", site.imported("n1.conf", "n2.conf"))
        assert f"manages address {ADDRESS}" in told
        assert "runs on n1 as its specs say" in run("adopt", "web", "--dry-run")
        assert "keepalived" in run("adopt", "web", code=5)
        site.runs_an_unrelated_group()

        site.shell("n2", "systemctl disable --now keepalived")
        kill = "systemctl kill --signal STOP keepalived; systemctl kill --signal KILL keepalived"
        site.shell("n1", f"{kill}; systemctl disable keepalived; sync /etc/systemd/system/*.wants")
        run("adopt", "web")
        run("wait", "group/web", "--for", "healthy", "--timeout", "90s")
        assert site.answers(until="n1") == {"n1"}
        assert (site.holders(), site.nginx("n1")) == (["n1"], pids)

        # As under keepalived, the address returns to the preferred server once nginx runs there.
        site.lab.lab("crash", "n1")
        site.answers(until="n2")
        run("wait", "server/n1", "--for", "online", "--timeout", "120s")
        site.shell("n1", "systemctl start nginx")
        site.answers(until="n1")
        run("wait", "group/web", "--for", "healthy", "--timeout", "90s")
        site.answers(until="n1")

        run("release", "web")
        assert site.answers(until="n1") == {"n1"}
        for server in SERVERS:
            site.shell(server, "systemctl enable --now keepalived")
        site.until("n1", "journalctl -b -u keepalived | grep 'Entering MASTER'")
        site.answers(until="n1")
        site.shell("n1", "systemctl stop keepalived")
        site.answers(until="n2")
        assert site.holders() == ["n2"]
        assert "stray_stopped" not in run("events")
