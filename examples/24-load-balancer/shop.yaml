# A group without a floating address: clients find it through a load balancer.
apiVersion: clusterctl/v1
kind: Listener
metadata: {name: public}
spec:
  network: public # port 7480 on each server's own address, with TLS
---
apiVersion: clusterctl/v1
kind: Group
metadata: {name: shop}
spec:
  servers: [n1, n2, n3]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: shop-server}
spec:
  group: shop
  type: application
  command:
    - python3
    - -S
    - -c
    - |
      import socket

      server = socket.create_server(("", 8081))
      while True:
          with server.accept()[0] as client:
              client.sendall(socket.gethostname().encode() + b"\n")
  startedWhen: {port: 8081}
