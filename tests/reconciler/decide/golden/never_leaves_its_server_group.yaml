case: 'With `acrossServerGroups: forbid` a group does not go to the other site by itself.'
scene:
- server_group: [left, n2]
- server_group: [right, n1, n3]
- group: [web, {serverGroups: [left, right], failover: {acrossServerGroups: forbid}}]
- own: n2
- silence: n2
- fenced: n2
decides: |
  group web is blocked: n2 was fenced; no server can run the group now (next: clusterctl status)
    no  n2: fenced
    no  n1: outside server group left
    no  n3: outside server group left
