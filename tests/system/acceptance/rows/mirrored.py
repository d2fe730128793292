"""Rows with a mirrored disk.

`postgres` and `nfs` mirror a file system that exists on one server already. The others let the
recipe format a blank disk.
"""

import json
import shutil
import subprocess
from pathlib import Path

from tests.support.guests import tiny
from tests.system.acceptance.programs import protocols
from tests.system.acceptance.rows.row import EXISTING, Row, reconfigure, write_file

_RELEASE = max((path.name for path in Path("/usr/lib/postgresql").glob("[0-9]*")), default="17")
_VALUES = ", ".join(f"({number})" for number in EXISTING)
TABLE = f"create table ledger (n integer primary key); insert into ledger values {_VALUES}"  # noqa: S608


def _existing_file_system(name: str, folder: str, mib: int) -> str:
    return f"mkfs.ext4 -q -b 4096 -d {folder} /var/lib/clusterctl/{name}.img {mib}M"


def _build_blocks(shared: Path) -> None:
    (shared / "blocks").write_bytes(b"".join(map(protocols.block, range(EXISTING.stop))))


POSTGRES = Row(
    name="postgres",
    host=111,
    port=5432,
    protocol=protocols.Postgres,
    process=rf"postgres: {_RELEASE}/main: ",
    recipe=("postgres", "--release", _RELEASE),
    mirror_mib=192,
    install=f"""
        settings=/etc/postgresql/{_RELEASE}/main
        test ! -e $settings || pg_dropcluster {_RELEASE} main  # the server's copy of this machine's
        pg_createcluster --port 5432 {_RELEASE} main -- --no-sync
        echo manual >$settings/start.conf
        echo "listen_addresses = '*'" >$settings/conf.d/cluster.conf
        echo 'host all all 10.77.2.0/24 scram-sha-256' >>$settings/pg_hba.conf
    """,
    # On the second server, so that the first copy must go against the group's preference.
    before=(
        "n2",
        f"""
        systemctl start postgresql@{_RELEASE}-main
        runuser -u postgres -- psql -v ON_ERROR_STOP=1 -c "create user ledger password 'ledger'" \
            -c 'create database ledger owner ledger' -c '\\c ledger' -c 'set role ledger; {TABLE}'
        systemctl stop postgresql@{_RELEASE}-main
        {_existing_file_system("postgres", "/var/lib/postgresql", 192)}
        """,
    ),
    upgrade=reconfigure(f"postgresql-{_RELEASE}"),
    by_hand=(f"pg_ctlcluster {_RELEASE} main stop", ""),
)

MARIADB = Row(
    name="mariadb",
    host=112,
    port=3306,
    protocol=protocols.Mariadb,
    process="/usr/sbin/mariadbd$",
    recipe=("mariadb",),
    mirror_mib=128,
    install=write_file(
        "/etc/mysql/mariadb.conf.d/90-cluster.cnf",
        "[mariadbd]\ndatadir = /srv/mariadb/data\nbind-address = *\n"
        "innodb_log_file_size = 8M\nskip-name-resolve",
    ),
    after=f"""mariadb -e "create database ledger; use ledger; {TABLE};
        grant all on ledger.* to ledger identified by 'ledger'"
    """,
    upgrade=reconfigure("mariadb-server"),
    by_hand=("systemctl restart mariadb", ""),
)

_TARGET = f"""
<target {protocols.Iscsi.TARGET}>
    <backing-store /srv/iscsi/lun1>
        write-cache off
    </backing-store>
</target>
"""
ISCSI = Row(
    name="iscsi",
    host=113,
    port=3260,
    protocol=protocols.Iscsi,
    process="/usr/sbin/tgtd -f",
    recipe=("iscsi",),
    mirror_mib=64,
    build=_build_blocks,
    install=write_file("/etc/tgt/conf.d/iscsi.conf", _TARGET),
    after="dd if=/srv/blocks of=/srv/iscsi/lun1 conv=notrunc,fsync",
    upgrade=reconfigure("tgt"),
    by_hand=("systemctl stop tgt", "systemctl start tgt"),
)

NFS = Row(
    name="nfs",
    host=114,
    port=2049,
    protocol=protocols.Nfs,
    process=r"\S*ganesha\.nfsd -F",
    recipe=("nfs",),
    mirror_mib=64,
    build=_build_blocks,
    before=(
        "n1",
        "install -D -m 666 /srv/blocks /tmp/files/export/ledger\n"
        + _existing_file_system("nfs", "/tmp/files", 64),
    ),
    upgrade=reconfigure("nfs-ganesha"),
    by_hand=("kill $(cat /run/ganesha/nfs.pid)", ""),
    detection_s=75.0,  # writes also wait for the recipe's grace period of 30 s
)


def _build_guest(shared: Path) -> None:
    folder = shared / "guest"
    folder.mkdir()
    tiny.make_initramfs(folder, init=Path(protocols.__file__).with_name("guest-init"))
    shutil.copy(tiny.TOOLS / "kernel", folder)
    _build_blocks(folder)
    for words in (("convert", "-O", "qcow2", "blocks", "image"), ("resize", "-q", "image", "48M")):
        subprocess.run(["qemu-img", *words], cwd=folder, check=True, timeout=60)


_QEMU_ARGUMENTS = (
    *("-kernel", "/srv/guest/kernel", "-initrd", "/srv/guest/initramfs"),
    *("-append", "console=ttyS0 quiet panic=-1 cryptomgr.notests no_timer_check mitigations=off"),
    *("-serial", "tcp:0.0.0.0:8115,server=on,wait=off"),
)
VM = Row(
    name="vm",
    host=115,
    port=8115,
    protocol=protocols.Guest,
    process=r"\S*qemu-system-x86_64 -name",
    recipe=("vm", "--image", "/srv/guest/image", "--memory", "128MiB"),
    mirror_mib=64,
    # The recipe ends with the machine, and tells users to add its `arguments`.
    more_specs=f"  arguments: {json.dumps(_QEMU_ARGUMENTS)}\n",
    build=_build_guest,
    upgrade=reconfigure("qemu-system-x86"),
    by_hand=("fuser --kill -TERM 8115/tcp", ""),
    detection_s=120.0,  # the machine is online while its guest boots, without KVM
)

MIRRORED = (POSTGRES, MARIADB, ISCSI, NFS, VM)
