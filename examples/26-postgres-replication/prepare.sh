#!/bin/sh
# Prepares the data directory of this server. Run it as postgres.
#   prepare.sh first           creates a database, and leaves it running for the others to copy
#   prepare.sh copy ADDRESS    copies the primary at that address
set -eu
data=${PGDATA:-/var/lib/postgresql/replicated}
PATH=/usr/lib/postgresql/15/bin:$PATH
cd /

if [ "$1" = first ]; then
  initdb --auth=trust "$data"
  # For a lab only: on real servers, require passwords.
  printf 'host all all samenet trust\nhost replication all samenet trust\n' >>"$data/pg_hba.conf"
  cat >>"$data/postgresql.conf" <<'END'
listen_addresses = '*'
unix_socket_directories = '/tmp'
wal_keep_size = 256MB
wal_retrieve_retry_interval = 500ms
wal_receiver_timeout = 5s
synchronous_standby_names = 'ANY 1 (*)'
END
else
  pg_basebackup --checkpoint=fast --host="$2" --pgdata="$data"
  touch "$data/standby.signal"
fi
name=$(hostname)
echo "primary_conninfo = 'host=10.77.2.127 connect_timeout=2 application_name=$name'" >"$data/postgresql.auto.conf"
[ "$1" != first ] || pg_ctl --pgdata="$data" --log="$data/first.log" start
