case: A group that was stopped is started again.
scene:
- own: [null, {epoch: 3, wanted: offline, cause: stopped by alice}]
- operation: [start, group/web]
decides: |
  group web: given to n1 at epoch 4, proof never-owned: started by an operator
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
  operation start group/web is running
