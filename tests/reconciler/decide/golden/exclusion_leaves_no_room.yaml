case: Every server is taken by a group that does not share; the group is blocked, and says by 
  whom.
scene:
- clear_groups: []
- group: [app, {servers: [n1], exclusion: require}]
- group: [web, {servers: [n1], exclusion: require}]
- own: [n1, app]
decides: |
  group web is blocked: first start; no server can run the group now (next: clusterctl status)
    no  n1: reserved for group app (exclusion)
  here: run group app at epoch 1 ()
