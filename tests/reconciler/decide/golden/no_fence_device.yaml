case: The silent owner has no fence device; the group stays blocked until a person confirms.
scene:
- own: n2
- server: [n2, levels: 0]
- silence: n2
- challenge: n2
decides: |
  group web is blocked: n2 owns the group and is not proven stopped; n2 has no fence device (next: clusterctl fence confirm n2)
  does: open the session to the fence device of n2
