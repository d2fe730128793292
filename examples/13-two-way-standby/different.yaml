# Two applications: a web server on n1, a time service on n2.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: pages}
spec:
  servers: [n1, n2]
  failback: auto
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: pages-address}
spec: {group: pages, type: floating-ip, address: 10.77.2.133/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: pages-server}
spec:
  group: pages
  type: application
  command: [python3, -m, http.server, --bind, 10.77.2.133, "8080"]
  cwd: /usr/share/common-licenses # something to serve
  startedWhen: {port: 8080, address: 10.77.2.133}
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: daytime}
spec:
  servers: [n2, n1]
  failback: auto
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: daytime-address}
spec: {group: daytime, type: floating-ip, address: 10.77.2.134/24}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: daytime-server}
spec:
  group: daytime
  type: application
  command:
    - python3
    - -c
    - |
      import socket, time
      listener = socket.create_server(("10.77.2.134", 1313))
      while True:
          with listener.accept()[0] as client:
              client.sendall(time.ctime().encode() + b"\n")
  startedWhen: {port: 1313, address: 10.77.2.134}
