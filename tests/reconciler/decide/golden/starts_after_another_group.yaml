case: A program starts after its database; that was given to a server a moment ago and is not 
  online.
scene:
- clear_groups: []
- group: [app, after: [{group: db, timeout: 5m}]]
- group: db
- own: [n1, db]
- own: [n3, db, epoch: 2]
decides: |
  group app is offline: first start; waiting for group db to be online since 22:13:20 UTC; at 22:18:20 UTC it starts anyway (next: clusterctl why group/db)
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
