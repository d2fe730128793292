case: The owner is silent and was asked; now it is to be powered off, and nothing moves before 
  that.
scene:
- own: n2
- silence: n2
- challenge: n2
decides: |
  server n2: n1 powers it off (level 1, attempt 1): silent and unanswered
  does: open the session to the fence device of n2
