case: A group is to move to the server on which it runs already.
scene:
- own: n1
- operation: [move, group/web, to: n1]
decides: |
  operation move group/web is done: group web is already on n1
  here: run group web at epoch 1 ()
