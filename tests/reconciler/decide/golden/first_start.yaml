case: A group that nobody ever owned starts on the first server of its list.
scene:
- group: [web, servers: [n2, n1, n3]]
decides: |
  group web: given to n2 at epoch 1, proof never-owned: first start
    may n2: preference 1
    may n1: preference 2
    may n3: preference 3
