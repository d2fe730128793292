case: A server is drained for maintenance. Its group is asked to leave.
scene:
- own: n2
- cordon: n2
- operation: [drain, server/n2, phase: running]
decides: |
  group web: n2 is asked to stop and release it: drained: n2 is being drained
