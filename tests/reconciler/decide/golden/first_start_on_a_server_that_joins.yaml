case: 'The group was given to this server: it starts it.'
scene:
- lead: n2
- own: n1
decides: |
  here: run group web at epoch 1 ()
