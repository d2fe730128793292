case: A database is to be moved to a server that the program beside it may not use.
scene:
- clear_groups: []
- group: [app, {servers: [n1, n2], with: [group: db]}]
- group: db
- own: [n1, app]
- own: [n1, db]
- operation: [move, group/db, to: n3]
decides: |
  operation move group/db is failed: n3 cannot run group db (n3: the colocated group app may not run there)
  here: run group app at epoch 1 ()
  here: run group db at epoch 1 ()
