case: The group failed and was released; stable passes over that server and one with a faulty 
  monitor.
scene:
- own: n1
- release: [n1, cause: 'failed: web-server died']
- monitor: [route, group/web, n2: faulty]
decides: |
  group web: given to n3 at epoch 2, proof released: failed: web-server died
    may n3: preference 3
    may n2: preference 2; but monitor route is faulty there: no route
    no  n1: the group has just failed there
  group web is starting: no remark
    may n3: preference 3
    may n2: preference 2; but monitor route is faulty there: no route
    no  n1: the group has just failed there
  here: stop group web at epoch 1 (released)
