case: An operator stops a group; it stays off until somebody starts it.
scene:
- own: n1
- local: [web, online]
- operation: [stop, group/web]
decides: |
  group web: n1 is asked to stop and release it: stopped by an operator
  operation stop group/web is running
  here: run group web at epoch 1 ()
