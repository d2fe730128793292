case: A resource cannot be stopped although the group must leave; this server resets itself.
scene:
- own: [n1, {releasing: true, cause: moved by alice}]
- local: [web, stopping, stuck: 'web-server: stop took longer than 30 s']
decides: |
  group web is blocked: n1 cannot stop the group: web-server: stop took longer than 30 s; n1 keeps trying to stop the group (next: clusterctl fence n1)
  does: reset this server: group web cannot be stopped: web-server: stop took longer than 30 s
  here: release group web at epoch 1 (moved by alice)
