case: A move that may begin; its owner is asked to release once it is under way.
scene:
- own: n1
- operation: [move, group/web, {to: n3, phase: running}]
decides: |
  group web: n1 is asked to stop and release it: moved by alice
  here: run group web at epoch 1 ()
