# Needs the package in this folder on every server.
apiVersion: clusterctl/v1
kind: Group
metadata: {name: shop}
spec: {servers: [n1, n2, n3]}
---
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: primary}
spec: {group: shop, type: marker-file, text: the shop runs here}
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: handles}
spec: {type: file-handles, target: group/shop, limit: 1000000}
