# Three servers work, and share two spares: n4 and n5.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: sales}
spec:
  servers: [n1, n4, n5]
  exclusion: require # a spare takes one group only
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: sales-address}
spec: {group: sales, type: floating-ip, address: 10.77.2.135/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: sales-server}
spec:
  group: sales
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.135, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.135}
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: stock}
spec:
  servers: [n2, n4, n5]
  exclusion: require
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: stock-address}
spec: {group: stock, type: floating-ip, address: 10.77.2.136/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: stock-server}
spec:
  group: stock
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.136, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.136}
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: billing}
spec:
  servers: [n3, n4, n5]
  exclusion: require
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: billing-address}
spec: {group: billing, type: floating-ip, address: 10.77.2.137/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: billing-server}
spec:
  group: billing
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.137, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.137}
