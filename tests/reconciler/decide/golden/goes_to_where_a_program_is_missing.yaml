case: The only server that is left lacks the program. A report may be wrong, so it is tried.
scene:
- lacks: n2
- own: n3
- silence: n3
- fenced: n3
- cordon: n1
decides: |
  group web: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2; but not ready: program /usr/bin/app
    no  n1: drained
    no  n3: fenced
