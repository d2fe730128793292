case: A program died too often on its server; the group goes to the next one.
scene:
- own: n1
- release: [n1, cause: 'failed: web-server died']
decides: |
  group web: given to n2 at epoch 2, proof released: failed: web-server died
    may n2: preference 2
    may n3: preference 3
    no  n1: the group has just failed there
  group web is starting: no remark
    may n2: preference 2
    may n3: preference 3
    no  n1: the group has just failed there
  here: stop group web at epoch 1 (released)
