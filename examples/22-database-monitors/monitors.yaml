# Monitors for the database of 03-postgres-mirror.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: db-writes}
spec:
  type: postgresql
  target: resource/db-server
  addresses: [group/db] # where the clients connect
  database: postgres
  user: postgres # on real servers a user of its own, with password: {file: ...}
  interval: 3s
  timeout: 5s
  recovery: {restarts: 1, failovers: 1}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: db-link}
spec:
  type: link
  target: group/db
  timing: always # so that the group avoids a server without a link
  servers: [n1, n2]
  interface: eth1
  interval: 30s # a lost link wakes it at once
  retry: 0
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: db-processes}
spec:
  type: process-name
  target: resource/db-server
  name: postgres
  user: postgres
  maximum: 90 # warns before the connections run out
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: server-works}
spec:
  type: userspace
  target: all-groups
  timing: always
  timeout: 60s
