case: A monitor says that the next server of the list does not reach the router.
scene:
- monitor: [router, n1: faulty]
- own: n2
- silence: n2
- fenced: n2
decides: |
  group web: given to n3 at epoch 2, proof fenced: n2 was fenced
    may n3: preference 3
    may n1: preference 1; but monitor router is faulty there: no route
    no  n2: fenced
