case: The server that should power off the owner died meanwhile; its order is over and counts as
  a try.
scene:
- own: n2
- silence: n2
- challenge: n2
- slot: [n2, n3, {age: 60, valid_for_s: 10}]
decides: |
  server n2: failed by n3: n3 did not report a result before the fence request expired
  the fence slot is free
  does: open the session to the fence device of n2
