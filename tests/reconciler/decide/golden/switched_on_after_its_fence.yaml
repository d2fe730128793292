case: The group came up elsewhere, so the server that was powered off is switched on again.
scene:
- own: [n1, epoch: 2]
- silence: n2
- no_session: n2
- fenced: [n2, power_on_due: true]
decides: |
  server n2: confirmed-off by n1: 
  does: switch n2 on
  here: run group web at epoch 2 ()
