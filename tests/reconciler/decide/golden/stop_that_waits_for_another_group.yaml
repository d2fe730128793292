case: A database is to be stopped while the program that uses it runs.
scene:
- clear_groups: []
- group: app
- group: [db, stopAfter: [group: app]]
- own: [n2, app]
- own: [n1, db]
- operation: [stop, group/db]
decides: |
  operation stop group/db is pending: waiting for group app to stop since 22:13:20 UTC; at 22:43:20 UTC it stops anyway
  here: run group db at epoch 1 ()
