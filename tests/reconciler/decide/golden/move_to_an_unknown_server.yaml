case: An operator mistyped the server that a group should move to.
scene:
- own: n1
- operation: [move, group/web, to: n9]
decides: |
  operation move group/web is failed: n9 cannot run group web (it is not in the server list of group web)
  here: run group web at epoch 1 ()
