case: Two copies of a service never share a server; the fenced one goes to the server that is 
  free.
scene:
- clear_groups: []
- group: [dns-1, apart: [group: dns-2]]
- group: dns-2
- own: [n1, dns-1]
- own: [n3, dns-2]
- silence: n3
- fenced: n3
decides: |
  group dns-2: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2
    no  n1: the group must not share a server with group dns-1, which is there
    no  n3: fenced
  here: run group dns-1 at epoch 1 ()
