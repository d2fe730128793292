case: A group that accepts no proof at all is taken over from an owner that is gone.
scene:
- server: [n2, levels: 0]
- group: [web, proofs: [released, fenced, none]]
- own: n2
- silence: [n2, since: 60]
- challenge: n2
- no_session: n2
decides: |
  group web: given to n1 at epoch 2, proof none: n2 is lost but not proven stopped; the group accepts proof 'none'
    may n1: preference 1
    may n3: preference 3
    no  n2: offline
  does: open the session to the fence device of n2
