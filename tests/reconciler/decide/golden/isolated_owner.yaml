case: This server has had no word of the store for long, and hears nobody. It stops what it 
  runs.
scene:
- own: n1
- local: [web, online]
- silence: [n2, since: 60]
- silence: [n3, since: 60]
- no_session: n1
- proof_at: 900
decides: |
  here: stop group web at epoch 1 (this server is isolated from the cluster)
