case: The owner is silent but answers through the store; its links are broken, nothing moves.
scene:
- own: n2
- silence: n2
- challenge: n2
- answer: n2
decides: |
  does: open the session to the fence device of n2
