case: An operator wants a server that runs a group to be powered off.
scene:
- own: n2
- operation: [fence, server/n2, phase: running]
decides: |
  server n2: n1 powers it off (level 1, attempt 1): asked by an operator
