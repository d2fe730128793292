case: An operator cancels a move that has not begun.
scene:
- own: n1
- operation: [move, group/web, {to: n3, phase: pending}]
- operation: [cancel, operation/01, id: '02']
decides: |
  operation move group/web is failed: cancelled by alice
  operation cancel operation/01 is done: move group/web was cancelled
  here: run group web at epoch 1 ()
