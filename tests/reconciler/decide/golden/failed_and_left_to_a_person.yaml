case: 'With `retry: manual` a group that failed on each server waits for `clear`.'
scene:
- group: [web, failover: {retry: manual}]
- own: [null, {epoch: 3, wanted: online, cause: 'failed: web-server died'}]
- failed: [n1, {epoch: 1, ago: 3}]
- failed: [n2, {epoch: 2, ago: 2}]
- failed: [n3, {epoch: 3, ago: 0.5}]
decides: |
  group web is failed: failed: web-server died (next: clusterctl clear group/web)
