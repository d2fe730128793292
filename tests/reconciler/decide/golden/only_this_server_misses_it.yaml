case: Only this server hears nothing of the owner, the others do. A cable here may be out, so 
  nothing is powered off.
scene:
- own: n2
- silence: [n2, agreed: false]
- challenge: n2
decides: |
  does: open the session to the fence device of n2
