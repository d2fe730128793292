case: The program was removed under a running group. It runs on, and does not move for it.
scene:
- own: n1
- lacks: n1
- status: [n1, 1, web]
decides: |
  here: run group web at epoch 1 ()
