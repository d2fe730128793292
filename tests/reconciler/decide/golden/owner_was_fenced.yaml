case: The owner is proven off; the next server of the list takes over, each one's reason is 
  told.
scene:
- own: n2
- silence: n2
- fenced: n2
decides: |
  group web: given to n1 at epoch 2, proof fenced: n2 was fenced
    may n1: preference 1
    may n3: preference 3
    no  n2: fenced
