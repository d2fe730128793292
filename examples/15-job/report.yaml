# A command that runs every ten seconds, once in the whole cluster.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: reports}
spec: {servers: [n1, n2, n3]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: report}
spec:
  group: reports
  type: job
  schedule: "*:*:0/10" # or: daily, Mon..Fri 02:30 Europe/Berlin
  command: [sh, -c, 'echo "tick $CLUSTER_TICK on $CLUSTER_SERVER" | tee -a /srv/report.txt']
  catchUp: 1m # a tick that falls into a failover is made up for
  timeout: 5s
