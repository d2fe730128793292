case: A program has waited for its database for five minutes; nobody starts that, so it starts 
  without it.
scene:
- clear_groups: []
- group: [app, after: [{group: db, timeout: 5m}]]
- group: [db, startup: manual]
- waiting: [app, 300]
decides: |
  group app: given to n1 at epoch 1, proof never-owned: first start; starting without db, which is not online
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
  run/verdicts/app is removed
  group db is offline: startup is manual (next: clusterctl start group/db)
