case: A database moves with the program that must be with it; the program stops first.
scene:
- clear_groups: []
- group: [app, {with: [group: db], after: [group: db]}]
- group: [db, stopAfter: [group: app]]
- own: [n1, app]
- own: [n1, db]
- status: [n1, 1, db]
- operation: [move, group/db, to: n2]
decides: |
  group db is online: moved by alice; waiting for group app to stop since 22:13:20 UTC; at 22:43:20 UTC it leaves anyway (next: clusterctl why group/app)
  group app: n1 is asked to stop and release it: this group must stop before group db leaves n1
  operation move group/db is running
  here: run group app at epoch 1 ()
  here: run group db at epoch 1 ()
