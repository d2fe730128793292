case: The server of a database and of the program beside it is fenced; the database chooses the 
  next server, and the program goes where it goes.
scene:
- clear_groups: []
- group: [app, {servers: [n3, n2], with: [group: db]}]
- group: db
- own: [n3, app]
- own: [n3, db]
- silence: n3
- fenced: n3
decides: |
  group db: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2
    may n1: preference 1; but the colocated group app may not run there
    no  n3: fenced
  group app: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2
    no  n3: fenced
