case: 'With `failover: {mode: manual}` a group of a fenced server waits for a person.'
scene:
- group: [web, failover: {mode: manual}]
- own: n2
- silence: n2
- fenced: n2
decides: |
  group web: nobody owns it, wanted offline: n2 was fenced; failover is manual
  group web is offline: n2 was fenced; failover is manual (next: clusterctl start group/web)
