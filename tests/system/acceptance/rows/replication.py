"""Rows of PostgreSQL's streaming replication, with two unmodified agents."""

from pathlib import Path

from tests.system.acceptance.programs import protocols
from tests.system.acceptance.rows.row import EXISTING, Repair, Row, reconfigure

_BIN = "/usr/lib/postgresql/15/bin"
_EXAMPLE = Path(__file__).parents[4] / "examples/26-postgres-replication"
_NO_RENAME = ("rename", "the agent keeps its knowledge of the data under the resource's name")
_ROLE_COLUMNS = ("kill-primary", "kill-replica", "store-restore")


def _ledger(user: str, port: int) -> str:
    rows = f"select generate_series({EXISTING.start}, {EXISTING.stop - 1})"
    return f"""
        cd /; runuser -u {user} -- {_BIN}/psql -h /tmp -p {port} -v ON_ERROR_STOP=1 postgres \
            -c 'set synchronous_commit = local' -c 'create user ledger' \
            -c 'create database ledger owner ledger' -c '\\c ledger' \
            -c 'set synchronous_commit = local; set role ledger' \
            -c 'create table ledger (n integer primary key)' -c 'insert into ledger {rows}'
    """


def _specs(name: str, host: int, servers: str, agent: str, parameters: dict[str, object]) -> str:
    lines = "\n".join(f"    {key}: {value}" for key, value in parameters.items())
    return f"""
apiVersion: clusterctl/v1
kind: Group
metadata: {{name: {name}}}
spec: {{{servers}}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}-server}}
spec:
  group: {name}
  type: ocf
  agent: {agent}
  runs: primary-replica
  monitorInterval: 5s
  monitorTimeout: 30s
  parameters:
{lines}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {{name: {name}-address}}
spec: {{group: {name}, type: floating-ip, address: 10.77.2.{host}/24}}
"""


_PAF_DATA = "/var/lib/postgresql/replicated"
_PREPARE = "runuser -u postgres -- env PGPORT=5433 ADDRESS=10.77.2.171 /usr/local/bin/prepare.sh"
_PAF_CONTROL = f"cd /; runuser -u postgres -- {_BIN}/pg_ctl -D {_PAF_DATA} -l /dev/null"
PAF = Row(
    name="paf",
    host=171,
    port=5433,
    waits_for_replica=True,
    protocol=protocols.Postgres,
    process="postgres: replicated: walwriter",  # only a primary has one
    main_process=f"{_BIN}/postgres -D {_PAF_DATA}",
    on_all_servers=True,
    install=f"""
        install {_EXAMPLE}/prepare.sh /usr/local/bin
        if [ $(hostname) != n1 ]; then {_PREPARE} copy n1; else
            {_PREPARE} first
            {_ledger("postgres", 5433)}
        fi
    """,
    before=("n1", f"{_PAF_CONTROL} stop"),
    more_specs=_specs(
        "paf",
        171,
        "",
        "heartbeat:pgsqlms",
        {"bindir": _BIN, "pgdata": _PAF_DATA, "pghost": "/tmp", "pgport": 5433},
    ),
    upgrade=reconfigure("postgresql-15"),
    by_hand=(f"{_PAF_CONTROL} stop", f"{_PAF_CONTROL} restart"),
    repair=Repair(
        "copy its data from the present primary",
        f"{_PREPARE} copy 10.77.2.171; rm -r {_PAF_DATA}.2*",
        only_after=("crash", "power-loss"),
    ),
    after_restore=f"{_PAF_CONTROL} promote",
    more_columns=_ROLE_COLUMNS,
    skips=(_NO_RENAME, ("partition", "commits wait until the only replica is back")),
)

# It has a user of its own, so that its stale PID file never names a process of the other row.
_HOME = "/var/lib/pgsql"
_AS_OWNER = "cd /; runuser -u pgsql --"
_CONTROL = f"{_AS_OWNER} {_BIN}/pg_ctl -D {_HOME}/data -l /dev/null"
_COPY = f"{_AS_OWNER} {_BIN}/pg_basebackup --checkpoint=fast -p 5434 -h"
_SETTINGS = """
cluster_name = pgsql
listen_addresses = '*'
port = 5434
unix_socket_directories = '/tmp'
wal_keep_size = 256MB
wal_receiver_status_interval = 1s
wal_receiver_timeout = 5s
wal_sender_timeout = 5s
wal_retrieve_retry_interval = 200ms
"""
PGSQL = Row(
    name="pgsql",
    host=172,
    port=5434,
    protocol=protocols.Postgres,
    process="postgres: pgsql: walwriter",
    main_process=f"{_BIN}/postgres -D {_HOME}/data",
    install=f"""
        useradd --system --uid 928 --create-home --home-dir {_HOME} --shell /bin/sh pgsql
        if [ $(hostname) != n1 ]; then {_COPY} n1 -D {_HOME}/data; else
            {_AS_OWNER} {_BIN}/initdb --no-sync --auth=trust {_HOME}/data
            echo "{_SETTINGS}" >>{_HOME}/data/postgresql.conf
            printf 'host %s all samenet trust\\n' all replication >>{_HOME}/data/pg_hba.conf
            {_CONTROL} start
            {_ledger("pgsql", 5434)}
        fi
    """,
    before=("n1", f"{_CONTROL} stop"),
    more_specs=_specs(
        "pgsql",
        172,
        "servers: [n1, n2]",
        "heartbeat:pgsql",
        {
            "pgctl": f"{_BIN}/pg_ctl",
            "psql": f"{_BIN}/psql",
            "pgdata": f"{_HOME}/data",
            "pgdba": "pgsql",
            "repuser": "pgsql",
            "pgport": 5434,
            "socketdir": "/tmp",
            "tmpdir": f"{_HOME}/tmp",
            "logfile": f"{_HOME}/log",
            "rep_mode": "sync",
            "node_list": "n1 n2",
            "master_ip": "10.77.2.172",
            "primary_conninfo_opt": "connect_timeout=2 keepalives_idle=5 keepalives_interval=1",
        },
    ),
    by_hand=(f"{_CONTROL} stop", f"{_CONTROL} restart"),
    repair=Repair(
        "PGSQL.lock",
        # While an instance starts, `status` also shows a last failure that is already repaired.
        f"""
        test -e {_HOME}/tmp/PGSQL.lock || exit 0
        if ! {_BIN}/pg_controldata {_HOME}/data | grep 'state: *shut down$'; then
            {_COPY} 10.77.2.172 -D {_HOME}/new
            mv {_HOME}/data {_HOME}/old; mv {_HOME}/new {_HOME}/data; rm -r {_HOME}/old
        fi
        rm {_HOME}/tmp/PGSQL.lock
        """,
    ),
    after_restore=f"rm -f {_HOME}/tmp/PGSQL.lock",
    more_columns=_ROLE_COLUMNS,
    skips=(_NO_RENAME,),
)

REPLICATION = (PAF, PGSQL)
