#!/bin/sh
# Prepares the data directory of this server. Run it as postgres.
#   prepare.sh first           creates a database, and leaves it running for the others to copy
#   prepare.sh copy ADDRESS    copies the primary at that address; earlier data is moved aside
set -eu
data=${PGDATA:-/var/lib/postgresql/replicated}
address=${ADDRESS:-10.77.2.127}
export PGPORT="${PGPORT:-5432}"
PATH=/usr/lib/postgresql/15/bin:$PATH
cd /

# The cluster keeps trying to start the instance, so the directory appears only when it is complete.
new=$data.new
rm -rf "$new"
case ${1:-}/$# in
first/1)
  [ ! -e "$data" ] || { echo "$data exists already" >&2; exit 1; }
  initdb --auth=trust "$new"
  # A demoted primary still has the address for a moment, and must not follow itself.
  # `trust` is for a lab only: on real servers, require passwords.
  cat >>"$new/pg_hba.conf" <<END
host replication all samehost reject
host replication all samenet trust
host all all samenet trust
END
  cat >>"$new/postgresql.conf" <<END
cluster_name = replicated
listen_addresses = '*'
port = $PGPORT
unix_socket_directories = '/tmp'
wal_keep_size = 256MB
synchronous_standby_names = 'ANY 1 (*)'
# Commits wait until a replica has noticed that the address has moved.
wal_receiver_status_interval = 1s
wal_receiver_timeout = 5s
wal_retrieve_retry_interval = 200ms
END
  ;;
copy/2)
  if pg_isready --quiet --host=/tmp; then
    echo "PostgreSQL runs on this server; next: clusterctl drain $(hostname)" >&2
    exit 1
  fi
  pg_basebackup --checkpoint=fast --host="$2" --pgdata="$new"
  touch "$new/standby.signal"
  ;;
*)
  echo "usage: $0 first | copy ADDRESS" >&2
  exit 2
  ;;
esac
# A replica ignores connect_timeout, and would ask a dead server at ever longer intervals.
primary="host=$address port=$PGPORT tcp_user_timeout=2000 application_name=$(hostname)"
# If the address moves during its login, only keepalives end a replica's wait for the reply.
primary="$primary keepalives_idle=1 keepalives_interval=1"
echo "primary_conninfo = '$primary'" >"$new/postgresql.auto.conf"
if [ -e "$data" ] && pg_ctl --pgdata="$data" status >/dev/null 2>&1; then
  echo "PostgreSQL has started on this server; next: clusterctl drain $(hostname)" >&2
  exit 1
fi
[ ! -e "$data" ] || mv -T "$data" "$data.$(date +%Y%m%d-%H%M%S)"
mv -T "$new" "$data"
[ "$1" != first ] || pg_ctl --pgdata="$data" --log="$data.log" start
