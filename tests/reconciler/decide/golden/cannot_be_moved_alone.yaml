case: A program is to be moved away from the database that it must be with.
scene:
- clear_groups: []
- group: [app, with: [group: db]]
- group: db
- own: [n1, app]
- own: [n1, db]
- operation: [move, group/app, to: n2]
decides: |
  operation move group/app is failed: n2 cannot run group app (n2: the group must run with group db, which is on n1): clusterctl move db --to n2
  here: run group app at epoch 1 ()
  here: run group db at epoch 1 ()
