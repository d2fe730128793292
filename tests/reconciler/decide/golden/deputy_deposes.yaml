case: The coordinator is silent; the first server by name deposes it together with the fence.
scene:
- lead: n2
- own: n2
- silence: n2
- challenge: n2
decides: |
  this server becomes coordinator
  server n2: n1 powers it off (level 1, attempt 1): silent and unanswered
  does: open the session to the fence device of n2
