case: This server still runs a group that belongs to another one by now.
scene:
- own: [n2, epoch: 2]
- local: [web, online]
decides: |
  here: stop group web at epoch 2 (this server does not own the group)
