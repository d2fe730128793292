case: The preferred server is back, but lacks the program, so the group stays where it runs.
scene:
- group: [web, failback: auto]
- own: n2
- lacks: n1
- status: [n2, 1, web]
decides: |
  nothing
