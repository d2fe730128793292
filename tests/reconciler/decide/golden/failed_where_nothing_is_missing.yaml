case: The group failed on both servers that lack nothing. Now the third one is tried, too.
scene:
- lacks: n3
- failed: n2
- own: [n1, web, 2]
- release: [n1, web, 2, 'failed: app died']
decides: |
  group web: given to n3 at epoch 3, proof released: failed: app died
    may n3: preference 3; but not ready: program /usr/bin/app
    no  n1: the group has just failed there
    no  n2: the group failed there: it broke
  group web is starting: no remark
    may n3: preference 3; but not ready: program /usr/bin/app
    no  n1: the group has just failed there
    no  n2: the group failed there: it broke
  here: stop group web at epoch 2 (released)
