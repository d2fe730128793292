case: The owner is not among the servers of the group any more.
scene:
- group: [web, servers: [n1, n2]]
- own: n3
decides: |
  group web: n3 is asked to stop and release it: n3 is no longer in the group's server list
