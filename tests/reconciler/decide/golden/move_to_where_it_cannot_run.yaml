case: A move to a silent server is refused before anything stops.
scene:
- own: n1
- silence: n3
- operation: [move, group/web, to: n3]
decides: |
  server n3 is asked through the store whether it lives
  operation move group/web is failed: n3 cannot run group web (n3: silent)
  does: open the session to the fence device of n3
  here: run group web at epoch 1 ()
