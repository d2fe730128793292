# A name that has the address of whichever server runs the group.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: wiki}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: wiki-name}
spec:
  group: wiki
  type: virtual-name
  name: wiki.example.org
  network: public
  ttl: 5s
  nameServers: [10.77.2.200]
  key: {name: cluster, secret: {file: /etc/clusterctl/secrets/dns.key}}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: wiki-server}
spec:
  group: wiki
  type: application
  command: [python3, -m, http.server, "8019"]
  cwd: /usr/share/doc
  startedWhen: {port: 8019}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: wiki-check}
spec:
  type: virtual-name
  target: resource/wiki-name
  interval: 10s
