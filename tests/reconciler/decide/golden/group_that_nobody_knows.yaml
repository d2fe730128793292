case: An operator mistyped the name of a group.
scene:
- own: n1
- operation: [stop, group/wbe]
decides: |
  operation stop group/wbe is failed: there is no group wbe
  here: run group web at epoch 1 ()
