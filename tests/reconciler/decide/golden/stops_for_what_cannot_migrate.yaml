case: One resource that cannot move while it runs is enough for a stop and a start.
scene:
- resource: [mail, live: true]
- resource: [mail-address]
- own: n1
- operation: [move, group/web, {to: n3, phase: running}]
decides: |
  group web: n1 is asked to stop and release it: moved by alice
  here: run group web at epoch 1 ()
