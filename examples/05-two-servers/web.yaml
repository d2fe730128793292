# Two servers that run something, and a third that only votes: the witness, n3. It needs an etcd
# member and an agent, no fence device and no shared storage: any small machine will do.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: web}
spec:
  servers: [n1, n2] # in order of preference
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: web-address}
spec:
  group: web
  type: floating-ip
  address: 10.77.2.100/24
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: web-server}
spec:
  group: web
  type: application
  command: [python3, -S, -m, http.server, --bind, 10.77.2.100, --directory, /srv, "8080"]
  startedWhen: {port: 8080, address: 10.77.2.100}
---
# Which of the two do the clients reach? Probed always and on both, so it counts twice: a server
# that cannot reach them is not chosen, and an owner that cannot any more gives the group away, but
# only to one that can.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: web-clients}
spec:
  type: ping
  target: group/web
  servers: [n1, n2]
  timing: always
  addresses: [10.77.2.200] # a router or two in front of the clients; here the lab's client
  interval: 2s
  timeout: 1s
  retry: 1
  recovery: {restarts: 0, failovers: 1}
