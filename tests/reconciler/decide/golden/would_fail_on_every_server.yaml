case: A resource has wrong parameters, as its agent says. No other server could start it either.
scene:
- own: n1
- release: [n1, {cause: 'failed: web-state has wrong parameters', everywhere: true}]
decides: |
  group web is blocked: failed: web-state has wrong parameters; the next attempt is at 22:13:21 UTC (next: clusterctl clear group/web)
    may n2: preference 2
    may n3: preference 3
    may n1: preference 1
  here: stop group web at epoch 1 (released)
