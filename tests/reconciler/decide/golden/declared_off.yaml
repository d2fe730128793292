case: This server runs although a fence proved it off; it stops everything.
scene:
- lead: n2
- own: n1
- local: [web, online]
- fenced: n1
decides: |
  here: stop group web at epoch 1 (this server has been fenced)
