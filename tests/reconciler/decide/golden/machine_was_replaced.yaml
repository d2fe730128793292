case: The server runs on another machine than before; no fence device is known to be that one's.
scene:
- firmware: b7654321-89ab-cdef-a123-456789abcde1
- machine: [n1, a1234567-89ab-cdef-a123-456789abcde1, BMC 10.0.3.1, boots: [n1-boot-0]]
decides: |
  server n1 is machine b7654321-89ab-cdef-a123-456789abcde1 in n1-boot-1; known: no fence device
  group web: given to n1 at epoch 1, proof never-owned: first start
    may n1: preference 1
    may n2: preference 2
    may n3: preference 3
