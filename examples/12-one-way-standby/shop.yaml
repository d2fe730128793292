# n1 works, n2 waits.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: shop}
spec:
  servers: [n1, n2]
  failback: manual # the default: going back would be a second outage
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: shop-address}
spec: {group: shop, type: floating-ip, address: 10.77.2.130/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: shop-server}
spec:
  group: shop
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.130, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.130}
