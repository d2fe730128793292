case: After a failure the group prefers the other server of its own site.
scene:
- server_group: [left, n1, n3]
- server_group: [right, n2]
- group: [web, serverGroups: [left, right]]
- own: n1
- release: [n1, cause: 'failed: web-server died']
decides: |
  group web: given to n3 at epoch 2, proof released: failed: web-server died
    may n3: preference 2
    may n2: preference 3
    no  n1: the group has just failed there
  group web is starting: no remark
    may n3: preference 2
    may n2: preference 3
    no  n1: the group has just failed there
  here: stop group web at epoch 1 (released)
