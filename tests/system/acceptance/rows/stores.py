"""Redis and Galera under Debian's resource agents. Each server has its own copy of the data."""

from contextlib import closing
from pathlib import Path

from tests.system.acceptance.programs import protocols
from tests.system.acceptance.rows.mirrored import TABLE
from tests.system.acceptance.rows.row import EXISTING, Row, holds_address, reconfigure, write_file


def _specs(name: str, host: int, runs: str, parameters: dict[str, str]) -> str:
    return f"""
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: {name}}}
spec: {{}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}-server}}
spec:
  group: {name}
  type: ocf
  agent: heartbeat:{name}
  runs: {runs}
  monitorInterval: 5s
  parameters: {parameters}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}-address}}
spec: {{group: {name}, type: floating-ip, address: 10.77.2.{host}/24}}
"""


_REDIS_SOCKET = "/run/redis/redis.sock"
_REDIS_CLIENT = f"redis-cli -e -s {_REDIS_SOCKET}"


def _is_redis_primary(process: Path) -> bool:
    with closing(protocols.Redis(f"{process}/root{_REDIS_SOCKET}", 0)) as connection:
        return bool(connection.call("role")[0] == b"master")


REDIS = Row(
    name="redis",
    host=143,
    port=6379,
    protocol=protocols.Redis,
    process="/usr/bin/redis-server ",
    main_process="/usr/bin/redis-server ",
    more_columns=("kill-primary", "kill-replica", "store-restore"),
    is_primary=_is_redis_primary,
    on_all_servers=True,
    more_specs=_specs("redis", 143, "primary-replica", {"wait_last_known_master": "true"}),
    install="""
        systemctl mask redis-server  # else an upgrade starts it, and that removes /run/redis
        printf '%s\\n' 'bind 0.0.0.0' 'protected-mode no' 'appendonly yes' 'appendfsync always' \
            'replicaof no-such-master 6379' 'repl-diskless-sync-delay 0' >>/etc/redis/redis.conf
    """,
    # A primary already runs, and not on the preferred server. An empty one would erase its data.
    # It is slow to answer the first monitor actions, so the empty ones start without it.
    before=(
        "n2",
        f"""
        install -d -o redis /run/redis
        runuser -u redis -- /usr/bin/redis-server /etc/redis/redis.conf --unixsocket {_REDIS_SOCKET}
        until {_REDIS_CLIENT} replicaof no one; do sleep 0.2; done
        {_REDIS_CLIENT} sadd servers @SERVERS@
        {_REDIS_CLIENT} sadd ledger $(seq {EXISTING[0]} {EXISTING[-1]})
        {_REDIS_CLIENT} client pause 40000
        """,
    ),
    upgrade=reconfigure("redis-server"),
    by_hand=(f"{_REDIS_CLIENT} shutdown", ""),
)

_GALERA_FILE = "/etc/mysql/galera.cnf"
_GALERA_SETTINGS = """
[mysqld]
port = 3307
skip-name-resolve
binlog_format = row
innodb_autoinc_lock_mode = 2
innodb_buffer_pool_size = 32M
innodb_log_file_size = 8M
wsrep_cluster_address = gcomm://@SERVERS,@
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_provider_options = gcache.size=16M
wsrep_sync_wait = 1
"""
_GALERA_CHECK = "MYSQL_USERNAME=ledger MYSQL_PASSWORD=ledger MYSQL_HOST=127.0.0.1 MYSQL_PORT=3307"
_GALERA_DATA = f"""
flush privileges;
create database ledger;
use ledger;
{TABLE};
delete from mysql.global_priv where user = '';
grant all on ledger.* to ledger identified by 'ledger';
""".replace("; ", ";\n")  # noqa: S608 - `--bootstrap` reads one statement from each line
_GALERA_PARAMETERS = {
    "wsrep_cluster_address": "gcomm://@SERVERS,@",
    "config": _GALERA_FILE,
    "datadir": "/var/lib/galera",
    "log": "/var/log/galera.log",
    "pid": "/run/galera/pid",
    "socket": "/run/galera/socket",
    "two_node_mode": "true",
}
GALERA = Row(
    name="galera",
    host=144,
    port=3307,
    protocol=protocols.Mariadb,
    process=f"/usr/sbin/mariadbd --defaults-file={_GALERA_FILE} ",
    main_process=f"/usr/sbin/mariadbd --defaults-file={_GALERA_FILE} (?!.*--wsrep.recover)",
    more_columns=("kill-primary",),
    is_primary=holds_address(144),
    on_all_servers=True,
    more_specs=_specs("galera", 144, "all-primary", _GALERA_PARAMETERS),
    # Only the last server has the data: before Galera has ever run, the agent bootstraps there.
    install=write_file(_GALERA_FILE, _GALERA_SETTINGS)
    + write_file("/etc/default/clustercheck", _GALERA_CHECK)
    + write_file("/tmp/galera.sql", _GALERA_DATA)
    + f"""
        install -d -o mysql -g mysql /var/lib/galera
        case "@SERVERS@" in *$(uname -n))
            options="--defaults-file={_GALERA_FILE} --datadir=/var/lib/galera --user=mysql"
            mariadb-install-db $options --skip-test-db
            mariadbd $options --bootstrap </tmp/galera.sql
        esac
        address=$(getent ahostsv4 $(uname -n) | sort | head -1 | cut -d' ' -f1)
        printf '%s\\n' 'wsrep_on = ON' "wsrep_node_address = $address" >>{_GALERA_FILE}
    """,
    skips=(("standby-crash", "one of two members has no quorum, and must be bootstrapped anew"),),
    upgrade=reconfigure("galera-4"),
    by_hand=("kill $(cat /run/galera/pid)", ""),
)

STORES = (REDIS, GALERA)
