case: 'A server with `afterFence: stay-off` is not switched on again after a fence.'
scene:
- server: [n2, after: stay-off]
- own: [n1, epoch: 2]
- silence: n2
- no_session: n2
- fenced: [n2, power_on_due: true]
decides: |
  server n2: confirmed-off by n1: 
  here: run group web at epoch 2 ()
