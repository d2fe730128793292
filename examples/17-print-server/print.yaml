# CUPS with its spool on a disk that two servers have, behind a floating address.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: print}
spec:
  servers: [n1, n2]
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: print-ip}
spec:
  group: print
  type: floating-ip
  address: 10.77.2.117/24
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: print-data}
spec:
  group: print
  type: mirror-disk
  file: /var/lib/clusterctl/print.img # on real servers rather device: /dev/vg0/print
  size: 64MiB
  mountPoint: /var/lib/print
  mountOptions: dirsync # what is renamed or deleted is on both servers at once
  formatConsent: first-build
  port: 7817
  startTimeout: 60s
  stopTimeout: 60s
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: print-queues}
spec:
  group: print
  type: print-spool
  listen: [10.77.2.117]
  stateDirectory: /var/lib/print/cups
  printers:
    - name: invoices
      device: file:///srv/invoices.out # a real one: socket://10.77.2.60
      location: Room 12
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: print-check}
spec:
  type: print-spool
  target: resource/print-queues
  interval: 10s
