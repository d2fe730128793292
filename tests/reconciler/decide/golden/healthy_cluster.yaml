case: 'Everybody is heard and the group runs where it is wanted: there is nothing to do.'
scene:
- own: n1
- status: [n1, 1]
- local: [web, online]
decides: |
  here: run group web at epoch 1 ()
