case: The server that was powered off runs again as another boot. Its old group stays where it 
  went.
scene:
- own: [n1, epoch: 2]
- status: [n1, 2]
- fenced: n2
- session: [n2, n2-boot-2, age: 5]
- hear: [n2, boot_id: n2-boot-2]
decides: |
  here: run group web at epoch 2 ()
