case: The only server of a group is drained. The group runs on until somebody decides.
scene:
- group: [web, servers: [n2]]
- own: n2
- cordon: n2
- operation: [drain, server/n2, phase: running]
decides: |
  group web is online: drained: no other server can run the group
    no  n2: drained
