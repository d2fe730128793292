case: The preferred server lacks the program, so the group goes to the other one that is left.
scene:
- lacks: n1
- own: n2
- silence: n2
- fenced: n2
decides: |
  group web: given to n3 at epoch 2, proof fenced: n2 was fenced
    may n3: preference 3
    may n1: preference 1; but not ready: program /usr/bin/app
    no  n2: fenced
