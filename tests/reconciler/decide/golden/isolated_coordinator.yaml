case: The coordinator hears nobody, and no other member of the store answers it. It powers 
  nobody off.
scene:
- own: n2
- silence: n2
- silence: n3
- challenge: n2
- members_answer: n1
decides: |
  server n3 is asked through the store whether it lives
  group web is blocked: n2 owns the group and is not proven stopped; fencing n2 would lose the store's quorum (other etcd members responding: 1) (next: clusterctl fence confirm n2)
  does: open the session to the fence device of n2
  does: open the session to the fence device of n3
