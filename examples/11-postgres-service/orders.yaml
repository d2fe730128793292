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
# - Databases that are in /var/lib/postgresql now are hidden by the disk: dump them before.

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
  startTimeout: 1m
  stopTimeout: 1m
---
# Makes an empty database at the very first start.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: orders-init}
spec:
  group: orders
  type: script
  dependsOn: [orders-disk]
  start:
    text: |
      #!/bin/sh
      # Makes the database if the disk has none yet. Its settings are in /etc/postgresql/17/main.
      set -eu
      data=/var/lib/postgresql/17/main
      if [ ! -s $data/PG_VERSION ]; then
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
  dependsOn: [orders-address, orders-disk, orders-init]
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
