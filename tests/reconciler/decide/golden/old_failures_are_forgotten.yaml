case: The failures are older than `window`; they count no more.
scene:
- own: [n3, epoch: 3]
- failed: [n1, {epoch: 1, ago: 4000}]
- failed: [n2, {epoch: 2, ago: 4000}]
- release: [n3, {epoch: 3, cause: 'failed: web-server died'}]
decides: |
  group web: given to n1 at epoch 4, proof released: failed: web-server died
    may n1: preference 1
    may n2: preference 2
    no  n3: the group has just failed there
  group web is starting: no remark
    may n1: preference 1
    may n2: preference 2
    no  n3: the group has just failed there
