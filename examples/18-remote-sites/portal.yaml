# A web server whose address is routed to whichever site runs it.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: portal}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: portal-route}
spec:
  group: portal
  type: virtual-ip
  address: 10.88.0.10
  daemon: bird
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: portal-server}
spec:
  group: portal
  type: application
  command: [python3, -m, http.server, "8018", --bind, 10.88.0.10]
  cwd: /usr/share/doc
  startedWhen: {address: 10.88.0.10, port: 8018}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: portal-check}
spec:
  type: virtual-ip
  target: resource/portal-route
  interval: 10s
