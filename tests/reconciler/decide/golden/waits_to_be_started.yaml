case: 'A group with `startup: manual` was never started.'
scene:
- group: [web, startup: manual]
decides: |
  group web is offline: startup is manual (next: clusterctl start group/web)
