case: The group has failed on each server. It is tried again by itself, after a pause that 
  grows.
scene:
- own: [null, {epoch: 3, wanted: online, cause: 'failed: web-server died'}]
- failed: [n1, {epoch: 1, ago: 3}]
- failed: [n2, {epoch: 2, ago: 2}]
- failed: [n3, {epoch: 3, ago: 0.5}]
decides: |
  group web is failed: failed: web-server died; the next attempt is at 22:13:21 UTC (next: clusterctl clear group/web)
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
