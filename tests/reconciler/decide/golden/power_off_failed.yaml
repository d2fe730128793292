case: The fence device refused the first try. The next one waits a moment.
scene:
- own: n2
- silence: n2
- challenge: n2
- fenced: [n2, {outcome: failed, age: 0.1, level: 0, attempt: 1}]
decides: |
  server n2: n3 powers it off (level 1, attempt 2): silent and unanswered
  does: open the session to the fence device of n2
