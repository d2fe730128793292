"""The commands of docs/guides/existing-database.md bring real databases in, and the recipes then
keep their configuration equal and report a server that refuses its clients."""

import json
import re
import shutil
from pathlib import Path

import pytest

from clusterctl.lab import inside
from tests.support.docs.blocks import ROOT, blocks
from tests.support.lab.lab_under_test import (
    LabUnderTest,
    eventually,
    in_process,
    needs_systemd_lab,
)

PROGRAMS = ("mariadbd", "pg_ctlcluster")
MISSING = [name for name in PROGRAMS if not shutil.which(name, path="/usr/sbin:/usr/bin")]
pytestmark = [
    *needs_systemd_lab,
    pytest.mark.long,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(MISSING), reason=f"not installed: {', '.join(MISSING)}"),
]

WAIT_S = 180.0
RELEASE = max((path.name for path in Path("/usr/lib/postgresql").glob("[0-9]*")), default="17")
SETTINGS = f"/etc/postgresql/{RELEASE}/main"
IN_THE_LAB = {
    r"\b15\b": RELEASE,
    r"10\.0\.0\.0/": "10.77.2.0/",
    r"10\.0\.0\.9/": "10.77.2.109/",
    r"10\.0\.0\.10/": "10.77.2.110/",
    r"\b10G": "128M",
    r"(?m)^(.*?) +# exit (\d)$": r"code=0; \1 || code=$?; test $code = \2",
}
INSTALL = f"""
test ! -e {SETTINGS} || pg_dropcluster {RELEASE} main  # the server's copy of this machine's
pg_createcluster --port 5432 {RELEASE} main -- --no-sync
"""
OLD_DATA = f"""
systemctl daemon-reload
systemctl start postgresql@{RELEASE}-main
runuser -u postgres -- psql -c "create user app password 'word'; create table t as select 41 as x;
    grant select on t to app"
printf '[mariadbd]\\ninnodb_log_file_size = 8M\\nskip-name-resolve\\n' >/etc/mysql/conf.d/small.cnf
mkdir -p /var/lib/mysql
find /var/lib/mysql -mindepth 1 -delete
mariadb-install-db --user=mysql --skip-test-db
systemctl start mariadb
mariadb -e "create database d; create table d.t as select 42 as x;
    grant select on d.* to app identified by 'word'"
"""
READ = """
PGPASSWORD=word psql -h 10.77.2.109 -U app -Atc 'select x from t' postgres
MYSQL_PWD=word mariadb -h 10.77.2.110 -u app -Ne 'select x from d.t'
"""
OUTSIDE = """
install -d -o postgres /var/lib/local-space
runuser -u postgres -- psql -c "create tablespace s location '/var/lib/local-space'"
install -d -o mysql /var/lib/local-tables
mariadb -e "create table d.far (x int) engine=Aria data directory '/var/lib/local-tables'"
"""
PROCESSES = f"systemctl show --value -p MainPID postgresql@{RELEASE}-main mariadb"


def shell(lab: LabUnderTest, node: str, script: str) -> str:
    argv = ("sh", "-ec", f"cd /tmp; exec 2>&1\n{script}")
    done = inside.run_on(lab.plan, lab.plan.node(node), argv, timeout_s=2 * WAIT_S)
    assert done.returncode == 0, f"{node}: {script}\n{done.stdout}"
    return done.stdout


def ctl(*words: str) -> str:
    code, out, errors = in_process(*words)
    assert code == 0, errors
    return out


def follow_the_page(lab: LabUnderTest) -> str:
    said = ""
    for block in blocks(ROOT / "docs/guides/existing-database.md"):
        script = block.text
        for pattern, value in IN_THE_LAB.items():
            script = re.sub(pattern, value, script)
        said += "".join(shell(lab, server, script) for server in block.words[2:])
    return said


def move_after_the_copy(group: str) -> None:
    eventually(lambda: in_process("move", group, "--to", "n2")[0] == 0, f"{group} moves", WAIT_S)


def until_probes_are(state: str) -> None:
    for name in ("db-clients", "shop-clients"):

        def has_it(name: str = name) -> bool:
            (monitor,) = json.loads(ctl("get", f"monitor/{name}", "-o", "json"))
            return bool(monitor["status"]["state"] == state)

        eventually(has_it, f"{name} is {state}", WAIT_S)


def see_files_outside_reported(lab: LabUnderTest) -> None:
    paths, before = ("/var/lib/local-space", "/var/lib/local-tables"), shell(lab, "n2", PROCESSES)
    assert "database_files" not in ctl("events", "-o", "json")
    shell(lab, "n2", OUTSIDE)

    def is_reported() -> bool:
        said = in_process("status")[1], ctl("events", "--severe", "-o", "json")
        return all(path in text for path in paths for text in said)

    eventually(is_reported, "files outside the disks are reported", WAIT_S)
    assert shell(lab, "n2", PROCESSES) == before


def test_existing_databases_are_brought_in(tmp_path: Path) -> None:
    options = ("--systemd", "--profile", "wan", "--state-size", "768")
    shown = [("status",), ("get", "monitors"), ("events", "--severe")]
    with LabUnderTest.running(tmp_path / "lab", *options, shown=shown) as lab:
        shell(lab, "n2", f"{INSTALL}echo 'work_mem = 7MB' >>{SETTINGS}/postgresql.conf")
        shell(lab, "n1", INSTALL + OLD_DATA)

        said = follow_the_page(lab)
        assert said.count("the blank disk of n2 will be overwritten with the data of n1") >= 2
        assert "the mount will hide existing files in /var/lib/postgresql on n1" in said
        assert "port: 7789" in shell(lab, "n1", "cat shop.yaml")
        assert shell(lab, "client", READ).split()[-2:] == ["41", "42"]

        # Only n1 was prepared, so n2 serves only with the synchronised files.
        for group in ("db", "shop"):
            ctl("set", f"monitor/{group}-clients", "interval=1s")
            move_after_the_copy(group)
        assert shell(lab, "client", READ).split()[-2:] == ["41", "42"]
        assert "work_mem = 7MB" in shell(
            lab, "n2", "grep -rh ^work_mem /var/lib/clusterctl/replaced"
        )
        until_probes_are("healthy")
        see_files_outside_reported(lab)

        shell(lab, "n2", "sed -i 's/= \\*/= 127.0.0.1/' /etc/mysql/mariadb.conf.d/90-cluster.cnf")
        ctl("stop", "resource/shop-server")
        ctl("start", "resource/shop-server")
        before = shell(lab, "n2", PROCESSES)
        shell(lab, "n2", f"sed -i '$d' {SETTINGS}/pg_hba.conf; pg_ctlcluster {RELEASE} main reload")
        until_probes_are("parked")
        assert "no pg_hba.conf entry" in ctl("describe", "monitor/db-clients")
        assert "monitor/shop-clients" in in_process("status")[1]
        assert shell(lab, "n2", PROCESSES) == before
