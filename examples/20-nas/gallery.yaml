# A web server whose files are on a file server.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: gallery}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: gallery-pictures}
spec:
  group: gallery
  type: nas-mount
  fileSystem: fuse.bindfs # in a lab, where all servers see /srv; see the README for NFS and CIFS
  source: /srv
  mountPoint: /var/lib/gallery
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: gallery-server}
spec:
  group: gallery
  type: application
  command: [python3, -m, http.server, "8020", --directory, /var/lib/gallery]
  startedWhen: {port: 8020}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: gallery-check}
spec:
  type: nas
  target: resource/gallery-pictures
  interval: 10s
