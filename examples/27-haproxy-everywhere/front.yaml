# HAProxy runs on every server, so a failover only moves the address.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: edge}
spec:
  # Move the address as soon as HAProxy dies, instead of restarting it first.
  restarts: {max: 0}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: edge-proxy}
spec: {group: edge, type: service, unit: haproxy.service, runs: everywhere}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: edge-address}
spec: {group: edge, type: floating-ip, address: 10.77.2.128/24}
---
# This monitor runs on every server too, so it probes the local HAProxy.
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: edge-answers}
spec:
  type: http
  target: resource/edge-proxy
  url: http://127.0.0.1:80/
  expectStatus: [200-599]
  interval: 2s
  timeout: 1s
