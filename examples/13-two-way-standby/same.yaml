# One application twice. Each instance listens on its own address only, so both fit on one server.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: blue}
spec:
  servers: [n1, n2]
  failback: auto
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: blue-address}
spec: {group: blue, type: floating-ip, address: 10.77.2.131/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: blue-server}
spec:
  group: blue
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.131, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.131}
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: green}
spec:
  servers: [n2, n1]
  failback: auto
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: green-address}
spec: {group: green, type: floating-ip, address: 10.77.2.132/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: green-server}
spec:
  group: green
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.132, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.132}
