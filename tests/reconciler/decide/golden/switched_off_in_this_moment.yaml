case: A power-off is under way on another server; this one waits for its result.
scene:
- own: n2
- silence: n2
- challenge: n2
- slot: [n2, n3]
decides: |
  does: open the session to the fence device of n2
