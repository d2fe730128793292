case: The database was moved; the program that must be with it follows now that it is online 
  there.
scene:
- clear_groups: []
- group: [app, with: [group: db]]
- group: db
- own: [n1, app]
- own: [n2, db, epoch: 2]
- status: [n2, 2, db]
decides: |
  group app: n1 is asked to stop and release it: the group must run with group db, which is on n2
  here: run group app at epoch 1 ()
