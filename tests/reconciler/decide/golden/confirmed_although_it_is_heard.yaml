case: Somebody says that a server is off which still sends heartbeats.
scene:
- own: n2
- operation: [confirm-fence, server/n2, boot_id: n2-boot-1]
decides: |
  operation confirm-fence server/n2 is failed: n2 is not off: its heartbeats still arrive
