case: With the silent owner the store would lose its quorum; nobody is powered off.
scene:
- own: n2
- silence: n2
- challenge: n2
- members_answer: [n1]
decides: |
  group web is blocked: n2 owns the group and is not proven stopped; fencing n2 would lose the store's quorum (other etcd members responding: 1) (next: clusterctl fence confirm n2)
  does: open the session to the fence device of n2
