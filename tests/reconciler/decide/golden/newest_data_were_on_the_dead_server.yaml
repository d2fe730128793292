case: 'The dead server alone has the latest data of a mirrored disk: the group waits for it.'
scene:
- mirrored: data
- own: n2
- copies: n2
- side: [n2, state: alone]
- silence: n2
- fenced: n2
decides: |
  group web is blocked: n2 was fenced; no server can run the group now (next: clusterctl mirror status data)
    no  n1: data: only n2 has all acknowledged data
    no  n2: fenced
    no  n3: data: only n2 has all acknowledged data
