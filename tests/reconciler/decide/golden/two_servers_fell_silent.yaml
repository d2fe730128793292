case: Two owners are silent at once. One is powered off at a time, the other one waits for its 
  turn.
scene:
- server: n4
- server: n5
- session: n4
- session: n5
- hear: n4
- hear: n5
- members_answer: [n1, n4, n5]
- clear_groups: []
- group: app
- group: web
- own: [n2, app]
- own: [n3, web]
- silence: n2
- silence: n3
- challenge: n2
- challenge: n3
decides: |
  server n2: n1 powers it off (level 1, attempt 1): silent and unanswered
  does: open the session to the fence device of n2
  does: open the session to the fence device of n3
