# Group orders: PostgreSQL 17 at 10.77.2.122, on one server at a time.
#
# First, on each server that may run the group:
# - Install PostgreSQL 17. Let only the cluster start it, not the boot:
#       apt-get install postgresql-17
#       echo manual >/etc/postgresql/17/main/start.conf
#       systemctl daemon-reload
#       systemctl stop postgresql
# - Let clients in, alike on each server:
#       echo "listen_addresses = '*'" >/etc/postgresql/17/main/conf.d/cluster.conf
#       echo 'host all all 10.77.2.0/24 scram-sha-256' >>/etc/postgresql/17/main/pg_hba.conf
# - The disk hides the databases that are in /var/lib/postgresql now. To keep them, follow
#   docs/guides/existing-database.md before the first apply.

# The preferred server comes first.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: orders}
spec:
  servers: [n1, n2]
---
# Clients connect to this address.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-address}
spec:
  group: orders
  type: floating-ip
  address: 10.77.2.122/24
---
# The databases. Both servers have all of it.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-disk}
spec:
  group: orders
  type: mirror-disk
  # A block device is faster: `device: /dev/vg0/data`, the same on both.
  file: /var/lib/clusterctl/orders.img
  size: 256MiB
  mountPoint: /var/lib/postgresql
  # The file system is made once, and only if the disk is blank.
  formatConsent: first-build
  # Each mirror of the cluster needs its own.
  port: 7795
  # The data may cross the clients' network. `none` saves CPU time.
  encryption: tls
  startTimeout: 1m
  stopTimeout: 1m
---
# Keeps the configuration equal: edit it on the server that runs the group. The server of the
# first start provides it. Another server gets it when the group starts there; files of its own
# that differ are first saved in /var/lib/clusterctl/replaced, and `status` warns.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-config}
spec:
  group: orders
  type: config-sync
  paths: [{path: /etc/postgresql/17/main, exclude: [start.conf]}]
---
# Makes an empty database at the very first start.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-init}
spec:
  group: orders
  type: script
  dependsOn: [orders-disk]
  # With this, `plan` and `status` name a server that lacks the release.
  cwd: /etc/postgresql/17/main
  start:
    text: |
      #!/bin/sh
      # Makes the database if the disk has none yet. Its settings are in /etc/postgresql/17/main.
      set -eu
      data=/var/lib/postgresql/17/main
      if [ ! -s $data/PG_VERSION ]; then
          other=$(find -H /var/lib/postgresql -maxdepth 6 -name PG_VERSION ! -path '*.clusterctl-init/*')
          if [ -n "$other" ]; then
              echo "found $other: move or upgrade that database to $data" >&2
              exit 1
          fi
          # Under another name until it is whole: the server may lose its power right here.
          new=$data.clusterctl-init
          rm -rf $new
          install -d -o postgres -g postgres /var/lib/postgresql /var/lib/postgresql/17
          runuser -u postgres -- /usr/lib/postgresql/17/bin/initdb -D $new --auth=peer \
              --encoding=UTF8 --locale=C.UTF-8
          mv -T $new $data
          sync
      fi
      # Left by a server that lost its power. Nobody else uses this disk: the cluster sees to that.
      rm -f $data/postmaster.pid
  startTimeout: 2m
---
# PostgreSQL, as systemd runs it.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-server}
spec:
  group: orders
  type: service
  unit: postgresql@17-main.service
  dependsOn: [orders-address, orders-disk, orders-config, orders-init]
---
# systemd says that PostgreSQL runs; this monitor says that it answers.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: orders-answers}
spec:
  type: custom
  target: resource/orders-server
  command: [pg_isready, --quiet]
  # 1: it is there, but still recovers.
  successExitCodes: [0, 1]
  interval: 10s
  timeout: 5s
---
# Connects to the address, and leaves when it is asked for a password. If pg_hba.conf names
# single users, databases or hosts, add a line for this probe: it comes from the address itself.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: orders-clients}
spec:
  type: custom
  target: resource/orders-server
  command:
  - sh
  - -c
  - |
    bin=/usr/lib/postgresql/17/bin
    said=$($bin/psql --no-psqlrc --no-password --command= 2>&1) && exit 0
    case $said in *"no password supplied"* | *"does not exist"*) exit 0 ;; esac
    $bin/pg_isready --quiet
    [ $? = 1 ] && exit 0  # it still recovers
    echo "$said"
    exit 1
  env:
    PGHOST: 10.77.2.122
    PGUSER: clusterctl_probe
    PGDATABASE: postgres
  user: nobody
  interval: 30s
  # It only reports: a restart or failover would meet the same configuration.
  recovery:
    restarts: 0
    failovers: 0
