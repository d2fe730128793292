case: The owner came back as another boot before anybody noticed; it releases what it cannot run
  any more.
scene:
- lead: n2
- own: [n1, boot_id: n1-boot-0]
- local: [web, offline]
decides: |
  here: release group web at epoch 1 (the server was restarted)
