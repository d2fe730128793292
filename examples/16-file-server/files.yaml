# Samba on a disk that two servers have, behind a floating address.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: files}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: files-ip}
spec:
  group: files
  type: floating-ip
  address: 10.77.2.116/24
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: files-data}
spec:
  group: files
  type: mirror-disk
  file: /var/lib/clusterctl/files.img # on real servers rather device: /dev/vg0/files
  size: 64MiB
  mountPoint: /var/lib/files
  mountOptions: dirsync # what is renamed or deleted is on both servers at once
  formatConsent: first-build
  port: 7816
  startTimeout: 60s
  stopTimeout: 60s
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: files-shares}
spec:
  group: files
  type: cifs-share
  listen: [10.77.2.116]
  stateDirectory: /var/lib/files/samba
  users:
    anna: {file: /etc/clusterctl/secrets/anna}
  shares:
    - name: documents
      path: /var/lib/files/documents
      owner: anna
      validUsers: [anna]
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: files-check}
spec:
  type: cifs
  target: resource/files-shares
  interval: 10s
