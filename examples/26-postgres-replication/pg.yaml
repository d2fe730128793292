# PostgreSQL on every server, with streaming replication. The owner of the group is the primary.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: pg}
spec: {}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: pg-server}
spec:
  group: pg
  type: ocf
  agent: heartbeat:pgsqlms
  runs: primary-replica
  monitorInterval: 5s
  parameters:
    bindir: /usr/lib/postgresql/15/bin
    pgdata: /var/lib/postgresql/replicated
    pghost: /tmp
---
# Clients and replicas connect to this address.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: pg-address}
spec: {group: pg, type: floating-ip, address: 10.77.2.127/24}
