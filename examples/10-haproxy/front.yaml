# Group front: HAProxy at 10.77.2.121, on one server at a time.
#
# First, on each server that may run the group:
# - Install HAProxy. Let only the cluster start it, not the boot:
#       apt-get install haproxy
#       systemctl disable --now haproxy
# - Write the same /etc/haproxy/haproxy.cfg everywhere, with a frontend at the address:
#       frontend web
#           mode http
#           bind 10.77.2.121:80
#           default_backend servers
#       backend servers
#           mode http
#           server s1 SERVER:PORT check

# Every server of the cluster may run this group. To choose some, the preferred one first, write
# `spec: {servers: [n1, n2]}`.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: front}
spec: {}
---
# Clients connect to this address.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: front-address}
spec:
  group: front
  type: floating-ip
  address: 10.77.2.121/24
---
# Keeps the configuration equal: edit it on the server that runs the group. The server of the
# first start provides it. Another server gets it when the group starts there; files of its own
# that differ are first saved in /var/lib/clusterctl/replaced, and `status` warns.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: front-config}
spec:
  group: front
  type: config-sync
  paths: [{path: /etc/haproxy, exclude: ['*.dpkg-*']}]
---
# HAProxy, as systemd runs it.
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: front-proxy}
spec:
  group: front
  type: service
  unit: haproxy.service
---
# systemd says that HAProxy runs; this monitor says that it answers.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: front-answers}
spec:
  type: http
  target: resource/front-proxy
  url: http://10.77.2.121:80/
  # Also 503: without backends HAProxy would do no better on another server.
  expectStatus: [200-599]
  interval: 5s
  timeout: 3s
