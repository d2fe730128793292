case: At a cold start a group waits for a server that is still away.
scene:
- lead:
- no_session: n3
- silence: n3
decides: |
  this server becomes coordinator
  group web is offline: startup barrier: waiting for n3 (next: clusterctl barrier bypass)
