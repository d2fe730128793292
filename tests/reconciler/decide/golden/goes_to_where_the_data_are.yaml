case: Only one of the servers that are left has the latest data of a mirrored disk.
scene:
- mirrored: data
- own: n2
- copies: [n2, n3]
- silence: n2
- fenced: n2
decides: |
  group web: given to n3 at epoch 2, proof fenced: n2 was fenced
    may n3: preference 3
    no  n1: data: only n2 and n3 have all acknowledged data
    no  n2: fenced
