# A program whose settings are edited where it runs, and follow it.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: kiosk}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: kiosk-settings}
spec:
  group: kiosk
  type: config-sync
  paths:
    - {path: /etc/kiosk, exclude: ["*.local"]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: kiosk-server}
spec:
  group: kiosk
  type: application
  command: [python3, -m, http.server, "8021", --bind, 127.0.0.1]
  cwd: /etc/kiosk
  startedWhen: {port: 8021}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: kiosk-check}
spec:
  type: config-sync
  target: resource/kiosk-settings
  interval: 10s
