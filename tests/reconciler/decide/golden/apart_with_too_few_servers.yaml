case: One server is left for two groups that must be apart; the one that runs there stays, and 
  the other one says why it does not run.
scene:
- clear_groups: []
- group: [dns-1, apart: [group: dns-2]]
- group: dns-2
- own: [n1, dns-2]
- own: [n3, dns-1]
- silence: n3
- fenced: n3
- cordon: n2
decides: |
  group dns-1 is blocked: n3 was fenced; no server can run the group now; n1: the group must not share a server with group dns-2, which is there; waiting since 22:13:20 UTC (next: clusterctl status)
    no  n1: the group must not share a server with group dns-2, which is there
    no  n2: drained
    no  n3: fenced
  here: run group dns-2 at epoch 1 ()
