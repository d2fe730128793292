case: An operator repaired the cause and clears the failures. The group starts at once.
scene:
- own: [null, {epoch: 3, wanted: online, cause: 'failed: web-server died'}]
- failed: [n1, {epoch: 1, ago: 3}]
- failed: [n2, {epoch: 2, ago: 2}]
- failed: [n3, {epoch: 3, ago: 1}]
- operation: [clear, group/web]
decides: |
  group web: given to n1 at epoch 4, proof never-owned: failed: web-server died
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
  run/verdicts/web is removed
  operation clear group/web is done: failures cleared
