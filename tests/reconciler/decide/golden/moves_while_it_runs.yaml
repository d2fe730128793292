case: A group whose machines can move while they run is copied to its next server.
scene:
- resource: [mail, live: true]
- own: n1
- operation: [move, group/web, {to: n3, phase: running}]
decides: |
  group web: n1 is asked to copy it to n3: moved by alice
  here: run group web at epoch 1 ()
