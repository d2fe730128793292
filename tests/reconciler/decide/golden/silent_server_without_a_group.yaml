case: A server that owns nothing fell silent. It is powered off like any other, because it may 
  hang and wake up again.
scene:
- own: n1
- silence: n2
- challenge: n2
decides: |
  server n2: n1 powers it off (level 1, attempt 1): silent and unanswered
  does: open the session to the fence device of n2
  here: run group web at epoch 1 ()
