"""Groups printed by `create` run in a lab, and their data are there after a server has crashed."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.lab.lab_under_test import LabUnderTest, clusterctl, needs_systemd_lab
from tests.system.integration.create_lab_setup import RELEASE

PROGRAMS = ("haproxy", "mariadbd", "tgtd", "pg_ctlcluster")
MISSING = [name for name in PROGRAMS if not shutil.which(name, path="/usr/sbin:/usr/bin")]
pytestmark = [
    *needs_systemd_lab,
    pytest.mark.long,
    pytest.mark.skipif(bool(MISSING), reason=f"not installed: {', '.join(MISSING)}"),
]

TWO = ("--server", "n1", "--server", "n2")
SETTINGS = f"""\
set -eu
test -e /etc/postgresql/{RELEASE}/main || pg_createcluster {RELEASE} main
echo manual >/etc/postgresql/{RELEASE}/main/start.conf
systemctl daemon-reload
echo "listen_addresses = '*'" >/etc/postgresql/{RELEASE}/main/conf.d/cluster.conf
printf '[mariadbd]\\ndatadir = /srv/shop/data\\n' >/etc/mysql/mariadb.conf.d/90-cluster.cnf
cat >/etc/tgt/conf.d/san.conf <<'END'
<target iqn.2026-01.org.example:san>
    <backing-store /srv/san/lun1>
        write-cache off
    </backing-store>
</target>
END
cat >/etc/haproxy/haproxy.cfg <<'END'
defaults
    mode http
    timeout connect 1s
    timeout client 5s
    timeout server 5s
frontend web
    bind 10.77.2.113:8080
END
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabUnderTest]:
    directory = tmp_path_factory.mktemp("create") / "d"
    with LabUnderTest.running(directory, "--systemd", shown=[("status",)]) as made:
        for server in ("n1", "n2"):
            made.output(server, "sh", "-c", SETTINGS)
        yield made


def apply_created(directory: Path, recipe: str, name: str, *options: str) -> None:
    file = directory / f"{name}.yaml"
    file.write_text(clusterctl("create", recipe, name, *TWO, *options).stdout)
    clusterctl("apply", "-f", str(file))


def wait_for(*groups: str) -> None:
    for group in groups:
        clusterctl("wait", f"group/{group}", "--for", "online", "--timeout", "90s")


def test_data_are_there_after_a_crash(lab: LabUnderTest, tmp_path: Path) -> None:
    disk = ("--size", "256MiB", "--mirror-port")
    at = "--address", "10.77.2.110/24"
    apply_created(tmp_path, "postgres", "db", *at, "--release", RELEASE, *disk, "7791")
    apply_created(tmp_path, "mariadb", "shop", "--address", "10.77.2.111/24", *disk, "7792")
    apply_created(tmp_path, "iscsi", "san", "--address", "10.77.2.112/24", *disk, "7793")
    apply_created(tmp_path, "haproxy", "front", "--address", "10.77.2.113/24", "--port", "8080")
    wait_for("db", "shop", "san", "front")
    psql = ("runuser", "-u", "postgres", "--", "psql", "-Atc")
    lab.output("n1", *psql, "create table t as select 41 as x")
    lab.output("n1", "mariadb", "-e", "create database d; create table d.t as select 42 as x")
    lab.output("n1", "sh", "-c", "echo 43 | dd of=/srv/san/lun1 conv=notrunc,fsync")

    lab.lab("crash", "n1")
    wait_for("db", "shop", "san", "front")
    assert lab.output("n2", *psql, "select x from t") == "41\n"
    assert lab.output("n2", "mariadb", "-Ne", "select x from d.t") == "42\n"
    assert lab.output("n2", "head", "-c", "2", "/srv/san/lun1") == "43"
    shown = lab.output("n2", "tgtadm", "--lld", "iscsi", "--op", "show", "--mode", "target")
    assert "Backing store path: /srv/san/lun1" in shown
    for address, port in (("110", 5432), ("112", 3260), ("113", 8080)):
        assert lab.reaches("client", f"10.77.2.{address}", port)
