case: The coordinator was powered off. The next server takes its place and its groups.
scene:
- lead: n3
- own: n3
- silence: n3
- no_session: n3
- fenced: n3
decides: |
  this server becomes coordinator
  group web: given to n1 at epoch 2, proof fenced: n3 was fenced
    may n1: preference 1
    may n2: preference 2
    no  n3: fenced
