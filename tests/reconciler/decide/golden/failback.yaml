case: With automatic failback the group returns when its first server has been back for a while.
scene:
- group: [web, failback: auto]
- own: n2
decides: |
  group web: n2 is asked to stop and release it: failback to n1
