"""Real databases with files outside their disk. The disk is `/srv`; `/run` stays on the server."""

import json
import shlex
import sys

from tests.reconciler.monitors.real import servers
from tests.reconciler.monitors.real.box import MARKS, Box
from tests.reconciler.monitors.real.servers import AS_POSTGRES, MARIADB, PSQL
from tests.support.docs.blocks import ROOT

pytestmark = MARKS

SQL = f"{MARIADB} -e"


def outside(box: Box, *disks: str, pids: tuple[int, ...] = ()) -> list[str] | None:
    code = (
        "import json; from reconciler.probe.database_files import outside; "
        f"print(json.dumps(outside({disks or ('/srv',)}, (), {pids})))"
    )
    box.run(shlex.join(["env", f"PYTHONPATH={ROOT}", sys.executable, "-Sc", code]) + " >found")
    found: list[str] | None = json.loads((box.srv / "found").read_text())
    return found


def test_postgresql(box: Box) -> None:
    assert outside(box) is None
    servers.postgresql(box)
    box.run("ln -s /run/log pg/d/log; ln -s /run/crt pg/d/server.crt")
    assert outside(box) == []

    box.run("mkdir near bound /run/bound; mount --bind bound /run/bound; mount -t tmpfs none near")
    for number, place in enumerate(("/srv/space", "/run/bound/space", "/run/far", "/srv/near/x")):
        box.run(f"install -d -o postgres {place}")
        box.run(f"""{PSQL} -c "CREATE TABLESPACE s{number} LOCATION '{place}'" """)
    assert outside(box) == ["/run/far", "/srv/near/x"]
    assert outside(box, "/srv", "/run") == ["/srv/near/x"]

    box.run(f"""{PSQL} -c 'DROP TABLESPACE s2' -c 'DROP TABLESPACE s3'
        {AS_POSTGRES} pg_ctl -D pg/d -w stop
        mv pg/d/pg_wal /run/wal; ln -s /run/wal pg/d/pg_wal
        {AS_POSTGRES} pg_ctl -D pg/d -w start""")
    assert outside(box) == ["/run/wal"]

    assert outside(box, "/mnt") is None, "it is not the database of that group"
    assert outside(box, "/mnt", pids=(1,)) == ["/srv/pg/d"]


def test_mariadb(box: Box) -> None:
    box.needs("mariadbd")
    box.run("install -d -o mysql /run/my")
    harmless = "--log-error=/run/my/e --general-log --general-log-file=/run/my/g --tmpdir=/run/my"
    servers.mariadb(box, more=f"{harmless} --log-bin=/run/my/bin --relay-log=/run/my/relay")
    assert outside(box) == ["/run/my/bin.000001", "/run/my/bin.index"]

    box.run(f"""{SQL} "CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT=1" """)
    assert "/run/my/relay.000001" in (outside(box) or ())

    for engine in ("MyISAM", "Aria", "InnoDB"):
        table = f"CREATE TABLE shop.{engine} (x int) ENGINE={engine} DATA DIRECTORY='/run/my'"
        box.run(f'{SQL} "{table}; FLUSH TABLES"')
    tables = {"/run/my/MyISAM.MYD", "/run/my/Aria.MAD", "/run/my/shop/InnoDB.ibd"}
    assert tables <= set(outside(box) or ())
    assert outside(box, "/srv", "/run") == []


def test_mariadb_with_an_abbreviated_option(box: Box) -> None:
    box.needs("mariadbd")
    box.run("install -d -o mysql /run/my")
    servers.mariadb(box, more="--aria-log-dir=/run/my")
    assert "/run/my/aria_log_control" in (outside(box) or ())
