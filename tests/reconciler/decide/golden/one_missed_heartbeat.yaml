case: Two heartbeats of the owner are late. It is asked through the store, and nothing is 
  powered off.
scene:
- own: n2
- suspect: n2
decides: |
  server n2 is asked through the store whether it lives
  does: open the session to the fence device of n2
  does: ask which members of the store answer
